package api_test

import (
	"slices"
	"testing"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// backup gives what puts a group of one back to where it is now, in another epoch. Revisions come
// again then, as where the clock is wrong.
func (w *world) backup() (restore func()) {
	g, n := w.group, w.group.members[0]
	kept := int(n.Applied())
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		then := &fakeNode{group: g, moved: make(chan struct{})}
		then.catchUp(g.log[:kept])
		n.mu.Lock()
		n.state = then.state
		n.mu.Unlock()
		err := n.replaced(func(tx *keyspace.Tx) error {
			_, err := tx.HSet([]byte("system:group"), []byte("epoch"), []byte("epoch-2"))
			return err
		})
		if err != nil {
			w.t.Fatal(err)
		}
	}
}

func TestATagThatARestoreHasUndoneMatchesNoLaterChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	alice, restore := w.login("alice"), w.backup()
	const path = "/v1/config/campaigns/default"
	tag := alice.do("PUT", path, object{"name": "undone"}).ok().header.Get("ETag")
	restore()
	if err := w.group.members[0].replaced(func(tx *keyspace.Tx) error { return core.Renew(tx, "epoch-3") }); err != nil {
		t.Fatal(err)
	}
	later := alice.do("PUT", path, object{"name": "meant"}).ok().header.Get("ETag")
	alice.with("If-Match", tag).do("PUT", path, object{"name": "in a tab that was open"}).fails(409, "conflict")
	alice.with("If-Match", later).do("PUT", path, object{"name": "read again"}).ok()
}

func TestARuleThatARestoreHasUndoneDecidesNoMore(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	alice, restore := w.login("alice"), w.backup()
	alice.do("PUT", "/v1/config/segments/undone", object{"when": object{}}).ok()
	w.stranger().visit("https://shop.example/")
	restore()
	alice.do("PUT", "/v1/config/segments/meant", object{"when": object{}}).ok()
	if _, page := w.stranger().visit("https://shop.example/"); !slices.Equal(page.Segments, []string{"meant"}) {
		t.Errorf("a visitor is in the segments %q", page.Segments)
	}
}

func TestABrowserGivesUpACampaignThatARestoreHasUndone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	alice, restore := w.login("alice"), w.backup()
	const path = "/v1/campaigns/default?site=shop"
	alice.do("PUT", "/v1/config/campaigns/default", object{"name": "undone"}).ok()
	browser := w.stranger().with("If-None-Match", w.stranger().do("GET", path, nil).ok().header.Get("ETag"))
	restore()
	alice.do("PUT", "/v1/config/campaigns/default", object{"name": "meant"}).ok()
	var campaign struct{ Name string }
	if browser.do("GET", path, nil).ok(&campaign); campaign.Name != "meant" {
		t.Errorf("the campaign is %q", campaign.Name)
	}
}
