package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// worn is a table of three levels with free pages, whose values are empty, short, or take several pages.
// Nothing works on it in the background, so that tests may reach into it.
func worn(t testing.TB) *DB {
	db := tempDB(t, Options{ClusterID: "g", GarbageBudget: 1, CompactBytes: -1})
	for round := range 3 {
		var rows []string
		for i := round; i < 200; i += 1 + 20*round {
			size := i % 7 * 20
			if i%60 == 0 {
				size = 120 * i
			}
			rows = append(rows, fmt.Sprintf("key%03d%300d", i, 0), strings.Repeat(fmt.Sprint(round), size))
		}
		set(db, uint64(1+round), rows...)
		checkpoint(t, db)
	}
	return db
}

// lenient is an Auditor who takes any rows.
type lenient struct{}

func (lenient) Row(_, _ []byte) {}
func (lenient) Err() error      { return nil }

// unheard is an Auditor who waits for rows of this sum.
type unheard Hash

func (u *unheard) Row(key, value []byte) { *u = unheard(Hash(*u).Sub(RowHash(key, value))) }

func (u *unheard) Err() error {
	if *u != (unheard{}) {
		return errors.New("the auditor was told of other rows than he has read")
	}
	return nil
}

// asWalked is an Audit of whether a stream has the rows that a walk comes to.
func asWalked(rows Reader, _ State) (Auditor, error) {
	var sum Hash
	rows.Ascend(nil, nil, func(key, value []byte) bool {
		sum = sum.Add(RowHash(key, value))
		return true
	})
	return new(unheard(sum)), nil
}

// The oracle is what a restore reads a backup's pages with.
func TestAProofreaderRefusesWhatARestoreWould(t *testing.T) {
	long.Test(t)
	t.Parallel()
	good := sendAll(t, worn(t))
	good = good[:len(good)-int(trailerSize)]
	rng := rand.New(rand.NewPCG(1, 2))
	outcomes := map[bool]int{}
	try := func(what string, at int, with []byte) {
		file := bytes.Clone(good)
		copy(file[at:], with)
		var want, got error
		r := &fileReader{file: bytes.NewReader(file), most: sweep{sweepPages, sweepBytes}}
		r.found, r.row = func(err error) bool { want = err; return false }, func(_, _ []byte) bool { return true }
		if err := r.all(int64(len(file)), boltPage); err != nil {
			t.Fatal(err)
		}
		p := newProofreader(bytes.NewReader(file), lenient{})
		for rest, n := file, boltPage; len(rest) > 0 && got == nil; rest, n = rest[n:], min(len(rest)-n, 1+rng.IntN(3*boltPage)) {
			_, got = p.Write(rest[:n])
		}
		if outcomes[want == nil]++; errors.Is(got, ErrDamaged) != (want != nil) {
			t.Errorf("%s at byte %d: the proofreader says %v, a restore %v", what, at, got, want)
		}
	}
	for at := 2 * boltPage; at < len(good); at++ {
		if thorough() || at%boltPage < pageHeader+elementSize && rng.IntN(4) == 0 || rng.IntN(1000) == 0 {
			try("a bit", at, []byte{good[at] ^ 1<<rng.IntN(8)})
		}
		if at%512 == 0 && (thorough() || rng.IntN(4) == 0) {
			try("a sector of zeros", at, make([]byte, 512))
		}
		if other := good[rng.IntN(len(good)/boltPage)*boltPage:][:boltPage]; at%boltPage == 0 {
			try("another page", at, other)
			try("what was in the page before", at+8, other[8:])
		}
	}
	if outcomes[true] < 100 || outcomes[false] < 100 {
		t.Errorf("files that are sound, and not: %v", outcomes)
	}
}

func TestProofreadingComesToEachRowOnce(t *testing.T) {
	t.Parallel()
	db := worn(t)
	rows, passages := 0, 0
	for p := (Passage{}); passages == 0 || p.Next != nil; passages++ {
		var err error
		if p, err = db.Proofread(p.Next, 5000); err != nil {
			t.Fatal(err)
		}
		rows += p.Rows
	}
	if want := len(dbContents(t, db)); rows != want || passages < 10 {
		t.Errorf("%d rows of %d, in %d passages", rows, want, passages)
	}
}

// The table of a test fails it if the process is to end.
func TestDamageThatWasLookedForIsKnownUntilTheFileIsReplaced(t *testing.T) {
	t.Parallel()
	streamed := func(audit Audit) func(*DB) error {
		return func(db *DB) error {
			s, err := db.OpenProofreadStream(audit)
			if err != nil {
				return err
			}
			defer s.Close()
			_, err = io.CopyN(io.Discard, s, s.Size())
			return err
		}
	}
	for name, look := range map[string]func(*DB) error{
		"rows":     func(db *DB) error { _, err := db.Proofread(nil, 1<<30); return err },
		"a stream": streamed(func(Reader, State) (Auditor, error) { return lenient{}, nil }),
		"an audit": streamed(asWalked),
	} {
		db := worn(t)
		set(db, 9, "last", "precious")
		checkpoint(t, db)
		good := sendAll(t, db)
		if err := errors.Join(look(db), db.Damage()); err != nil {
			t.Fatal(name, err)
		}
		f, err := os.OpenFile(db.Path(), os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte("v"), int64(bytes.Index(good, []byte("precious"))))
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if err := look(db); !errors.Is(err, ErrDamaged) || !strings.Contains(fmt.Sprint(db.Damage()), `"last"`) {
			t.Errorf("%s: found is %v, known %v", name, err, db.Damage())
		}
		in, err := receive(db, good, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(db.Install(in), db.Damage()); err != nil {
			t.Errorf("%s, with another file: %v", name, err)
		}
	}
}
