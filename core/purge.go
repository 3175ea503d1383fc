package core

import (
	"math"
	"strings"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// What a site has kept for long enough (Retention) is removed as if somebody
// removed it by hand, some at a time. DESIGN.md tells how it is found.

const (
	// purgeBatch is how many chats, messages and visitors of a site are looked
	// at together. Each has its event, and who listens, webhooks above all, is
	// to keep up with what the removal of years may bring.
	purgeBatch = 100
	// purgePause is the time between two batches, in ms; leaders tick once a
	// second.
	purgePause = 500
	// purgeRest is how long nothing is removed after a new leader has come, in
	// ms: whoever has restored a backup can say first that the site is to keep
	// more than it did.
	purgeRest = hour
)

// purge is how far the removal of what a site need not keep has come.
type purge struct {
	Next int64 `json:"next"` // when to look again
	// All visitors up to this one, in the order of when they were last seen,
	// were looked at: who is still there had something that is kept.
	Seen    int64  `json:"seen,omitempty"`
	Visitor string `json:"visitor,omitempty"`
}

func loadPurge(tx *keyspace.Tx, site string) (p purge, err error) {
	value, _, err := tx.Get([]byte(keyPurge(site)))
	if stored := optional[purge](string(value)); stored != nil {
		p = *stored
	}
	return p, err
}

// passed says whether a visitor was looked at.
func (p *purge) passed(v *Visitor) bool {
	return v.LastSeen < p.Seen || v.LastSeen == p.Seen && v.ID <= p.Visitor
}

// overdue is what a site has for longer than it is to keep it. Of the visitors
// some may have a chat or a message that is kept.
type overdue struct {
	chats, messages, visitors []string
	lastSeen                  int64 // of the last visitor
}

func (o *overdue) count() int { return len(o.chats) + len(o.messages) + len(o.visitors) }

// findOverdue gives up to limit things, if it is time to look for some.
func findOverdue(tx *keyspace.Tx, site string, now int64, limit int) (found overdue, err error) {
	p, err := loadPurge(tx, site)
	if err != nil || now < p.Next {
		return found, err
	}
	if early, err := resumedWithin(tx, now, purgeRest); err != nil || early {
		return found, err
	}
	r, err := GetRetention(tx, site)
	if err != nil {
		return found, err
	}
	if found.chats, err = chatsEndedBy(tx, site, outdated(now, r.Chats), limit); err != nil {
		return found, err
	}
	for _, status := range []string{OfflineOpen, OfflineDone} {
		if left := limit - found.count(); left > 0 {
			ids, err := dueMembers(tx, keyOfflineIn(site, status), outdated(now, r.Offline), left)
			if err != nil {
				return found, err
			}
			found.messages = append(found.messages, ids...)
		}
	}
	if left := limit - found.count(); left > 0 {
		found.visitors, found.lastSeen, err = visitorsLeftBy(tx, site, p, outdated(now, r.Visitors), left)
	}
	return found, err
}

// chatsEndedBy gives up to limit chats. They are in the order in which they
// began, so those that went on at that time are looked at in vain: no more than
// the site had at once.
func chatsEndedBy(tx *keyspace.Tx, site string, at int64, limit int) (ids []string, err error) {
	err = lowest(tx, keySiteChats(site, ChatEnded), keyspace.Scored{}, at, keyChat, func(c keyspace.Scored) (more bool, err error) {
		ended, _, err := tx.HGet([]byte(keyChat(string(c.Member))), []byte("ended_at"))
		if unNum(string(ended)) <= at {
			ids = append(ids, string(c.Member))
		}
		return len(ids) < limit, err
	})
	return ids, err
}

// visitorsLeftBy gives up to limit visitors after those that were looked at.
// It ends at one who does not count as left yet.
func visitorsLeftBy(tx *keyspace.Tx, site string, p purge, at int64, limit int) (ids []string, lastSeen int64, err error) {
	after := keyspace.Scored{Score: float64(p.Seen), Member: []byte(p.Visitor)}
	err = lowest(tx, keySiteVisitors(site), after, at, keyVisitor, func(v keyspace.Scored) (more bool, err error) {
		status, _, err := tx.HGet([]byte(keyVisitor(string(v.Member))), []byte("status"))
		if string(status) != VisitorLeft {
			return false, err
		}
		ids, lastSeen = append(ids, string(v.Member)), int64(v.Score)
		return len(ids) < limit, err
	})
	return ids, lastSeen, err
}

// lowest calls fn for the members of a sorted set that come after one, with
// scores up to at, lowest first, until it says that there is enough. Unlike
// that of a walk, fn may read: keyOf says which key, for a member.
func lowest(tx *keyspace.Tx, key string, after keyspace.Scored, at int64, keyOf func(member string) string, fn func(keyspace.Scored) (more bool, err error)) error {
	for {
		var batch []keyspace.Scored
		err := tx.ZEach([]byte(key), after.Score, float64(at), false, func(member []byte, score float64) bool {
			if score > after.Score || string(member) > string(after.Member) {
				batch = append(batch, keyspace.Scored{Member: append([]byte(nil), member...), Score: score})
			}
			return len(batch) < pageBatch
		})
		if err != nil {
			return err
		}
		for i, m := range batch {
			tx.LoadAhead(i, len(batch), func(wanted []keyspace.Wanted, i int) []keyspace.Wanted {
				return append(wanted, keyspace.Wanted{Key: []byte(keyOf(string(batch[i].Member)))})
			})
			if more, err := fn(m); err != nil || !more {
				return err
			}
		}
		if len(batch) < pageBatch {
			return nil
		}
		after = batch[len(batch)-1]
	}
}

// purgeSites removes what sites have kept for long enough.
func (s *step) purgeSites(limit int) (int64, error) {
	sites, err := ListSites(s.Tx)
	if err != nil {
		return 0, err
	}
	var done int64
	for _, site := range sites {
		n, err := s.purgeSite(site, min(limit, purgeBatch))
		if err != nil {
			return 0, err
		}
		done += int64(n)
	}
	return done, nil
}

func (s *step) purgeSite(site string, limit int) (int, error) {
	found, err := findOverdue(s.Tx, site, s.Now, limit)
	if err != nil || found.count() == 0 {
		return 0, err
	}
	p, err := loadPurge(s.Tx, site)
	if err != nil {
		return 0, err
	}
	if err := s.eraseOverdue(site, found); err != nil {
		return 0, err
	}
	if n := len(found.visitors); n > 0 {
		p.Seen, p.Visitor = found.lastSeen, found.visitors[n-1]
	}
	p.Next = s.Now + purgePause
	if found.count() < limit {
		p.Next = s.Now - s.Now%hour + hour // that was all for this hour
	}
	return found.count(), s.Set([]byte(keyPurge(site)), []byte(toJSON(p)))
}

func (s *step) eraseOverdue(site string, found overdue) error {
	err := s.each(found.chats, func(s *step, id string) error {
		_, err := s.eraseChat(id)
		return err
	})
	if err != nil {
		return err
	}
	err = s.each(found.messages, func(s *step, id string) error {
		_, err := s.eraseOffline(site, id)
		return err
	})
	if err != nil {
		return err
	}
	return s.each(found.visitors, func(s *step, id string) error {
		v, err := s.visitor(id)
		if err != nil {
			return err
		}
		return s.removeUnlessKept(v)
	})
}

// purgeAnew has a site's visitors looked at from the first one on: it is to
// keep them for another time.
func (s *step) purgeAnew(site string) { s.Delete([]byte(keyPurge(site))) }

// eraseChat removes a chat, and what was kept for its sake only.
func (s *step) eraseChat(id string) (removed bool, err error) {
	c, ok, err := get[Chat](s, keyChat(id))
	if err != nil || !ok {
		return false, err
	}
	if err := s.removeChat(c); err != nil {
		return false, err
	}
	return true, s.release(c.Visitor)
}

// eraseOffline removes an offline message, and what was kept for its sake only.
func (s *step) eraseOffline(site, id string) (removed bool, err error) {
	m, ok, err := GetOfflineMessage(s.Tx, site, id)
	if err != nil || !ok {
		return false, err
	}
	if err := s.removeOffline(&m); err != nil {
		return false, err
	}
	if err := s.release(m.Visitor); err != nil {
		return false, err
	}
	return true, s.dropAnswers(m.Visitor)
}

// dropAnswers removes the copies of what a visitor wrote in offline forms from
// his variables, once no message of his is left.
func (s *step) dropAnswers(visitor string) error {
	v, ok, err := get[Visitor](s, keyVisitor(visitor))
	if err != nil || !ok {
		return err
	}
	if n, err := s.ZLen([]byte(keyVisitorOffline(v.ID))); err != nil || n > 0 {
		return err
	}
	vars, err := visitorVars(s.Tx, v.ID)
	if err != nil {
		return err
	}
	drop := map[string]string{}
	for name := range vars {
		if strings.HasPrefix(name, OfflineVar) {
			drop[name] = ""
		}
	}
	changed, err := s.applyVars(v.ID, drop)
	if err != nil || !changed {
		return err
	}
	return s.emitVisitor(EventVisitorUpdated, v)
}

// release removes a visitor who lost what he was kept for, if all who were seen
// no later than he have been looked at: nobody will look at him again.
func (s *step) release(visitor string) error {
	v, ok, err := get[Visitor](s, keyVisitor(visitor))
	if err != nil || !ok {
		return err
	}
	p, err := loadPurge(s.Tx, v.Site)
	if err != nil || !p.passed(v) {
		return err
	}
	return s.removeUnlessKept(v)
}

// removeUnlessKept removes a visitor of whom there is neither a chat nor an
// offline message.
func (s *step) removeUnlessKept(v *Visitor) error {
	kept, err := s.ZLen([]byte(keyVisitorOffline(v.ID)))
	if err != nil || kept > 0 {
		return err
	}
	err = s.ZEach([]byte(keyVisitorChats(v.ID)), 0, math.Inf(1), false, func(id []byte, _ float64) bool {
		if r := s.records[keyChat(string(id))]; r == nil || !r.removed {
			kept++
		}
		return kept == 0
	})
	if err != nil || kept > 0 {
		return err
	}
	return s.removeVisitor(v)
}
