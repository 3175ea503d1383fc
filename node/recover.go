package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Recovering makes a group of what is left of one that has lost its majority
// for good. It is done on one machine whose member does not run, with what
// that member has: its table and all of its log, whether the others had the
// last entries or not. What only the lost ones had is lost.

// recoverGap is how far the recovered state is put above everything that this member's log holds, by
// index and by term. Other members that are kept may have had more of the log than this one. Above the gap nobody has
// anything, so nobody can take his own entries for the group's, or be elected for them: each is sent the whole state.
const recoverGap = 1 << 20

// Recovered tells what Recover has done.
type Recovered struct {
	ClusterID string          `json:"cluster_id"`
	NodeID    string          `json:"node_id"`
	Index     uint64          `json:"index"` // log index of the recovered state
	Epoch     string          `json:"epoch"` // of the new history
	Replayed  int             `json:"replayed"`
	Kept      []folder.Member `json:"kept"`
	Dropped   []folder.Member `json:"dropped"` // taken out for good
	Saved     string          `json:"saved"`   // folder with a copy of the data as it was
	// Damage is what was wrong with the log, if anything. Its entries were carried out as far as none was missing.
	Damage string `json:"damage,omitempty"`
}

// Recover makes the member of a data folder that does not run the only one
// with a vote in its group, which begins a new epoch. keep names other members
// (node ids, or beginnings of them that are clear) that stay in the group:
// they are sent this one's state, and get their votes back when they have it.
// All others are taken out for good. The folder is first copied to save, which
// must not exist; it may be in the folder. If Recover fails or is interrupted, it
// can be called again. It makes node.json anew if that is gone or damaged.
func Recover(ctx context.Context, opts Options, keep []string, save string) (Recovered, error) {
	opts = opts.withDefaults()
	if err := opts.check(); err != nil {
		return Recovered{}, err
	}
	id, errIdentity := folder.Inspect(opts.Dir)
	if e := (*fault.Error)(nil); errIdentity != nil && !(errors.As(errIdentity, &e) && e.Code == fault.Damaged) {
		return Recovered{}, errIdentity
	}
	lock, err := folder.Lock(opts.Dir)
	if err != nil {
		return Recovered{}, err
	}
	defer lock.Close()
	if errIdentity != nil {
		if id, err = identityByCertificate(opts.Dir); err != nil {
			return Recovered{}, fault.New(fault.Damaged, fmt.Sprintf("%s is gone or damaged, and the rest of the folder does not tell whose it is (%v): restore a backup", folder.IdentityFile, err))
		}
	}
	// A storage error must end this, and is no reason to end the process.
	var broken error
	opts.Fatal = func(err error) {
		if broken == nil {
			broken = err
		}
	}
	var r Recovered
	opts.recovering = &r
	if err := folder.Copy(ctx, opts.Dir, save); err != nil {
		if e := (*fault.Error)(nil); errors.As(err, &e) {
			return Recovered{}, e
		}
		return Recovered{}, fmt.Errorf("copying the data first (nothing was changed): %w", err)
	}
	if errIdentity != nil {
		if err := id.Write(opts.Dir); err != nil {
			return Recovered{}, err
		}
	}
	err = recoverMember(ctx, opts, id, keep, &r, &broken)
	r.Saved = save
	if err != nil && r.Index == 0 && r.Damage == "" { // nothing was written yet
		err = errors.Join(err, os.RemoveAll(save))
	}
	return r, err
}

func recoverMember(ctx context.Context, opts Options, id folder.Identity, keep []string, r *Recovered, broken *error) (err error) {
	n, err := open(opts, id)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.stop()) }()
	r.ClusterID, r.NodeID = id.ClusterID, id.NodeID
	end, err := n.replay(ctx, broken)
	if err != nil {
		return err
	}
	r.Replayed, r.Damage = end.replayed, cmp.Or(end.damage, r.Damage)
	if r.Kept, r.Dropped, err = end.divide(id.NodeID, keep); err != nil {
		return err
	}
	if n.isRemoved(id.NodeID) || !slices.ContainsFunc(r.Kept, func(m folder.Member) bool { return m.ID == id.NodeID }) {
		return fault.New(fault.Removed, "this member was taken out of the group: recover on one that belonged to it to the end")
	}
	if err := n.rewrite(end, r); err != nil {
		return err
	}
	if *broken != nil {
		return *broken
	}
	if err := n.release(); err != nil { // its state is the group's from now on
		return err
	}
	return errors.Join(n.forget(r.Kept), forgetDenial(opts.Dir))
}

// logEnd is where a member's log ends.
type logEnd struct {
	index, term uint64
	servers     []raft.Server // who belonged to the group then
	replayed    int           // entries that the table did not have yet
	damage      string        // why the next one could not be read, if there is one
}

// replay carries out what the log holds beyond the table, up to an entry that is damaged.
func (n *Node) replay(ctx context.Context, broken *error) (logEnd, error) {
	_, at := n.db.Checkpointed()
	end := logEnd{index: at.Index, term: at.Term, servers: raftfsm.Members(at.Config)}
	last, err := n.logs.LastIndex()
	if err != nil {
		return end, err
	}
	entries := raftfsm.NewLogStore(n.files, func(error) {})
	for index := at.Index + 1; index <= last; index++ {
		if err := context.Cause(ctx); err != nil {
			return end, err
		}
		l := new(raft.Log)
		if err := entries.GetLog(index, l); mayPass(err) {
			return end, err
		} else if err != nil {
			end.damage = err.Error()
			break
		}
		if l.Type == raft.LogConfiguration {
			end.servers = raftfsm.Members(l.Data)
		}
		if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
			n.fsm.Apply(l)
		}
		if *broken != nil {
			return end, fmt.Errorf("carrying out log entry %d: %w", index, *broken)
		}
		end.index, end.term = l.Index, l.Term
		end.replayed++
	}
	if len(end.servers) == 0 {
		return end, fault.New(fault.Damaged, "the folder does not tell who belonged to the group: there is nothing to recover; restore a backup")
	}
	return end, nil
}

// mayPass says of an error in reading whether the disk may do better next time.
func mayPass(err error) bool { return errors.As(err, new(syscall.Errno)) }

// divide tells those who stay from those who go.
func (e logEnd) divide(self string, keep []string) (kept, dropped []folder.Member, err error) {
	stays := map[string]bool{self: true}
	for _, word := range keep {
		id, err := e.find(word)
		if err != nil {
			return nil, nil, err
		}
		stays[id] = true
	}
	for _, s := range e.servers {
		m := folder.Member{ID: string(s.ID), Cluster: string(s.Address), Voter: string(s.ID) == self}
		if stays[m.ID] {
			kept = append(kept, m)
		} else {
			dropped = append(dropped, m)
		}
	}
	return kept, dropped, nil
}

// find gives the id that a word is the beginning of.
func (e logEnd) find(word string) (string, error) {
	found := ""
	for _, s := range e.servers {
		if id := string(s.ID); word != "" && strings.HasPrefix(id, word) {
			if found != "" {
				return "", fault.New(fault.Invalid, "more than one member's id begins with "+word)
			}
			found = id
		}
	}
	if found == "" {
		return "", fault.New(fault.NotMember, "the group had no member "+word)
	}
	return found, nil
}

// rewrite makes the recovered state, in one transaction of the table, and then
// empties the log. A crash between the two is mended by the next start.
func (n *Node) rewrite(end logEnd, r *Recovered) error {
	term, err := n.stable.GetUint64(raftfsm.KeyTerm)
	if err != nil && !errors.Is(err, wal.ErrNotFound) {
		return fmt.Errorf("reading the term: %w", err)
	}
	term = max(term, end.term) + recoverGap
	if err := n.stable.SetUint64(raftfsm.KeyTerm, term); err != nil {
		return fmt.Errorf("raising the term: %w", err)
	}
	st := n.db.State()
	st.Index, st.Term, st.Clock = end.index+recoverGap, term, max(st.Clock, time.Now().UnixMilli())
	r.Index, r.Epoch = st.Index, randomText(8)
	batch := n.db.Begin()
	if err := n.regroup(keyspace.NewWriter(batch, st.Clock, st.Index, &st.Hash), r); err != nil {
		batch.Abort()
		return fmt.Errorf("writing the new group: %w", err)
	}
	batch.Commit(st)
	var conf raft.Configuration
	for _, m := range r.Kept {
		s := raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Cluster), Suffrage: raft.Nonvoter}
		if m.Voter {
			s.Suffrage = raft.Voter
		}
		conf.Servers = append(conf.Servers, s)
	}
	c, err := n.db.Freeze()
	if err != nil {
		return fmt.Errorf("writing the recovered state: %w", err)
	}
	defer c.Release()
	err = c.Write(storage.Meta{Index: st.Index, Term: st.Term, Config: raft.EncodeConfiguration(conf), ConfigIndex: st.Index})
	if err != nil {
		return fmt.Errorf("writing the recovered state: %w", err)
	}
	return errors.Join(n.emptyLog(), n.markLog(n))
}

// regroup changes the rows that tell what the group is.
func (n *Node) regroup(tx *keyspace.Tx, r *Recovered) error {
	for _, m := range r.Dropped {
		if _, err := tx.HSet([]byte(removedKey), []byte(m.ID), strconv.AppendInt(nil, tx.Now(), 10)); err != nil {
			return err
		}
		for _, key := range []string{membersKey, command.MemoryKey, learnersKey, drainingKey} {
			if _, err := tx.HDel([]byte(key), []byte(m.ID)); err != nil {
				return err
			}
		}
	}
	if err := forgetStarts(tx, r.Kept); err != nil {
		return err
	}
	if n.opt.Renew == nil {
		return nil
	}
	return n.opt.Renew(tx, r.Epoch)
}

// forgetStarts makes the group take the members' folders as they are: the
// state may be of before or after their last starts.
func forgetStarts(tx *keyspace.Tx, kept []folder.Member) error {
	for _, m := range kept {
		v, ok, err := tx.HGet([]byte(membersKey), []byte(m.ID))
		if err != nil {
			return err
		}
		var info memberInfo
		if !ok || json.Unmarshal(v, &info) != nil {
			continue
		}
		info.Boot = 0
		doc, err := json.Marshal(info)
		if err != nil {
			return err
		}
		if _, err := tx.HSet([]byte(membersKey), []byte(m.ID), doc); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) emptyLog() error {
	first, err := n.logs.FirstIndex()
	if err != nil {
		return err
	}
	last, err := n.logs.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	return n.logs.DeleteRange(first, last)
}

// forget takes the addresses of those who are gone out of the identity.
func (n *Node) forget(kept []folder.Member) error {
	return n.keep(func(id *folder.Identity) {
		id.Peers = maps.Clone(id.Peers)
		maps.DeleteFunc(id.Peers, func(peer, _ string) bool {
			return !slices.ContainsFunc(kept, func(m folder.Member) bool { return m.ID == peer })
		})
	})
}
