package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/server"
	"github.com/redis/go-redis/v9"
)

// The disk of the only node spoils a value. The next backup says so; a write to that key ends the node, at each start
// again. Last night's backup has the value, and nothing of today is lost.
func TestAnOperatorRepairsTheOnlyNode(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, nil)
	m, ctx := g.members[0], t.Context()
	client := redis.NewClient(&redis.Options{Addr: m.resp, MaxRetries: -1, ReadTimeout: time.Minute})
	defer func() { _ = client.Close() }()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	night, noon := filepath.Join(t.TempDir(), "night"), filepath.Join(t.TempDir(), "noon")
	check(client.MSet(ctx, "first", "", "old", "of last year", "today", "", "unsaved", "").Err())
	g.mustParlor(t, m, "backup", night)
	check(client.Set(ctx, "today", "in the table", 0).Err())
	g.mustParlor(t, m, "backup", "-") // which writes a checkpoint

	check(m.kill())
	path := filepath.Join(m.dataDir, folder.Table, "data.db")
	table, err := os.ReadFile(path)
	check(err)
	check(os.WriteFile(path, bytes.ReplaceAll(table, []byte("of last year"), make([]byte, 12)), 0o600))
	g.mustStart(t, m)

	g.refused(t, m, "DAMAGED this node's table is damaged", "backup", noon)
	if left, _ := os.ReadDir(filepath.Dir(noon)); len(left) > 0 {
		t.Errorf("left of the backup: %v", left)
	}
	status, err := parlor(ctx, "status", "--data-dir", m.dataDir)
	check(err)
	found, err := server.Doctor(ctx, server.Options{Dir: m.dataDir})
	check(err)
	var metrics strings.Builder
	check(node.NewAdmin(m.dataDir).Fetch(ctx, "/metrics", &metrics))
	for want, got := range map[string]string{
		"parlor storage repair": string(status), "fail the table is damaged": fmt.Sprint(found), "parlor_table_damaged 1": metrics.String(),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
	g.refused(t, m, "LOCKED", "storage", "repair")

	eventually(t, "the node takes writes", func() bool { return client.Set(ctx, "unsaved", "in the log", 0).Err() == nil })
	_, ended := m.process()
	if err := client.Append(ctx, "old", " and more").Err(); err == nil {
		t.Fatal("the damaged value is used")
	}
	<-ended
	g.refused(t, m, "parlor storage repair", "serve")

	g.refused(t, m, `rows are missing of "old" (database 0)); name the latest backup with --from`, "storage", "repair")
	g.refused(t, m, "NOTBACKUP", "storage", "repair", "--from", path)
	g.mustParlor(t, m, "storage", "repair", "--from", night)
	g.mustStart(t, m)
	waitSame(t, m, "old", "of last year and more")
	waitSame(t, m, "today", "in the table")
	waitSame(t, m, "unsaved", "in the log")
	g.mustParlor(t, m, "backup", noon)
	_, err = parlor(ctx, "snapshot", "verify", noon)
	check(err)
}
