package resp

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// spy is a table that notes when the row of one key is read.
type spy struct {
	keyspacetest.Rows
	row  []byte
	read bool
	hash storage.Hash
}

func newSpy(key string) *spy {
	s := new(spy)
	keyspace.NewReader(s, 1).Type([]byte(key))
	return s
}

func (s *spy) Get(row []byte) ([]byte, bool) {
	s.see(row)
	return s.Rows.Get(row)
}

func (s *spy) GetPart(row []byte, at, n int) ([]byte, int, bool) {
	s.see(row)
	return s.Rows.GetPart(row, at, n)
}

func (s *spy) see(row []byte) {
	if s.row == nil {
		s.row = bytes.Clone(row)
	}
	s.read = s.read || bytes.Equal(row, s.row)
}

// run carries a command out as an entry of the log, and tells what it has changed. One that fails has read nothing.
func (s *spy) run(index uint64, spec *command.Spec, args command.Args) []keyspace.Change {
	s.Mark()
	before, tx := s.hash, keyspace.NewWriter(s, 1, index, &s.hash)
	tx.Record()
	s.read = false
	if _, err := spec.Run(&command.Call{Tx: tx, Now: 1, Rand: rand.New(rand.NewPCG(index, 0))}, args); err != nil {
		s.Rollback()
		s.hash, s.read = before, false
		return nil
	}
	return tx.Changes()
}

// Rights and the protection of the chat's keys go by what the arguments of a call are said to name, and its command parses
// them once more. Wherever a hostile client puts a key, and the words that lead to keys, the two agree.
func TestHostileCallsUseOnlyTheKeysThatTheyName(t *testing.T) {
	t.Parallel()
	const victim = "victim"
	catalog, table := startServer(t, Config{}, newFakeStore()).catalog, newSpy(victim)
	total, seed := redistest.Game(t, long.Rounds(60_000))
	m := &redistest.Maker{R: rand.New(rand.NewPCG(seed, 6)), Base: 1000}
	for i := range uint64(total) {
		words := callAgainst(m, victim)
		args := command.New(words...)
		e, err := catalog.lookup(args)
		if err != nil || e.spec.Run == nil || !e.spec.ArityOK(len(args)) || e.spec.First == 0 && e.movable == nil || readsElsewhere(e, args) != "" {
			continue
		}
		changed := slices.ContainsFunc(table.run(i+1, e.spec, args), func(c keyspace.Change) bool { return c.Key == victim })
		changed = changed && e.spec.Name != "XREADGROUP" // as in Redis, it needs the right to read only
		named := slices.ContainsFunc(e.keys(args), func(key []byte) bool { return string(key) == victim })
		writable := e.writes(args) && slices.ContainsFunc(e.uses(args), func(use keyUse) bool {
			_, write := use.rights()
			return write && string(use.key) == victim
		})
		if table.read && !named || changed && !writable {
			t.Fatalf("%.20q reads the key: %v, changes it: %v; it names %q, and rights go by %q", words, table.read, changed, e.keys(args), e.uses(args))
		}
	}
}

// callAgainst gives a random command with a key in the place of others, and with words anywhere that lead to keys.
func callAgainst(m *redistest.Maker, key string) []string {
	words := m.Command(m.Pick(redistest.Templates...))
	for i := 1; i < len(words); i++ {
		if name := strings.TrimRight(words[i], "01234"); name != words[i] && len(name) >= len("set") && m.R.IntN(2) == 0 {
			words[i] = key
		}
	}
	for range m.R.IntN(3) {
		at := 1 + m.R.IntN(len(words))
		more := m.Pick(key, "STORE "+key, "STOREDIST "+key, "STREAMS "+key, "STORE", "STREAMS", "COUNT", "LIMIT", "BY", "GET", "SET", "1", "2")
		words = slices.Replace(words, at, min(at+m.R.IntN(2), len(words)), strings.Fields(more)...)
	}
	return words
}
