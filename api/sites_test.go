package api_test

import (
	"bytes"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/parlorchat/parlor/api"
	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// slowCompiler is a log that counts the warnings of a rule which is left out, and holds up who writes one.
type slowCompiler struct {
	compiled atomic.Int64
	goOn     chan struct{}
}

func (l *slowCompiler) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("some rules of a site are left out")) {
		l.compiled.Add(1)
		<-l.goOn
	}
	return len(line), nil
}

// viewedNode counts how often the state was looked at.
type viewedNode struct {
	api.Node
	views atomic.Int64
}

func (n *viewedNode) View(fn func(tx *keyspace.Tx) error) error {
	defer n.views.Add(1)
	return n.Node.View(fn)
}

// An admin saves one rule after the other while visitors come. They do not each compile all rules, and none of
// them misses a rule that was saved before he came.
func TestRulesAreCompiledOnceForAllWhoWait(t *testing.T) {
	t.Parallel()
	log, node := &slowCompiler{goOn: make(chan struct{})}, &viewedNode{}
	w := newWorld(t, 1, func(c *api.Config) {
		node.Node = c.Node
		c.Node, c.Log = node, slog.New(slog.NewTextHandler(log, nil))
	})
	var visitors sync.WaitGroup
	defer visitors.Wait()
	goOn := sync.OnceFunc(func() { close(log.goOn) })
	defer goOn()
	save := func(id, document string) {
		w.run(core.SiteSet{Site: "shop", Kind: "segments", ID: id, Document: []byte(document)}.Args())
	}

	save("broken", `{"when":{"field":"of a later version"}}`)
	visitors.Go(func() { w.stranger().visit("https://shop.example/") })
	eventually(t, "the first visitor compiles", func() bool { return log.compiled.Load() == 1 })
	for _, id := range []string{"a", "b", "c", "d", "e", "f"} {
		save(id, `{"when":{"field":"page.url","op":"contains","value":"shop"}}`)
		before := node.views.Load()
		visitors.Go(func() {
			if _, page := w.stranger().visit("https://shop.example/"); !slices.Contains(page.Segments, id) {
				t.Errorf("who came after the segment %s was saved is in %v", id, page.Segments)
			}
		})
		eventually(t, "the next visitor has come", func() bool { return node.views.Load() > before })
	}
	goOn()
	visitors.Wait()
	if n := log.compiled.Load(); n != 2 {
		t.Errorf("the rules were compiled %d times: want once for the first visitor, and once for the others", n)
	}
}
