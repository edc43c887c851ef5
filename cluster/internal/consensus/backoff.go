package consensus

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// unreachableAfter is the number of consecutive failed sends after which a member counts as
	// unreachable. By then raft pauses for 40 ms between attempts.
	unreachableAfter = 4
	// maxBackoff limits how long a send waits for a member to become reachable. Raft notices the end of
	// its term only after a send returns, so this also bounds how long it keeps trying. After six
	// failures, raft itself pauses for 5 s between attempts.
	maxBackoff = time.Minute
)

// backoff resumes replication to a member as soon as the member is reachable again.
//
// Raft doubles its pause after each failed send, up to 10 s, and nothing interrupts the pause. A member
// that was down for ten seconds could receive no entries for another ten, and the cluster could not
// tolerate a second failure meanwhile. Heartbeats, however, are never more than half an election
// timeout apart. So after a few failed sends, the next one blocks here until the member responds to a
// heartbeat.
type backoff struct {
	ended chan struct{} // closed when the node shuts down

	mu          sync.Mutex
	unreachable map[raft.ServerID]*failures
}

// failures counts the failed sends to a member since its last response.
type failures struct {
	attempts int
	answered chan struct{} // closed when the member responds or is removed
}

func newBackoff() *backoff {
	return &backoff{ended: make(chan struct{}), unreachable: map[raft.ServerID]*failures{}}
}

// wait blocks until entries may be sent to a member.
func (b *backoff) wait(id raft.ServerID) {
	answered := b.reachableSignal(id)
	if answered == nil {
		return
	}
	select {
	case <-answered:
	case <-time.After(maxBackoff):
	case <-b.ended:
	}
}

// reachableSignal returns a channel that is closed when an unreachable member responds. It returns nil
// if the member is reachable.
func (b *backoff) reachableSignal(id raft.ServerID) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if f := b.unreachable[id]; f != nil && f.attempts >= unreachableAfter {
		return f.answered
	}
	return nil
}

// failed records that entries, or a snapshot, could not be sent to a member.
func (b *backoff) failed(id raft.ServerID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unreachable[id] == nil {
		b.unreachable[id] = &failures{answered: make(chan struct{})}
	}
	b.unreachable[id].attempts++
}

// answered records that a member responded to a request of any kind.
func (b *backoff) answered(id raft.ServerID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if f := b.unreachable[id]; f != nil {
		close(f.answered)
		delete(b.unreachable, id)
	}
}

// retainMembers discards the state of servers that are no longer members. A send that is blocked on one
// of them proceeds and fails. Only then does raft notice the removal and stop sending heartbeats to the
// address, which another node may have taken over.
func (b *backoff) retainMembers(members raft.Configuration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, f := range b.unreachable {
		if !slices.ContainsFunc(members.Servers, func(s raft.Server) bool { return s.ID == id }) {
			close(f.answered)
			delete(b.unreachable, id)
		}
	}
}

// isHeartbeat reports whether a request is a heartbeat: it has no entries and no log position.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && len(args.Entries) == 0 && args.LeaderCommitIndex == 0
}
