package raftfsm

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// KeyTerm is raft's name for the term in its stable store.
var KeyTerm = []byte("CurrentTerm")

// raft's names for the two parts of a vote.
const keyVoteTerm, keyVoteFor = "LastVoteTerm", "LastVoteCand"

// StableStore guards what keeps raft's term and vote: a failure to write them
// ends the process with a reason. raft itself panics, or goes on without.
//
// raft 1.7.3 writes the term of a vote, and then whom it is for. A process that ends in between seems to have
// voted, in the new term, for its choice of an earlier one, and repeats that vote whatever his log lacks. So the
// two are written the other way round. What is left then is a vote in a term that is over.
type StableStore struct {
	raft.StableStore
	fatal    func(error)
	voteTerm uint64 // waits for the rest of the vote; raft's loop only
}

// NewStableStore wraps a stable store. fatal must end the process.
func NewStableStore(inner raft.StableStore, fatal func(error)) *StableStore {
	return &StableStore{StableStore: inner, fatal: fatal}
}

// Set implements raft.StableStore.
func (s *StableStore) Set(key, value []byte) error {
	err := s.StableStore.Set(key, value)
	if err == nil && string(key) == keyVoteFor {
		err = s.StableStore.SetUint64([]byte(keyVoteTerm), s.voteTerm)
	}
	return s.written(err)
}

// SetUint64 implements raft.StableStore.
func (s *StableStore) SetUint64(key []byte, value uint64) error {
	if string(key) == keyVoteTerm {
		s.voteTerm = value
		return nil
	}
	return s.written(s.StableStore.SetUint64(key, value))
}

func (s *StableStore) written(err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("writing down the term or the vote: %w", err)
	s.fatal(err)
	return err
}
