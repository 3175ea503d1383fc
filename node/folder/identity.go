package folder

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/google/uuid"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
)

// The data folder. What each file is for, who writes it tells.
const (
	IdentityFile   = "node.json"       // who this member is: Identity
	LockFile       = "lock"            // held by the process that uses the folder
	BootFile       = "boot"            // number of the last start, which request ids are made of
	BootsFile      = "boots"           // numbers of the starts before, which the others know it by
	CopiedFile     = "copied"          // why this folder is not the member's any more
	QuarantineFile = "quarantine.json" // why the member serves nobody
	SetupFile      = "setup-token"     // lets the first administrator in
	BallastFile    = "ballast"         // takes room, to be deleted when the disk is full
	AddressFile    = "addresses.json"  // where the front doors listen; outlives a reset
	socketFile     = "parlor.sock"     // the command line's way in
	Certificates   = "pki"             // ca.crt, node.crt, node.key
	Log            = "log"             // the raft log
	Table          = "table"           // the ordered table
	backupsFolder  = "backups"         // what was there before a restore or a recovery
)

// memberFiles are what makes a data folder a member's, the identity last.
func memberFiles() []string {
	return []string{Log, Table, Certificates, BootFile, BootsFile, CopiedFile, QuarantineFile, SetupFile, IdentityFile}
}

// Backups is where a data folder keeps what the command line has put aside
// before it changed it. Nothing of it is the member's.
func Backups(dir string) string { return filepath.Join(dir, backupsFolder) }

// Identity is what a member knows of itself before it has read anything else.
// The id stays when the addresses change.
type Identity struct {
	Format    int               `json:"format"` // 1, or 2 if there is a Level: programs from before levels refuse 2
	State     string            `json:"state"`  // "forming", "joining", "restoring" or "member"
	ClusterID string            `json:"cluster_id"`
	NodeID    string            `json:"node_id"`             // a UUID
	Cluster   string            `json:"cluster"`             // address that others reach the cluster port at
	Listen    string            `json:"listen,omitempty"`    // listening address, where it differs
	Peers     map[string]string `json:"peers,omitempty"`     // last known cluster addresses, by node id
	Level     int               `json:"level,omitempty"`     // the group's feature level, if above the first
	Starts    map[string]uint64 `json:"starts,omitempty"`    // number of every member's last start, by node id
	StartsAt  uint64            `json:"starts_at,omitempty"` // log index that Starts is as of
	// StartsSum is of those two, by which other members are sent away for good. Write makes it; earlier programs leave it out.
	StartsSum string `json:"starts_sum,omitempty"`

	Found map[string][]netip.Addr `json:"found,omitempty"` // what the host names in these addresses last stood for
}

const identityFormat = 2

// GroupLevel is the group's feature level as far as the member has heard.
func (id Identity) GroupLevel() int { return max(id.Level, command.FirstLevel) }

// What a folder is on the way to becoming, or is.
const (
	StateForming   = "forming"   // an init or a reset has begun, and did not get to its end
	StateJoining   = "joining"   // a join has begun, and did not get to its end
	StateRestoring = "restoring" // … or the restore of a backup into a new group
	StateMember    = "member"
)

// Inspect reads who the member of a data folder is, without taking the folder.
// The error has the code NOTFORMED if the folder belongs to nobody yet (or
// does not exist): Init and Join are possible. It has DAMAGED if a disk of the member is missing.
func Inspect(dir string) (Identity, error) {
	id, err := ReadIdentity(dir)
	if err != nil {
		return Identity{}, err
	}
	switch id.State {
	case StateMember:
		return id, checkLinks(dir)
	case StateJoining:
		return Identity{}, fault.New(fault.NotFormed, dir+" is to be a node of a group that it has not joined yet: run parlor join again; or parlor init, for a new group")
	case StateRestoring:
		return Identity{}, fault.New(fault.NotFormed, "restoring a backup was not finished in "+dir+": run parlor restore again; or parlor init, for an empty group")
	}
	return Identity{}, fault.New(fault.NotFormed, "forming a group was not finished in "+dir+": run init again")
}

// AwaitsState says whether a folder that is no member's yet is to get a state from
// elsewhere: somebody has begun a join or a restore there, which failed or still runs.
func AwaitsState(dir string) bool {
	id, err := ReadIdentity(dir)
	return err == nil && (id.State == StateJoining || id.State == StateRestoring)
}

// ReadIdentity reads what a data folder says of its member, in whatever state it is. The error
// has the code NOTFORMED if there is no member, DAMAGED or NEWER if what it says is gone or not understood.
func ReadIdentity(dir string) (Identity, error) {
	var id Identity
	b, err := os.ReadFile(filepath.Join(dir, IdentityFile))
	const remedy = ": put that file back, or replace the node (parlor reset, parlor join); where there is no other, parlor recover --yes-i-accept-data-loss makes it anew"
	switch {
	case errors.Is(err, fs.ErrNotExist) && holdsData(dir):
		return id, fault.New(fault.Damaged, dir+" holds data but no "+IdentityFile+remedy)
	case errors.Is(err, fs.ErrNotExist):
		return id, fault.New(fault.NotFormed, dir+" is no node's folder yet: name another with --data-dir, or run parlor init or parlor join")
	case err != nil:
		return id, WithOwner(dir, fmt.Errorf("reading the member's identity: %w", err))
	}
	if err := json.Unmarshal(b, &id); err != nil {
		return id, fault.New(fault.Damaged, filepath.Join(dir, IdentityFile)+" is not readable ("+err.Error()+")"+remedy)
	}
	if id.Format > identityFormat {
		return id, fault.New(fault.Newer, fmt.Sprintf("%s was written by a newer program (format %d): use that one", filepath.Join(dir, IdentityFile), id.Format))
	}
	if _, err := uuid.Parse(id.NodeID); err != nil {
		return id, fault.New(fault.Damaged, filepath.Join(dir, IdentityFile)+" has no valid node id"+remedy)
	}
	// What is not a member's is cleared by the next init or join, so that must not be a guess.
	if id.Format < 1 || !slices.Contains([]string{StateForming, StateJoining, StateRestoring, StateMember}, id.State) {
		return id, fault.New(fault.Damaged, fmt.Sprintf("%s has format %d and state %q, which no program writes%s", filepath.Join(dir, IdentityFile), id.Format, id.State, remedy))
	}
	if id.StartsSum != "" && id.StartsSum != id.sumOfStarts() {
		return id, fault.New(fault.Damaged, filepath.Join(dir, IdentityFile)+` has changed since it was written: take "starts", "starts_at" and "starts_sum" out of it, and start again`)
	}
	return id, nil
}

// sumOfStarts is "" where none are known.
func (id Identity) sumOfStarts() string {
	if len(id.Starts) == 0 && id.StartsAt == 0 {
		return ""
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, id.Starts, id.StartsAt))) // fmt sorts a map
}

// Write keeps it in a data folder, on disk when it returns.
func (id Identity) Write(dir string) error {
	id.Format, id.StartsSum = 1, id.sumOfStarts()
	if id.Level = id.GroupLevel(); id.Level == command.FirstLevel {
		id.Level = 0
	} else {
		id.Format = identityFormat
	}
	b, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return err
	}
	return storage.WriteFile(filepath.Join(dir, IdentityFile), append(b, '\n'), 0o600)
}

// ListenAddr is where the cluster port listens.
func (id Identity) ListenAddr() string {
	if id.Listen != "" {
		return id.Listen
	}
	return id.Cluster
}

// Origin is the node id as requests carry it.
func (id Identity) Origin() [16]byte { return uuid.MustParse(id.NodeID) }
