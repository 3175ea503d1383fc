package resp

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// muteStore never comes to tell what its entries did.
type muteStore struct{ *fakeStore }

func (muteStore) Effects(time.Duration, func(uint64, []command.Effect), func()) (cancel func()) {
	return func() {}
}

// Caches and listeners are not told. A writer is held up for them, however he writes, and answered at last.
func TestWritersWaitForThoseWhoAreTold(t *testing.T) {
	t.Parallel()
	for follows, p := range map[string]*progress{
		"CLIENT TRACKING ON":                    {limit: cachesWait},
		"CONFIG SET notify-keyspace-events KEA": {lead: eventsLead, limit: eventsWait},
	} {
		for _, writes := range []string{"SET k v", "WAIT 0 0|SET k v", "WATCH w|MULTI|SET k v|EXEC"} {
			t.Run(follows+", "+writes, func(t *testing.T) {
				t.Parallel()
				srv := startServer(t, Config{}, muteStore{newFakeStore()})
				dial(t, srv.Addr()).want("+OK", strings.Fields(follows)...)
				writer := dial(t, srv.Addr())
				for range p.lead {
					writer.want("+OK", "SET", "k", "before")
				}
				awaitRest(t, srv)
				began, commands, all := time.Now(), strings.Split(writes, "|"), ""
				for _, c := range commands {
					all += frame(strings.Fields(c)...)
				}
				writer.write(all)
				for range commands {
					writer.read()
				}
				if took := time.Since(began); took < p.limit {
					t.Errorf("he was answered after %v", took)
				}
				writer.want(`"v"`, "GET", "k")
			})
		}
	}
}

// Who waits goes on when his entry is told, or nobody is to be told any more.
func TestProgressWakesWhoWaits(t *testing.T) {
	for name, happens := range map[string]func(*progress){"told": func(p *progress) { p.reach(7); p.reach(5) }, "gone": (*progress).stop} {
		synctest.Test(t, func(t *testing.T) {
			p, waits := &progress{lead: 2, limit: time.Second}, true
			p.start(5)
			go func() {
				p.await(9, nil)
				waits = false
			}()
			synctest.Wait()
			p.reach(6)
			if synctest.Wait(); !waits {
				t.Errorf("%s: he goes on three entries ahead", name)
			}
			happens(p)
			if synctest.Wait(); waits {
				t.Errorf("%s: he still waits", name)
			}
		})
	}
}
