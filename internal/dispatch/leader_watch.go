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
	of := s.all[leader]
	if of == nil {
		ctx, end := context.WithCancel(context.Background())
		of = &leaderWatch{calls: map[*func()]struct{}{}, end: end}
		if s.all == nil {
			s.all = map[sema.Leader]*leaderWatch{}
		}
		s.all[leader] = of
		go func() { // exits when the last call stops watching
			if _, err := leaders.AwaitLeader(ctx, leader); err == nil {
				s.changed(leader, of)
			}
		}()
	}
	of.calls[&cancel] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if delete(of.calls, &cancel); len(of.calls) == 0 {
			s.drop(leader, of)
		}
	}
}

// changed cancels the calls that wait at a former leader.
func (s *leaderWatches) changed(leader sema.Leader, of *leaderWatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for cancel := range of.calls {
		(*cancel)()
	}
	s.drop(leader, of)
}

func (s *leaderWatches) drop(leader sema.Leader, of *leaderWatch) {
	of.end()
	if s.all[leader] == of {
		delete(s.all, leader)
	}
}
