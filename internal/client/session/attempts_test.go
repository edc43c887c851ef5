package session_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

func TestClientIDsDiffer(t *testing.T) {
	seen := map[sema.ClientID]bool{{}: true}
	for range 1000 {
		id := session.NewClientID()
		if seen[id] {
			t.Fatalf("duplicate client ID %x", id)
		}
		seen[id] = true
	}
}

// An attempt that stays open must not block later ones. The cluster limits how far a client may run
// ahead of its lowest open attempt, so the session switches to a new client ID.
func TestFullWindowStartsANewIdentity(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	failNext(node, fakenode.ErrLost)
	_, _ = s.Acquire(t.Context(), "stuck", "me", timeout) // stays open
	for i := range 2*sema.MaxOpenAttempts + 10 {
		name := fmt.Sprint("n", i)
		mustAcquire(t, s, name)
		if err := s.Release(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	identities := map[sema.ClientID]uint64{} // highest Seq
	for _, req := range node.Requests() {
		if req, ok := req.(wire.AcquireRequest); ok {
			if err := req.Validate(); err != nil {
				t.Fatalf("%+v: %v", req.Attempt, err)
			}
			identities[req.Attempt.Client] = max(identities[req.Attempt.Client], req.Attempt.Seq)
		}
	}
	if len(identities) != 2 || identities[id] != sema.MaxOpenAttempts {
		t.Errorf("identities with their highest seq: %v; want two, and the first one full", identities)
	}

	// The old client ID is still used for its open attempt, and for the resulting lock.
	before := len(node.Requests())
	if info := mustAcquire(t, s, "stuck"); info.Token == 0 {
		t.Error("no token")
	}
	if err := s.Release(t.Context(), "stuck"); err != nil {
		t.Error(err)
	}
	for _, req := range node.Requests()[before:] {
		var attempt sema.Attempt
		switch req := req.(type) {
		case wire.AcquireRequest:
			attempt = req.Attempt
		case wire.TouchRequest:
			attempt = req.Attempt
		case wire.ReleaseRequest:
			attempt = req.Attempt
			if attempt.LowestOpen != sema.MaxOpenAttempts+1 {
				t.Errorf("LowestOpen = %d after the last attempt was closed", attempt.LowestOpen)
			}
		}
		if attempt.Client != id {
			t.Errorf("%+v is not in the old client ID", req)
		}
	}
}

// The cluster remembers every client ID for hours, so the session reuses an idle client ID instead of
// creating another.
func TestIdleIdentitiesAreReused(t *testing.T) {
	backend := &blockingBackend{long: make(chan string), clients: map[sema.ClientID]bool{}}
	s := session.New(backend, id)
	wait := func(name string) {
		req := wire.AcquireRequest{Name: name, Owner: "me", Timeout: timeout}
		if _, err := s.Obtain(t.Context(), session.ObtainRequest{Wait: true, AcquireRequest: req}); err != nil {
			t.Error(err)
		}
	}
	for range 5 {
		var long sync.WaitGroup
		long.Go(func() { wait("long") })
		<-backend.long // the wait has started
		for range 2 * sema.MaxOpenAttempts {
			wait("short")
		}
		<-backend.long // let it finish
		long.Wait()
	}
	if len(backend.clients) != 2 {
		t.Errorf("%d clients, want 2", len(backend.clients))
	}
}

// blockingBackend grants every wait immediately, except that waits for "long" block on a channel.
type blockingBackend struct {
	session.Backend
	long    chan string
	mu      sync.Mutex
	clients map[sema.ClientID]bool
}

func (l *blockingBackend) Wait(_ context.Context, req wire.AcquireRequest, _ func(sema.Place)) (sema.Info, error) {
	l.mu.Lock()
	l.clients[req.Attempt.Client] = true
	l.mu.Unlock()
	if req.Name == "long" {
		l.long <- "begun"
		l.long <- "may end"
	}
	return sema.Info{Status: sema.Acquired, Name: req.Name, Token: req.Attempt.Seq}, nil
}

// Many goroutines use a backend that loses requests and responses. LowestOpen never passes an attempt
// without a response, and the session always tracks exactly the locks that are held.
func TestConcurrentUse(t *testing.T) {
	const workers, rounds = 8, 60
	node := new(fakenode.Node)
	var mu sync.Mutex
	open := map[sema.ClientID]map[uint64]bool{}
	count := 0
	node.Intercept(func(_ context.Context, req any, apply func() error) error {
		mu.Lock()
		defer mu.Unlock()
		count++
		acquire, ok := req.(wire.AcquireRequest)
		if !ok {
			if err := apply(); err != nil || count%5 != 0 {
				return err
			}
			return fakenode.ErrLost
		}
		a := acquire.Attempt
		if open[a.Client] == nil {
			open[a.Client] = map[uint64]bool{}
		}
		for seq := range open[a.Client] {
			if seq < a.LowestOpen {
				t.Errorf("seq %d has no response, but LowestOpen is %d", seq, a.LowestOpen)
			}
		}
		switch count % 4 {
		case 0:
			open[a.Client][a.Seq] = true
			return fakenode.ErrLost
		case 1:
			_ = apply()
			open[a.Client][a.Seq] = true
			return fakenode.ErrLost
		}
		err := apply()
		if err == nil {
			delete(open[a.Client], a.Seq)
		}
		return err
	})
	s := session.New(node, id)
	var all sync.WaitGroup
	for w := range workers {
		name := fmt.Sprint("n", w)
		all.Go(func() {
			for range rounds {
				var info sema.Info
				err := error(sema.ErrOutcomeUnknown)
				for errors.Is(err, sema.ErrOutcomeUnknown) {
					info, err = s.Acquire(t.Context(), name, "me", timeout)
				}
				if err != nil || info.Status != sema.Acquired || node.Holder(name).Token != info.Token {
					t.Errorf("acquire: %+v, %v; held: %+v", info, err, node.Holder(name))
				}
				err = sema.ErrOutcomeUnknown
				for errors.Is(err, sema.ErrOutcomeUnknown) {
					err = s.Release(t.Context(), name)
				}
				if err != nil || node.Holder(name).Token != 0 {
					t.Errorf("release: %v; held: %+v", err, node.Holder(name))
				}
			}
		})
	}
	all.Wait()
}

func BenchmarkAcquireRelease(b *testing.B) {
	s := session.New(instantBackend{}, id)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := s.Acquire(b.Context(), "a", "me", timeout); err != nil {
			b.Fatal(err)
		}
		if err := s.Release(b.Context(), "a"); err != nil {
			b.Fatal(err)
		}
	}
}

// instantBackend grants every acquire immediately.
type instantBackend struct{ session.Backend }

func (instantBackend) Acquire(_ context.Context, req wire.AcquireRequest) (sema.Info, error) {
	return sema.Info{Status: sema.Acquired, Name: req.Name, Token: req.Attempt.Seq}, nil
}

func (instantBackend) Release(context.Context, wire.ReleaseRequest) (bool, error) {
	return true, nil
}
