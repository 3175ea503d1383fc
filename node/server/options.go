package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/resp"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis"
)

// Default addresses: nothing is reachable from elsewhere unless told to be.
const (
	DefaultHTTP    = "127.0.0.1:8080"
	DefaultRESP    = "127.0.0.1:6380"
	DefaultCluster = "127.0.0.1:7400"
)

// Options say how one member of a group serves. Dir is needed; the rest has
// defaults.
type Options struct {
	Dir     string   // data folder
	Cluster string   // address at which other members reach this one; empty: as kept in the data folder
	Listen  string   // listening address of the cluster port, where it differs
	Peers   []string // cluster addresses of others to ask where everybody is, after all were moved; usually none
	Name    string   // what people call this member; empty: the host's name

	HTTP         string // listening address; empty: as kept in the data folder, else DefaultHTTP
	RESP         string // the same for the Redis protocol, else DefaultRESP
	PublicURL    string // base URL at which browsers reach this member; empty: made from HTTP where that names a host
	RESPPassword string // what AUTH must give; empty: clients of this machine only
	HTTPCert     string // PEM files; if set, HTTP is spoken over TLS only. They are read again when they change
	HTTPKey      string
	RESPCert     string // the same for the Redis protocol
	RESPKey      string
	RESPSettings []string // names and values in turn, as CONFIG SET takes them
	RESPDebug    bool     // allow DEBUG, for test suites
	RESPMemory   int64    // bytes that all Redis clients may have unless RESPSettings say otherwise; 0: 1 GiB
	MostBrowsers int      // nobody comes in at the HTTP port while so many connections of any kind are open; 0: any number

	// RESPPasswordFile is where ReadPassword finds RESPPassword.
	RESPPasswordFile string

	DiskReserve int64 // bytes of the disk to be kept free; 0: a tenth, at most 2 GiB; below 0: whatever
	TableQuota  int64 // bytes that the table may hold; 0: what fits
	Ballast     int64 // see node.Limits

	TrustedProxies []netip.Prefix // whose X-Forwarded-For is believed
	NoRateLimits   bool           // for load tests
	Demo           string         // site that the demo shop shows; empty: no shop
	Seed           [][]string     // commands to propose once the member is ready; those that would make what exists are skipped

	Version string
	Log     *slog.Logger
	// RecentLog gives the last lines of the log, and Settings what the member
	// was told, without secrets: for a debug bundle. Both may be nil.
	RecentLog func() []byte
	Settings  map[string]string
	// LostLines gives how many lines of the log nobody has taken. May be nil.
	LostLines func() int
	// Reload has the certificates of the doors read again. May be nil.
	Reload <-chan struct{}
	// Starting, if any, is told now and then what a start is doing that takes
	// long, for as long as that goes on.
	Starting func(doing string)
	// Serving, if any, is called once the doors answer, which is before the
	// member knows a leader. alive says what is stuck inside the process.
	Serving func(alive func() error)
	// Pipelining, if any, is resp.Config.Pipelining. It is first called when all parts are made,
	// some of which go by the processors that there are then.
	Pipelining func(on bool)
	// Ready, if any, is called once the member takes requests, with the
	// addresses it listens on, and with the setup token as long as there is no
	// administrator, if the group was formed in this folder.
	Ready func(httpAddr, respAddr, setupToken string)
}

// Table is all the commands that a member understands.
func Table() *command.Table {
	return command.NewTable(redis.Commands(), core.Commands(), []command.Spec{command.LevelCommand()}, command.Unreleased())
}

// memberOptions is the part that a member of a group needs by itself.
func (o Options) memberOptions(table *command.Table) node.Options {
	return node.Options{
		Dir: o.Dir, Cluster: o.Cluster, Listen: o.Listen, Peers: o.Peers, Name: o.Name,
		Version: o.Version, Log: o.Log, Table: table, Renew: core.Renew,
		Limits: node.Limits{DiskFree: o.DiskReserve, TableQuota: o.TableQuota, Ballast: o.Ballast},
	}
}

// addresses are kept in the data folder by init and join, so that serve needs
// nothing but the folder.
type addresses struct {
	HTTP string `json:"http"`
	RESP string `json:"resp"`
}

// keepAddresses leaves those that were not given as they were: a folder that was
// reset has them still.
func keepAddresses(dir string, a addresses) error {
	if kept, err := keptAddresses(dir); err == nil { // what cannot be read is replaced
		a.HTTP, a.RESP = cmp.Or(a.HTTP, kept.HTTP), cmp.Or(a.RESP, kept.RESP)
	}
	content, err := json.MarshalIndent(a, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding the addresses: %w", err)
	}
	if err := storage.WriteFile(filepath.Join(dir, folder.AddressFile), append(content, '\n'), 0o600); err != nil {
		return fmt.Errorf("keeping the addresses: %w", err)
	}
	return nil
}

func keptAddresses(dir string) (kept addresses, err error) {
	content, err := os.ReadFile(filepath.Join(dir, folder.AddressFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return kept, nil
	case err != nil:
		return kept, fmt.Errorf("reading the kept addresses: %w", err)
	}
	if err := json.Unmarshal(content, &kept); err != nil {
		return kept, fault.New(fault.Damaged, fmt.Sprintf("%s is not readable (%v): delete it, and give --http and --resp once more", filepath.Join(dir, folder.AddressFile), err))
	}
	return kept, nil
}

// withAddresses fills in what was not given from what is kept, then from the
// defaults.
func (o Options) withAddresses() (Options, error) {
	kept, err := keptAddresses(o.Dir)
	if err != nil {
		return o, err
	}
	o.HTTP = cmp.Or(o.HTTP, kept.HTTP, DefaultHTTP)
	o.RESP = cmp.Or(o.RESP, kept.RESP, DefaultRESP)
	return o, nil
}

// Check says which options could not be served, whatever the machine and the
// data folder are like: trying again does not help.
func (o Options) Check() error {
	if o.Dir == "" {
		return &fault.Error{Code: fault.Invalid, Message: "no data folder was given"}
	}
	if err := o.checkListening(); err != nil {
		return err
	}
	member := o.memberOptions(nil)
	if err := member.CheckAddresses(); err != nil {
		return err
	}
	if u, err := url.Parse(o.PublicURL); o.PublicURL != "" && (err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "") {
		return &fault.Error{Code: fault.Invalid, Message: "public URL " + o.PublicURL + " is not of the form https://host"}
	}
	if err := o.checkTLS(); err != nil {
		return err
	}
	if err := resp.CheckSettings(o.RESPSettings...); err != nil {
		return fmt.Errorf("--resp-set: %w", err)
	}
	return nil
}

// ReadPassword gives what the file for it holds, or nothing if there is none.
func (o Options) ReadPassword() (string, error) {
	if o.RESPPasswordFile == "" {
		return "", nil
	}
	content, err := os.ReadFile(o.RESPPasswordFile)
	if err != nil {
		return "", fmt.Errorf("reading --resp-password-file: %w", explainDenied(err))
	}
	password := strings.TrimSpace(strings.TrimPrefix(string(content), "\ufeff")) // editors of Windows begin with that
	if password == "" {
		return "", fmt.Errorf("--resp-password-file %s is empty", o.RESPPasswordFile)
	}
	return password, nil
}

// checkListening refuses addresses that are none, before anything is made.
func (o Options) checkListening() error {
	for _, door := range []struct{ name, addr string }{{"HTTP", o.HTTP}, {"RESP", o.RESP}} {
		if door.addr == "" {
			continue
		}
		if err := node.CheckAddress(door.name, door.addr); err != nil {
			return err
		}
	}
	return nil
}

// publicURL is where browsers reach this member, or empty if that cannot be
// told from the listening address.
func (o Options) publicURL(listening string) string {
	if o.PublicURL != "" {
		return o.PublicURL
	}
	host, _, err := net.SplitHostPort(listening)
	if ip := net.ParseIP(host); err != nil || host == "" || ip != nil && ip.IsUnspecified() {
		return ""
	}
	if o.HTTPCert != "" {
		return "https://" + listening
	}
	return "http://" + listening
}
