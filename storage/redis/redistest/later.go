package redistest

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// Replies are those of Redis 7.0. Later servers are compared with for what that
// has not: fields that expire, and their own payloads.

// Each runs a test with the installed redis-server, and with each of the later
// servers, of Redis or Valkey, whose programs PARLOR_REDIS_LATER lists as PATH
// lists folders.
func Each(t *testing.T, test func(t *testing.T, server *Conn)) {
	t.Run("installed", func(t *testing.T) { test(t, Start(t)) })
	for _, path := range filepath.SplitList(os.Getenv("PARLOR_REDIS_LATER")) {
		t.Run(path, func(t *testing.T) { test(t, start(t, path)) })
	}
}

// Later says whether the server is one with fields that expire, which answers
// some commands otherwise than 7.0 does.
func (c *Conn) Later() bool { return c.Has("HEXPIRE") }

// Valkey says whether the server is of Valkey 9 or later, with payloads of its own.
func (c *Conn) Valkey() bool { return c.Has("DELIFEQ") }

// Maker makes commands for this server. Those from version 8 on get no wrong
// ones: they do not agree with each other on what is wrong.
func (c *Conn) Maker(r *rand.Rand) *Maker {
	return &Maker{R: r, Base: time.Now().Unix()/100*100 + 100_000, Careful: c.Has("HGETEX"), portable: runtime.GOARCH != "amd64"}
}

// Templates are those to play with this server: all, or with a later one those
// of hashes and of what happens to a key of any type.
func (c *Conn) Templates() []string {
	if !c.Later() {
		return Templates
	}
	return slices.DeleteFunc(slices.Clone(Templates), func(template string) bool {
		has := func(s string) bool { return strings.Contains(template, s) }
		return has("SORT") || has("PF") || !slices.ContainsFunc([]string{"$H", "$A", "DB", "SELECT"}, has)
	})
}
