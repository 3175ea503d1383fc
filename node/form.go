package node

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link"
	"github.com/parlorchat/parlor/node/pki"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
)

// Forming a group is explicit and happens once: a group that formed itself
// whenever a member finds nobody would one day be two groups.

// Formed tells what Init has made. The join token is kept nowhere, the setup
// token in the data folder until it is used.
type Formed struct {
	ClusterID  string `json:"cluster_id"`
	NodeID     string `json:"node_id"`
	Cluster    string `json:"cluster"`     // address of the cluster port
	JoinToken  string `json:"join_token"`  // lets members join for an hour
	SetupToken string `json:"setup_token"` // lets the first administrator in, once
}

const formTimeout = 30 * time.Second

// Init forms a new group with this member alone, in a data folder that belongs
// to nobody. If it is interrupted, the folder still belongs to nobody and Init
// can be run again.
func Init(ctx context.Context, opts Options) (Formed, error) { return initGroup(ctx, opts, nil) }

// initGroup is Init; restore, if any, is done with the new member before it is
// one for good.
func initGroup(ctx context.Context, opts Options, restore func(*Node) error) (Formed, error) {
	opts = opts.withDefaults()
	if err := opts.check(); err != nil {
		return Formed{}, err
	}
	lock, err := folder.Claim(opts.Dir)
	if err != nil {
		return Formed{}, err
	}
	defer lock.Close()
	id := folder.Identity{Format: 1, State: folder.StateForming, ClusterID: uuid.NewString(), NodeID: uuid.NewString(), Listen: opts.Listen}
	if restore != nil {
		id.State = folder.StateRestoring
	}
	if id.Cluster, err = chooseAddress(opts); err != nil {
		return Formed{}, err
	}
	if err := id.Write(opts.Dir); err != nil {
		return Formed{}, err
	}
	ca, err := formCredentials(opts, id)
	if err != nil {
		return Formed{}, err
	}
	formed, err := formState(ctx, opts, id, ca, restore)
	if err != nil {
		return Formed{}, withRoom(opts.Dir, err)
	}
	if restore == nil {
		if err := storage.WriteFile(filepath.Join(opts.Dir, folder.SetupFile), []byte(formed.SetupToken), 0o600); err != nil {
			return Formed{}, fmt.Errorf("keeping the setup token: %w", err)
		}
	}
	id.State, id.Level = folder.StateMember, opts.Table.Levels().Newest
	return formed, id.Write(opts.Dir) // last: from here on the folder is a member's
}

// chooseAddress settles the address of the cluster port, and that it is free.
func chooseAddress(opts Options) (string, error) {
	if opts.Cluster == "" {
		return "", fault.New(fault.Invalid, "no cluster address was given")
	}
	if err := checkAdvertised(opts.Cluster); err != nil {
		return "", err
	}
	addr := opts.Listen
	if addr == "" {
		addr = opts.Cluster
	}
	ln, err := link.Listen(addr)
	if err != nil {
		return "", err
	}
	defer ln.Close()
	host, portText, err := net.SplitHostPort(opts.Cluster)
	if err != nil || portText != "0" {
		return opts.Cluster, err
	}
	_, portText, err = net.SplitHostPort(ln.Addr().String())
	return net.JoinHostPort(host, portText), err
}

func formCredentials(opts Options, id folder.Identity) (*pki.Authority, error) {
	clocks := []time.Time{opts.wall()}
	ca, err := pki.NewAuthority(id.ClusterID, pki.ValidFor(pki.AuthorityLife, clocks))
	if err != nil {
		return nil, err
	}
	key, csr, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	der, err := ca.Sign(csr, id.ClusterID, id.NodeID, pki.ValidFor(opts.Timing.CertLife, clocks))
	if err != nil {
		return nil, err
	}
	cert, err := pki.KeyPair(der, key)
	if err != nil {
		return nil, err
	}
	return ca, pki.NewCredentials(1, []*x509.Certificate{ca.Cert}, cert).Store(filepath.Join(opts.Dir, folder.Certificates))
}

// formState runs the new member once, to write what every group begins with.
func formState(ctx context.Context, opts Options, id folder.Identity, ca *pki.Authority, then func(*Node) error) (Formed, error) {
	ctx, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	n, err := open(opts, id)
	if err != nil {
		return Formed{}, err
	}
	defer n.Close(context.WithoutCancel(ctx))
	conf := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(id.NodeID), Address: raft.ServerAddress(id.Cluster),
	}}}
	if err := raft.BootstrapCluster(n.raftConfig(), n.logs, n.stable, n.snapshots, nil, conf); err != nil {
		return Formed{}, fmt.Errorf("beginning the log of the group: %w", err)
	}
	if err := n.start(ctx); err != nil {
		return Formed{}, err
	}
	if err := n.WaitReady(ctx); err != nil {
		return Formed{}, err
	}
	f := Formed{ClusterID: id.ClusterID, NodeID: id.NodeID, Cluster: id.Cluster, SetupToken: newSecret()}
	t := newToken(pki.Fingerprint(ca.Cert.Raw))
	f.JoinToken = t.String()
	if err := n.writeFirst(ctx, ca, t, f.SetupToken); err != nil {
		return Formed{}, fmt.Errorf("writing the first entry of the group: %w", err)
	}
	if then != nil {
		if err := then(n); err != nil {
			return Formed{}, err
		}
	}
	return f, n.Close(ctx)
}

// writeFirst writes what a group begins with: its epoch, its feature level, the key of visitor
// tokens, the hash of the setup token, the authority's key, a join token.
func (n *Node) writeFirst(ctx context.Context, ca *pki.Authority, t token, setup string) error {
	doc, err := docOf(ca)
	if err != nil {
		return err
	}
	setupHash := sha256.Sum256([]byte(setup))
	var cmds []command.Args
	if n.opt.Table.Find([]byte("SYSTEM.INIT")) != nil {
		cmds = append(cmds, command.New("SYSTEM.INIT", randomText(8), newSecret(), hex.EncodeToString(setupHash[:])))
	}
	if newest := n.levels().Newest; newest > command.FirstLevel {
		cmds = append(cmds, raiseLevel(newest))
	}
	if err := n.write(ctx, append(cmds, n.tokenCommands(t, tokenTTL)...)...); err != nil {
		return err
	}
	return n.writeAuthorities(ctx, atRest(1, doc))
}
