package transport

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestWhoHasNoVoteDoesNotSayWhoLeads(t *testing.T) {
	servers := []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "d", Suffrage: raft.Nonvoter}}
	var s standing
	asked := s.Now()
	s.take("d", 7, s.Now())
	s.take("b", 6, s.Now())
	s.take("c", 7, asked)
	yes, news := s.Holds("a", servers, 7, asked)
	if yes {
		t.Error("one without a vote, one of another term and one who was asked before were enough")
	}
	s.take("c", 7, s.Now())
	select {
	case <-news:
	default:
		t.Error("it was not said that there is news")
	}
	if yes, _ := s.Holds("a", servers, 7, asked); !yes {
		t.Error("two of three were not enough")
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Without these heartbeats reads would work all the same, by raft's own: a tenth of a second later.
func TestWhoAsksHasAHeartbeatSentAfterHisQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, trans := newWire()
		defer close(trans.ended)
		o := new(office)
		trans.Begin(o)
		w.append(t, trans, 3, 6, 7, 6)
		w.sent = make(chan raft.AppendEntriesRequest) // each is under way until it is taken here
		answerAll := func() (n int) {
			for ; ; n++ {
				synctest.Wait()
				select {
				case r := <-w.sent:
					if r.Term != 3 || r.PrevLogEntry != 0 || r.LeaderCommitIndex != 0 {
						t.Errorf("this is no heartbeat: %+v", r)
					}
				default:
					return n
				}
			}
		}

		trans.Sound(3)
		synctest.Wait()
		asked := trans.Standing.Now()
		trans.Sound(3)
		trans.Sound(3)
		if n := answerAll(); n != 2 || !trans.Standing.heard("f", 3, asked) {
			t.Errorf("for two who asked while one was under way, %d went in all", n)
		}
		if trans.Sound(2); answerAll() != 0 {
			t.Error("one went for another term")
		}
		trans.Sound(3)
		synctest.Wait()
		trans.Sound(3)
		o.lost.Store(true)
		if n := answerAll(); n != 1 {
			t.Errorf("%d went after the member had ceased to lead", n-1)
		}
	})
}
