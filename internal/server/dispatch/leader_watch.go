package dispatch

import (
	"context"
	"sync"

	"github.com/semanode/sema"
)

// leaderWatches cancels forwarded waits when another node becomes the leader, because the old leader
// may be paused or partitioned and never respond. It runs one goroutine per leader.
type leaderWatches struct {
	mu  sync.Mutex
	all map[sema.Leader]*leaderWatch
}

type leaderWatch struct {
	calls map[*func()]struct{}
	end   context.CancelFunc
}

// watch calls cancel when a different leader is elected, unless stop is called first.
func (s *leaderWatches) watch(leaders Leaders, leader sema.Leader, cancel func()) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.all[leader]
	if w == nil {
		ctx, end := context.WithCancel(context.Background())
		w = &leaderWatch{calls: map[*func()]struct{}{}, end: end}
		if s.all == nil {
			s.all = map[sema.Leader]*leaderWatch{}
		}
		s.all[leader] = w
		go func() { // exits when the last call stops watching
			if _, err := leaders.AwaitLeader(ctx, leader); err == nil {
				s.changed(leader, w)
			}
		}()
	}
	w.calls[&cancel] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(w.calls, &cancel)
		if len(w.calls) == 0 {
			s.drop(leader, w)
		}
	}
}

// changed cancels the calls that wait at a former leader.
func (s *leaderWatches) changed(leader sema.Leader, w *leaderWatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for cancel := range w.calls {
		(*cancel)()
	}
	s.drop(leader, w)
}

func (s *leaderWatches) drop(leader sema.Leader, w *leaderWatch) {
	w.end()
	if s.all[leader] == w {
		delete(s.all, leader)
	}
}
