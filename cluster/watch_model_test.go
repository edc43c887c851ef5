package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// A watchedMachine is a state machine with watchers but without a node. Use it in a synctest bubble.
type watchedMachine struct {
	t *testing.T
	*fsm.Machine
	index    uint64
	seq      uint64
	watch    func(context.Context, wire.WatchRequest, func(wire.EncodedChange) error) error
	watchers []*stateWatcher
	running  sync.WaitGroup
}

// A stateWatcher rebuilds the machine's state from the changes that it receives.
type stateWatcher struct {
	ctx context.Context // done when the watcher leaves
	req wire.WatchRequest

	mu       sync.Mutex
	held     map[string]uint64 // the latest token of each lock
	synced   bool
	restarts int
	err      error // the result of the watch
}

func watchMachine(t *testing.T) *watchedMachine {
	m := &watchedMachine{t: t, Machine: fsm.New()}
	watch, stop := cluster.WatchMachine(m.Machine)
	m.watch = watch
	t.Cleanup(func() {
		stop()
		m.running.Wait()
		for _, w := range m.watchers {
			if !errors.Is(w.err, sema.ErrClosed) && !errors.Is(w.err, context.Canceled) {
				t.Errorf("a watch ended with %v", w.err)
			}
		}
	})
	return m
}

// join starts a watcher that runs until ctx is done or the test ends. It takes delay to process each
// message.
func (m *watchedMachine) join(ctx context.Context, req wire.WatchRequest, delay time.Duration) *stateWatcher {
	w := &stateWatcher{ctx: ctx, req: req, held: map[string]uint64{}}
	m.watchers = append(m.watchers, w)
	m.running.Go(func() {
		w.err = m.watch(ctx, req, func(c wire.EncodedChange) error {
			w.receive(m.t, c)
			time.Sleep(delay)
			return nil
		})
	})
	return w
}

func (w *stateWatcher) receive(t *testing.T, encoded wire.EncodedChange) {
	var message semav1.WatchResponse
	if err := proto.Unmarshal(encoded, &message); err != nil {
		t.Error(err)
	}
	c := wire.ChangeFromWire(&message)
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.Restart {
		w.held = map[string]uint64{}
		w.synced = false
		w.restarts++
	}
	for _, s := range c.Semaphores {
		if !w.watches(s.Name) {
			t.Errorf("got a change of %q, which is outside %+v", s.Name, w.req)
		}
		if s.Holding == 0 {
			delete(w.held, s.Name)
			continue
		}
		if now, before := s.Holders[0].Token, w.held[s.Name]; now < before {
			t.Errorf("got token %d of %q after token %d", now, s.Name, before)
		}
		w.held[s.Name] = s.Holders[0].Token
	}
	w.synced = w.synced || c.Synced
}

func (w *stateWatcher) watches(name string) bool {
	within := len(w.req.Within) == 0
	for _, prefix := range w.req.Within {
		within = within || strings.HasPrefix(name, prefix)
	}
	return within && strings.HasPrefix(name, w.req.Prefix)
}

// apply applies commands as one entry.
func (m *watchedMachine) apply(commands ...fsm.Command) {
	m.index++
	clock := fsm.Time(time.Now().UnixNano())
	batch := fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: clock, Wall: int64(clock)}, Commands: commands}
	if err, failed := m.ApplyOwn(&raft.Log{Index: m.index, Term: 1}, batch, nil).(error); failed {
		m.t.Fatal(err)
	}
}

func (m *watchedMachine) acquire(name string) {
	m.seq++
	m.apply(fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "o", Timeout: time.Hour, Wait: true, Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: m.seq, LowestOpen: m.seq}})
}

// end releases a lock if it is held.
func (m *watchedMachine) end(name string, how fsm.Kind) {
	if v := m.Look(name); v.Held {
		m.apply(fsm.Command{Kind: how, Name: name, Token: v.Token})
	}
}

// snapshot returns the state in the form that Restore reads.
func (m *watchedMachine) snapshot() io.ReadCloser {
	captured, err := m.Snapshot()
	if err != nil {
		m.t.Fatal(err)
	}
	defer captured.Release()
	var s snapshotSink
	if err := captured.Persist(&s); err != nil {
		m.t.Fatal(err)
	}
	return io.NopCloser(&s)
}

type snapshotSink struct{ bytes.Buffer }

func (*snapshotSink) ID() string    { return "" }
func (*snapshotSink) Close() error  { return nil }
func (*snapshotSink) Cancel() error { return nil }

// check fails the test unless every active watcher has the machine's current state.
func (m *watchedMachine) check() {
	m.t.Helper()
	for i, w := range m.watchers {
		if w.ctx.Err() != nil {
			continue
		}
		want := map[string]uint64{}
		for _, info := range m.List("", "", 1_000_000, 0).Infos {
			if w.watches(info.Name) {
				want[info.Name] = info.Token
			}
		}
		w.mu.Lock()
		if !w.synced || !reflect.DeepEqual(w.held, want) {
			m.t.Errorf("watcher %d (%+v), synced=%v: got %v, want %v", i, w.req, w.synced, w.held, want)
		}
		w.mu.Unlock()
	}
}

// Watchers reach the current state regardless of how it changes, when they join and how slowly they
// read.
func TestWatchersConvergeToState(t *testing.T) {
	testutil.Slow(t)
	for range testutil.Scale(2, 3) {
		seed := rand.Uint64()
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			m := watchMachine(t)
			names := make([]string, 300) // three pages
			for i := range names {
				names[i] = fmt.Sprintf("%c/%03d", 'a'+i%3, i)
			}
			for range 10 {
				changeAtRandom(m, names, random)
				time.Sleep(time.Minute)
				if m.check(); t.Failed() {
					t.Fatalf("seed %d", seed)
				}
			}
		})
	}
}

// changeAtRandom acquires and releases locks, restores snapshots and adds watchers.
func changeAtRandom(m *watchedMachine, names []string, random *rand.Rand) {
	var older io.ReadCloser // a snapshot to install later
	for range 200 {
		name := names[random.IntN(len(names))]
		switch random.IntN(12) {
		case 0, 1, 2, 3, 4:
			m.acquire(name)
		case 5, 6, 7:
			m.end(name, fsm.Release)
		case 8:
			m.end(name, fsm.ForceRelease)
		default:
			time.Sleep(time.Duration(random.Int64N(int64(3 * time.Millisecond))))
		}
		switch random.IntN(400) {
		case 0:
			older = m.snapshot()
		case 1:
			if older != nil {
				if err := m.Restore(older); err != nil {
					m.t.Fatal(err)
				}
				older = nil
			}
		case 2, 3, 4, 5:
			req := []wire.WatchRequest{{}, {Prefix: "b/"}, {Within: []string{"a/", "c/2"}}, {Prefix: "c/1", Within: []string{"b/", "c/"}}}[random.IntN(4)]
			m.join(m.t.Context(), req, time.Duration(random.Int64N(int64(30*time.Millisecond))))
		}
	}
}

// A watcher that joins while the last one leaves misses no change.
func TestWatcherJoiningAsLastLeavesMissesNothing(t *testing.T) {
	testutil.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		m := watchMachine(t)
		leave := func() {}
		for i := range 500 {
			ctx, cancel := context.WithCancel(t.Context())
			go leave()
			leave = cancel
			m.join(ctx, wire.WatchRequest{}, 0)
			m.acquire(fmt.Sprint(i % 100))
			time.Sleep(time.Duration(i%3) * 10 * time.Millisecond)
			m.end(fmt.Sprint(i%100), fsm.Release)
			if i%10 == 0 {
				time.Sleep(time.Second)
				m.check()
			}
		}
		leave()
	})
}

// A watcher that falls too far behind is restarted from the current state, and does not delay other
// watchers.
func TestSlowWatcherRestarts(t *testing.T) {
	testutil.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		m := watchMachine(t)
		slow := m.join(t.Context(), wire.WatchRequest{}, time.Minute)
		fast := m.join(t.Context(), wire.WatchRequest{}, 0)
		for i := range 2000 {
			m.acquire(fmt.Sprint(i))
			time.Sleep(25 * time.Millisecond)
		}
		if fast.mu.Lock(); len(fast.held) != 2000 {
			t.Errorf("the fast watcher has %d locks, want 2000", len(fast.held))
		}
		fast.mu.Unlock()
		time.Sleep(time.Hour)
		m.check()
		if slow.restarts != 1 || fast.restarts != 0 {
			t.Errorf("got %d restarts of the slow watcher and %d of the fast one, want 1 and 0", slow.restarts, fast.restarts)
		}
	})
}

func TestWatchersRestartAfterSnapshotInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := watchMachine(t)
		m.acquire("a")
		state := m.snapshot()
		m.acquire("b")
		w := m.join(t.Context(), wire.WatchRequest{}, 0)
		synctest.Wait()
		if err := m.Restore(state); err != nil {
			t.Fatal(err)
		}
		late := m.join(t.Context(), wire.WatchRequest{}, 0) // before any watcher is notified
		time.Sleep(time.Second)
		m.check()
		if w.restarts != 1 || late.restarts > 1 {
			t.Errorf("got %d and %d restarts, want 1 and at most 1", w.restarts, late.restarts)
		}
	})
}

// The number of watchers is limited, and a watcher that leaves frees its slot.
func TestWatcherLimitIsEnforced(t *testing.T) {
	testutil.SkipRace(t)
	testutil.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		m := watchMachine(t)
		ctx, cancel := context.WithCancel(t.Context())
		m.join(ctx, wire.WatchRequest{}, 0)
		for range cluster.MaxWatches - 1 {
			m.join(t.Context(), wire.WatchRequest{}, 0)
		}
		synctest.Wait()
		if err := m.watch(t.Context(), wire.WatchRequest{}, nil); !errors.Is(err, sema.ErrFull) {
			t.Errorf("watcher over the limit: got %v, want ErrFull", err)
		}
		cancel()
		synctest.Wait()
		m.join(t.Context(), wire.WatchRequest{}, 0)
		m.acquire("a")
		time.Sleep(time.Minute)
		m.check()
	})
}
