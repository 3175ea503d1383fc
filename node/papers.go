package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/pki"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// A member's papers, its certificate and node.json, are a few hundred bytes without which all of its
// data would be out of reach; and one that is alone has nobody to join. Either can be made anew of the
// other and the table.

// credentials reads the member's. If they are gone or damaged, it signs itself others.
func (n *Node) credentials() (*pki.Credentials, error) {
	dir := filepath.Join(n.opt.Dir, folder.Certificates)
	creds, lost := pki.LoadCredentials(dir)
	if lost == nil {
		return creds, nil
	}
	creds, err := n.credentialsByTable()
	if err == nil {
		err = creds.Store(dir)
	}
	if err != nil {
		return nil, fault.New(fault.Damaged, fmt.Sprintf("this member can make itself no certificate (%v): put its own back, or run "+
			"parlor cert renew --server HOST:PORT --token TOKEN; %v", err, lost))
	}
	n.log.Warn("this member has made itself another certificate", "because", lost)
	return creds, nil
}

// credentialsByTable makes them with the authorities of the last checkpoint. The table is not open yet.
func (n *Node) credentialsByTable() (_ *pki.Credentials, err error) {
	if _, err := os.Stat(filepath.Join(n.opt.Dir, folder.Table)); err != nil {
		return nil, err // opening would make one
	}
	if err := n.openTable(); err != nil {
		return nil, err
	}
	defer func() { err, n.db = errors.Join(err, n.db.Close()), nil }()
	var a authorities
	found := false
	err = n.look(func(tx *keyspace.Tx) (err error) {
		a, found, err = readAuthorities(tx, new(pki.Credentials))
		return err
	})
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, errors.New("the table has no authority yet")
	}
	trusted, err := pki.ParseCertificates(a.certs())
	if err != nil {
		return nil, err
	}
	ca, err := a.signer()
	if err != nil {
		return nil, err
	}
	cert, err := n.certificateBy(ca, pki.ValidFor(n.opt.Timing.CertLife, []time.Time{n.opt.wall(), time.UnixMilli(n.readClock())}))
	if err != nil {
		return nil, err
	}
	return pki.NewCredentials(a.Revision, trusted, cert), nil
}

// identityByCertificate tells who the member of a folder is whose node.json is gone or damaged. What that has
// known of starts, and so of copies, is lost: it is for Recover alone.
func identityByCertificate(dir string) (id folder.Identity, err error) {
	creds, err := pki.LoadCredentials(filepath.Join(dir, folder.Certificates))
	if err != nil {
		return id, err
	}
	if id.ClusterID, id.NodeID, err = pki.MemberOf(creds.Cert.Leaf); err != nil {
		return id, err
	}
	table, err := storage.Inspect(filepath.Join(dir, folder.Table))
	if err != nil {
		return id, err
	}
	for _, s := range raftfsm.Members(table.Meta.Config) {
		if string(s.ID) == id.NodeID {
			id.State, id.Cluster = folder.StateMember, string(s.Address)
			return id, nil
		}
	}
	return id, errors.New("the table does not know its address")
}
