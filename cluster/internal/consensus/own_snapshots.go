package consensus

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// ownSnapshots prevents raft from taking a local snapshot while it installs one from the leader. The
// local snapshot would be older, but raft trusts whichever was written last. It would assume that the
// log ends there, and could vote for a candidate that lacks entries this node has acknowledged
// (hashicorp/raft issue 248). The zero value is ready to use.
type ownSnapshots struct {
	mu        sync.Mutex
	suspended bool
	current   *ownSnapshot // the snapshot in progress, or nil
}

// ownSnapshot is a local snapshot, from its start until raft releases it.
type ownSnapshot struct {
	raft.FSMSnapshot
	all      *ownSnapshots
	once     sync.Once
	canceled chan struct{}
	released chan struct{}
}

// ErrSuperseded is the error of a local snapshot that was canceled because the leader sent a newer one.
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

// suspend cancels the snapshot in progress, waits for it, and prevents new ones until resume is called.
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

// cancel cancels the snapshot in progress, if any, and waits until raft releases it. That can be slow
// on a slow disk.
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

func (s cancelableSink) Write(p []byte) (int, error) {
	select {
	case <-s.canceled:
		return 0, ErrSuperseded
	default:
		return s.SnapshotSink.Write(p)
	}
}
