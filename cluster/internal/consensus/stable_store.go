package consensus

import (
	"bytes"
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
//
// The embedding program may select a version of raft that has swapped the two writes, so both orders are accepted.
type stableStore struct {
	raft.StableStore
	vote partialVote // used only by raft's main loop

	termMu sync.Mutex    // held while the current term must not change
	term   atomic.Uint64 // the current term, updated before it is written
}

// partialVote holds the part of a vote that raft has passed so far.
type partialVote struct {
	term                  uint64
	candidate             []byte
	hasTerm, hasCandidate bool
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
		s.vote.term = value
		s.vote.hasTerm = true
		return s.writeCompleteVote()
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
	if string(key) != voteCandidateKey {
		return s.StableStore.Set(key, value)
	}
	s.vote.candidate = bytes.Clone(value)
	s.vote.hasCandidate = true
	return s.writeCompleteVote()
}

// writeCompleteVote writes the vote if raft has passed both of its parts.
func (s *stableStore) writeCompleteVote() error {
	vote := s.vote
	if !vote.hasTerm || !vote.hasCandidate {
		return nil
	}
	s.vote = partialVote{}
	if err := s.StableStore.Set([]byte(voteCandidateKey), vote.candidate); err != nil {
		return err
	}
	return s.StableStore.SetUint64([]byte(voteTermKey), vote.term)
}
