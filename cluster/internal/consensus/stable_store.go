package consensus

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// The keys of raft's last vote: its term, and the candidate.
const (
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// stableStore stores the term and the vote of a running raft.
//
// Raft writes the term of a vote before the candidate. A crash between the two writes pairs the new
// term with the previous candidate. Raft would then grant that candidate its vote again without
// comparing logs, and might elect a node that lacks committed entries. stableStore writes the candidate
// first. A new candidate paired with the previous term is harmless, because that term is over.
type stableStore struct {
	raft.StableStore
	voteTerm uint64 // term of the vote being written

	termMu sync.Mutex    // held while the current term must not change
	term   atomic.Uint64 // the current term, updated before it is written
}

// duringTerm calls do if term is the current term, and prevents raft from changing the term until do
// returns.
func (s *stableStore) duringTerm(term uint64, do func()) {
	s.termMu.Lock()
	defer s.termMu.Unlock()
	if s.term.Load() == term {
		do()
	}
}

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	switch string(key) {
	case voteTermKey:
		s.voteTerm = value // raft calls Set next, which writes both
		return nil
	case CurrentTermKey:
		if value == s.term.Load() {
			return nil // unchanged; termMu may already be held, because duringTerm can lead here
		}
		s.termMu.Lock()
		s.term.Store(value)
		s.termMu.Unlock()
	}
	return s.StableStore.SetUint64(key, value)
}

func (s *stableStore) Set(key, value []byte) error {
	err := s.StableStore.Set(key, value)
	if err != nil || string(key) != voteCandidateKey {
		return err
	}
	return s.StableStore.SetUint64([]byte(voteTermKey), s.voteTerm)
}
