package raftfsm

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Nobody reads the table while an entry is carried out, and one that needs many rows of a slow disk takes minutes.
// A member has to go on meanwhile: to let the others in, to vote, to say how it is. What it needs for that is here.

// Step is a place in an entry.
type Step struct {
	Index   uint64 // of the entry
	Command string // name of the one that runs; "": none has begun
	Key     string // the beginning of its first key, if it has one
}

// keyShown is how many bytes of a key a Step has.
const keyShown = 64

// Step gives where the state machine was when it was last asked, and asks again; nil: no entry is under way. It
// answers at its next row, so the same pointer as before means that it has not come to another one since.
func (f *FSM) Step() *Step {
	s := f.step.Load()
	f.question.Asked.Store(true)
	return s
}

// running is the command that has its turn.
type running struct {
	spec *command.Spec // nil: none
	args [][]byte
}

// tellStep answers.
func (f *FSM) tellStep() {
	s := &Step{Index: f.call.Index}
	if spec := f.running.spec; spec != nil {
		s.Command = spec.Name
		if keys := spec.Keys(f.running.args); len(keys) > 0 {
			s.Key = string(keys[0][:min(len(keys[0]), keyShown)])
		}
	}
	f.step.Store(s)
}

// hashes are fields by key.
type hashes = map[string]map[string][]byte

// atHand are copies of the hashes that Config.AtHand names.
type atHand struct {
	keys    []string
	copies  atomic.Pointer[hashes] // never changed
	written bool                   // perhaps, since they were read
}

// Field gives a field of a hash that Config.AtHand names, as of Applied at least; nil if there is none. It waits for
// nothing. The value must not be changed.
func (f *FSM) Field(key, field string) []byte {
	if copies := f.atHand.copies.Load(); copies != nil {
		return (*copies)[key][field]
	}
	return nil
}

// note is told of each command that writes.
func (h *atHand) note(args [][]byte) {
	if len(args) > 1 && slices.Contains(h.keys, string(args[1])) {
		h.written = true
	}
}

// read gives copies of the hashes as they are in rows. A key of another type has no fields.
func (h *atHand) read(rows storage.Reader, st storage.State) *hashes {
	tx, copies := keyspace.NewReader(rows, st.Clock), hashes{}
	for _, key := range h.keys {
		fields := map[string][]byte{}
		_ = tx.HEach([]byte(key), func(field, value []byte) bool {
			fields[string(field)] = append([]byte{}, value...)
			return true
		})
		copies[key] = fields
	}
	h.written = false
	return &copies
}

// loadAtHand reads them from the table.
func (f *FSM) loadAtHand() error {
	err := f.cfg.DB.View(func(rows storage.Reader, st storage.State) error {
		f.atHand.copies.Store(f.atHand.read(rows, st))
		return nil
	})
	if err != nil {
		return fmt.Errorf("reading what is kept at hand: %w", err)
	}
	return nil
}
