package server

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/node/doctor"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/stopped"
	"github.com/parlorchat/parlor/storage"
)

// Doctor examines this machine and the member of the data folder, which may or
// may not run, and may not exist yet.
func Doctor(ctx context.Context, o Options) ([]doctor.Finding, error) {
	owner, strays := folder.Strays(o.Dir)
	id, formed := folder.Inspect(o.Dir)
	if e := (*fault.Error)(nil); errors.As(formed, &e) && e.Code == fault.NotOwner && len(strays) == 0 {
		return nil, formed // who may not look into the folder finds nothing but that
	}
	o, err := o.withAddresses()
	if err != nil {
		return nil, err
	}
	if err := o.checkListening(); err != nil {
		return nil, err
	}
	p := doctor.Patient{
		Dir: o.Dir, Owner: owner, Strays: strays, CopiedOnWrite: storage.CopiedOnWrite(filepath.Join(o.Dir, folder.Table)),
		LogApart: folder.Apart(o.Dir, folder.Log), TableApart: folder.Apart(o.Dir, folder.Table),
		Listen: map[string]string{"HTTP": o.HTTP, "RESP": o.RESP},
		Certificates: map[string]string{
			"authority": filepath.Join(o.Dir, "pki", "ca.crt"),
			"node":      filepath.Join(o.Dir, "pki", "node.pem"),
			"node, old": filepath.Join(o.Dir, "pki", "node.crt"),
		},
	}
	// What root can read, the user whom the folder belongs to perhaps cannot.
	folder.AsOwner(o.Dir, func() {
		for _, d := range o.doorFiles() {
			if cert, err := d.check(); cert != nil || err != nil {
				p.Doors = append(p.Doors, doctor.Door{Name: d.door, Certificate: cert, Refused: err})
			}
		}
		if o.RESPPasswordFile != "" {
			_, err := o.ReadPassword()
			p.Password = &doctor.Password{File: o.RESPPasswordFile, Refused: err}
		}
	})
	if formed == nil {
		p.Listen["cluster"], p.Cluster, p.Peers = id.ListenAddr(), id.Cluster, id.Peers
		p.Hidden = node.CheckName(ctx, id)
		attend(ctx, &p)
	}
	if !p.Running {
		p.Short, p.Table = node.Room(o.Dir)
		folder.AsOwner(o.Dir, func() { p.Refused = o.refusal() })
	}
	return doctor.Examine(ctx, p), nil
}

// refusal is why a member would not start on what is in the folder; nil if that does not show at once.
func (o Options) refusal() error {
	err := node.CheckFolder(o.memberOptions(Table()))
	if err == nil {
		err = stopped.Glance(o.Dir)
	}
	// Of an empty folder, of rights and of a member that is starting there are other findings.
	if e := (*fault.Error)(nil); errors.As(err, &e) && slices.Contains([]string{fault.Damaged, fault.Copied, fault.Newer, fault.Older}, e.Code) {
		return e
	}
	return nil
}

// attend asks the running member, if it runs.
func attend(ctx context.Context, p *doctor.Patient) {
	admin := node.NewAdmin(p.Dir)
	status, err := admin.Status(ctx)
	if err != nil {
		return
	}
	hear(p, status)
	var limits doctor.Limits
	if admin.Get(ctx, "/limits", &limits) == nil { // an older program does not tell
		p.Limits = &limits
	}
}

// hear takes what a running member says. Of one that the group has not taken in
// yet that is little: where the others are the folder knows from joining.
func hear(p *doctor.Patient, status node.Status) {
	p.Running, p.Leader, p.Damage = true, status.Leader, status.Damage
	if status.Quarantine != nil {
		p.Quarantine = status.Quarantine.Reason
	}
	if len(status.Members) == 0 {
		return
	}
	p.Clock = status.Clock
	p.Peers, p.Answers = map[string]string{}, map[string]bool{}
	for _, m := range status.Members {
		if m.ID == status.NodeID {
			p.Short, p.Table = m.Alarm, m.TableBytes
			continue
		}
		p.Peers[m.ID], p.Answers[m.ID] = m.Cluster, m.Reachable
	}
}

// warnOfFileSystems tells the operator who has not asked the doctor what he would
// otherwise learn after a power cut. The node runs all the same: to try it out, any folder will do.
func (s *server) warnOfFileSystems() {
	for _, dir := range []string{s.o.Dir, folder.Apart(s.o.Dir, folder.Log), folder.Apart(s.o.Dir, folder.Table)} {
		if dir == "" {
			continue
		}
		if f, found := doctor.Hazard(dir); found {
			s.log.Warn("acknowledged writes may be lost on this file system", "dir", dir, "found", f.Found, "do", f.Advice)
		}
	}
}
