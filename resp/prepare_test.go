package resp

import (
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// hashingStore has a costly command that stays in its Prepare until the test says.
func hashingStore() (store *fakeStore, begun, goOn chan struct{}) {
	begun, goOn = make(chan struct{}, 100), make(chan struct{})
	specs := append(domainSpecs(), command.Spec{
		Name: "T.HASH", Arity: 1, Flags: command.Write | command.Module | command.Costly, Categories: []string{"write"},
		Prepare: func(args [][]byte) ([][]byte, error) {
			begun <- struct{}{}
			<-goOn
			return args, nil
		},
		Run: func(*command.Call, [][]byte) (command.Reply, error) { return command.OK, nil },
	})
	return newFakeStore(specs...), begun, goOn
}

func TestFewHashPasswordsAtOnce(t *testing.T) {
	t.Parallel()
	const waiting = 4
	store, begun, goOn := hashingStore()
	srv := startServer(t, Config{}, store)
	defer close(goOn)
	ways := []struct{ commands, reply string }{
		{frame("T.HASH"), "+OK"},
		{frame("MULTI") + frame("T.HASH") + frame("EXEC"), "[+OK]"},
	}
	var crowd []*testClient
	for i := range srv.preparing.width + waiting {
		crowd = append(crowd, dial(t, srv.Addr()))
		crowd[i].write(ways[i%2].commands)
	}
	awaitHeldBack(t, srv, waiting)
	dial(t, srv.Addr()).want("+OK", "VISITOR.CREATE", "vera", "shop")
	if len(begun) > srv.preparing.width {
		t.Errorf("%d have begun", len(begun))
	}
	for range crowd {
		goOn <- struct{}{}
	}
	for i, c := range crowd {
		if got := c.lastReply(ways[i%2].commands); got != ways[i%2].reply {
			t.Errorf("%q is answered %s", ways[i%2].commands, got)
		}
	}
}

func TestWhoCannotHashInTimeIsToldThatNothingWasDone(t *testing.T) {
	t.Parallel()
	store, begun, goOn := hashingStore()
	srv := startServer(t, Config{RequestTimeout: 50 * time.Millisecond}, store)
	defer close(goOn)
	for range srv.preparing.width {
		srv.preparing.complete(srv.preparing.await(0, 1, nil), 1)
	}
	c, busy := dial(t, srv.Addr()), "-"+command.ErrBusy.Error()
	c.want(busy, "T.HASH")
	c.want("+OK", "MULTI")
	c.want("+QUEUED", "INCR", "n")
	c.want("+QUEUED", "T.HASH")
	c.want(busy, "EXEC")
	c.want("nil", "GET", "n")
	if len(begun) > 0 {
		t.Error("it was prepared")
	}
}
