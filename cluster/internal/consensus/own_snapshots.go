package consensus

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// ownSnapshots stops raft from taking a snapshot of the node's own state while it installs one from the leader. The
// own one would be older. But raft goes by the snapshot that was written last: it would take the node's log to end
// there, and could vote for a candidate that lacks entries which this node has acknowledged (hashicorp/raft issue
// 248). The zero value is ready for use.
type ownSnapshots struct {
	mu        sync.Mutex
	suspended bool
	current   *ownSnapshot // the snapshot that is being taken; nil: none
}

// ownSnapshot is a snapshot of the node's own state, from when raft begins to take it until raft releases it.
type ownSnapshot struct {
	raft.FSMSnapshot
	all      *ownSnapshots
	once     sync.Once
	canceled chan struct{}
	released chan struct{}
}

// ErrSuperseded is the error of an own snapshot that was given up because the leader has sent a newer one.
var ErrSuperseded = errors.New("superseded by a newer snapshot from the leader")

// begin is called for each snapshot that raft begins to take.
func (o *ownSnapshots) begin(s raft.FSMSnapshot) (raft.FSMSnapshot, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.suspended {
		s.Release()
		return nil, raft.ErrNothingNewToSnapshot
	}
	o.current = &ownSnapshot{FSMSnapshot: s, all: o, canceled: make(chan struct{}), released: make(chan struct{})}
	return o.current, nil
}

// suspend keeps raft from taking snapshots until resume is called, and returns when none is being taken any more.
// Only one goroutine may call it.
func (o *ownSnapshots) suspend(stop <-chan struct{}) (resume func()) {
	o.mu.Lock()
	o.suspended = true
	o.mu.Unlock()
	o.cancel(stop)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.suspended = false
	}
}

// cancel gives up the snapshot that is being taken, if there is one, and waits until raft has released it. That may
// take as long as the disk does.
func (o *ownSnapshots) cancel(stop <-chan struct{}) {
	o.mu.Lock()
	current := o.current
	o.mu.Unlock()
	if current == nil {
		return
	}
	current.once.Do(func() { close(current.canceled) })
	select {
	case <-current.released:
	case <-stop:
	}
}

func (o *ownSnapshots) areSuspended() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.suspended
}

// Persist implements [raft.FSMSnapshot].
func (s *ownSnapshot) Persist(to raft.SnapshotSink) error {
	return s.FSMSnapshot.Persist(cancelableSink{to, s.canceled})
}

// Release implements [raft.FSMSnapshot]. Raft calls it last.
func (s *ownSnapshot) Release() {
	s.FSMSnapshot.Release()
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if s.all.current == s {
		s.all.current = nil
		close(s.released)
	}
}

type cancelableSink struct {
	raft.SnapshotSink
	canceled <-chan struct{}
}

// Write implements [io.Writer].
func (s cancelableSink) Write(p []byte) (int, error) {
	select {
	case <-s.canceled:
		return 0, ErrSuperseded
	default:
		return s.SnapshotSink.Write(p)
	}
}
