package resp

import (
	"fmt"
	"strings"
	"testing"
)

// While there is no room for long replies, two lists wait in memory and no third one is made.
func TestLongListsAreMadeTwoAtATime(t *testing.T) {
	t.Parallel()
	const limit, channels = 48 << 20, 150
	srv := startServer(t, Config{ClientMemory: limit}, newFakeStore())
	neverLook(srv)
	subscriber := dial(t, srv.Addr())
	for i := range channels {
		subscriber.do("SUBSCRIBE", fmt.Sprint("news", i, strings.Repeat("x", 8000)))
	}
	crowd, before := srv.exit.try(0, limit/exitShare), srv.Stats().Commands.Load()
	var askers []*testClient
	for range listingSeats + 2 {
		c := dial(t, srv.Addr())
		c.write(frame("PUBSUB", "CHANNELS"))
		askers = append(askers, c)
	}
	waitFor(t, "all to have asked", func() bool { return srv.Stats().Commands.Load() == before+int64(len(askers)) })
	awaitHeldBack(t, srv, listingSeats)

	admin := dial(t, srv.Addr())
	if list := admin.do("CLIENT", "LIST"); !strings.Contains(list, "cmd=pubsub|channels") {
		t.Errorf("meanwhile the clients are %s", list)
	}
	commands := frame("MULTI") + frame("PUBSUB", "CHANNELS") + frame("EXEC")
	admin.write(commands)
	admin.wantLast(errListing.Error(), commands)

	srv.exit.leave(crowd)
	for _, c := range askers {
		if n := strings.Count(c.read(), "news"); n != channels {
			t.Errorf("a client is told of %d channels", n)
		}
	}
}
