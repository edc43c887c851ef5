package fsm_test

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// watcher tracks a machine's state using only the changes that a Watch reports.
type watcher struct {
	m       *fsm.Machine
	w       *fsm.Watch
	tracked map[string]sema.Semaphore
}

func watch(m *fsm.Machine) *watcher {
	w := &watcher{m: m, w: m.Watch()}
	w.readAll()
	return w
}

// readAll replaces the tracked state with a full read.
func (w *watcher) readAll() { w.tracked = everything(w.m) }

// everything returns all holders and waiters, without the fields that renewals and the clock change.
func everything(m *fsm.Machine) map[string]sema.Semaphore {
	all := map[string]sema.Semaphore{}
	for last, more := "", true; more; {
		var page []sema.Semaphore
		page, more = m.SemaphoresWithPrefix("", last)
		for _, s := range page {
			all[s.Name] = untouched(s)
			last = s.Name
		}
	}
	return all
}

func untouched(s sema.Semaphore) sema.Semaphore {
	for i := range s.Holders {
		s.Holders[i].ExpiresAt = time.Time{}
		s.Holders[i].UpdatedAt = time.Time{}
		s.Holders[i].Expired = false
		cutoff := s.Holders[i].Cutoff()
		cutoff.In = 0
		s.Holders[i].SetCutoff(cutoff)
	}
	return s
}

// read applies the pending changes and returns the holds that ended.
func (w *watcher) read() []sema.EndedHold {
	changes := w.w.Take()
	if changes.Lost {
		w.readAll()
		return nil
	}
	w.readNames(changes.Held, true)
	w.readNames(changes.Free, false)
	return changes.Ended
}

// readNames updates the tracked state of names. wereHeld is true if they were held before the change.
func (w *watcher) readNames(names []string, wereHeld bool) {
	for len(names) > 0 {
		read := w.m.Semaphores(names)
		for _, s := range read {
			if !s.Free() {
				w.tracked[s.Name] = untouched(s)
			} else if wereHeld {
				delete(w.tracked, s.Name)
			}
		}
		names = names[len(read):]
	}
}

// differs describes how the tracked state differs from the machine's, or returns "".
func (w *watcher) differs() string {
	if has := everything(w.m); !reflect.DeepEqual(w.tracked, has) {
		return fmt.Sprintf("\ngot %+v\nwant  %+v", w.tracked, has)
	}
	return ""
}

// A watcher that rereads the changed names has the complete state after any entries, and also after a
// restore.
func TestWatchMissesNothing(t *testing.T) {
	testutil.SkipRace(t)
	rapid.Check(t, func(t *rapid.T) {
		r := &replicas{
			machines: [3]*fsm.Machine{fsm.NewWithIdle(2), fsm.New(), fsm.New()},
			model:    newModel(), term: 1, wall: startTime, granted: map[uint64]bool{}, queues: queues{},
		}
		watchers := []*watcher{watch(r.machines[0]), watch(r.machines[1])}
		t.Repeat(map[string]func(*rapid.T){
			"entry":        r.entry,
			"grow queue":   r.growQueue,
			"shrink queue": r.shrinkQueue,
			"share":        r.share,
			"restore": func(t *rapid.T) { // from the other machine, which has the same state
				if err := r.machines[1].Restore(io.NopCloser(bytes.NewReader(r.snapshot(t, 0)))); err != nil {
					t.Fatal(err)
				}
			},
			"": func(t *rapid.T) {
				for i, w := range watchers {
					if rapid.Bool().Draw(t, "read") {
						w.read()
						if differs := w.differs(); differs != "" {
							t.Fatalf("machine %d: %s", i, differs)
						}
					}
				}
			},
		})
	})
}

// Renewals, reads and rejected acquires are not changes.
func TestWatchIgnoresRenewalsAndReads(t *testing.T) {
	m := fsm.New()
	token := apply(t, m, entryOf(t, at(0), acquire("a", 1, 1)))[0].Info.Token
	w := m.Watch()
	apply(t, m, entryOf(t, at(time.Second), fsm.Command{Kind: fsm.Touch, Name: "a", Token: token}, fsm.Command{Kind: fsm.Query, Name: "a"},
		acquire("a", 2, 1), fsm.Command{Kind: fsm.Release, Name: "free"}, fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: token + 1}))
	select {
	case <-w.Changed():
		t.Errorf("changed: %+v", w.Take())
	default:
	}
	if got := w.Take(); !reflect.DeepEqual(got, fsm.Changes{LastToken: token}) {
		t.Errorf("changed: %+v", got)
	}
	apply(t, m, entryOf(t, at(time.Second), acquire("b", 2, 2), fsm.Command{Kind: fsm.Release, Name: "a", Token: token}))
	<-w.Changed()
	if got := w.Take(); !reflect.DeepEqual(got, fsm.Changes{Held: []string{"a"}, Free: []string{"b"}, LastToken: token + 1}) {
		t.Errorf("changed: %+v", got)
	}
	w.Close()
	apply(t, m, entryOf(t, at(time.Second), acquire("a", 2, 3)))
	if got := w.Take(); len(got.Free) > 0 {
		t.Errorf("after Close: %+v", got)
	}
}

// A watch reports expired and force-released holds with their last state. It does not report holds that
// their holders released.
func TestWatchReportsEndedHolds(t *testing.T) {
	m := fsm.New()
	shared := &sema.Terms{Shared: true}
	reader := func(name string, seq uint64) fsm.Command {
		c := acquire(name, 1, seq)
		c.Terms = shared
		return c
	}
	minHold := acquire("min-hold", 1, 7)
	minHold.Terms = &sema.Terms{AtLeast: 5 * time.Second}
	held := apply(t, m, entryOf(t, at(0), acquire("released", 1, 1), acquire("forced", 1, 2), acquire("expired", 1, 3), acquire("taken", 1, 4),
		reader("shared", 5), reader("shared", 6), minHold))
	over := fsm.Time(10 * time.Second)
	w := m.Watch()
	apply(t, m, entryOf(t, at(time.Second), fsm.Command{Kind: fsm.Release, Name: "released", Token: held[0].Info.Token},
		fsm.Command{Kind: fsm.Release, Name: "min-hold", Token: held[6].Info.Token},
		fsm.Command{Kind: fsm.ForceRelease, Name: "forced", Token: held[1].Info.Token}, waiting("shared", 2, 1)))
	taking := acquire("taken", 2, 2)
	taking.Token = held[3].Info.Token
	taking.Deadline = over
	apply(t, m, entryOf(t, at(10*time.Second), fsm.Command{Kind: fsm.Query, Name: "min-hold"},
		fsm.Command{Kind: fsm.Expire, Name: "expired", Token: held[2].Info.Token, Deadline: over}, taking,
		fsm.Command{Kind: fsm.Expire, Name: "shared", Token: held[4].Info.Token, Deadline: over, Wait: true}))
	var got []string
	for _, e := range w.Take().Ended {
		got = append(got, fmt.Sprintf("%s %d %v at %v, of %d", e.Name, e.Token, e.Forced, e.At.Sub(startTime), e.Sharing().Holders))
		if e.Owner != "owner" || e.Timeout != 10*time.Second || !e.CreatedAt.Equal(startTime) {
			t.Errorf("%+v", e)
		}
	}
	want := []string{"forced 2 true at 1s, of 0", "expired 3 false at 10s, of 0", "taken 4 false at 10s, of 0",
		"shared 5 false at 10s, of 2", "shared 6 false at 10s, of 1"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("ended\n%q, want\n%q", got, want)
	}
}

// A watch also reports grants that were deferred to a later entry.
func TestWatchReportsDeferredGrants(t *testing.T) {
	m := fsm.NewWithEffects(1)
	token := apply(t, m, entryOf(t, at(0), acquire("a", 1, 1)))[0].Info.Token
	queue := make([]fsm.Command, 9)
	for i := range queue {
		queue[i] = waiting("a", 2, uint64(i+1))
		queue[i].Terms = &sema.Terms{Shared: true}
	}
	apply(t, m, entryOf(t, at(0), queue...))
	w := watch(m)
	apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Release, Name: "a", Token: token}))
	for m.Unserved() {
		w.read()
		apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Query, Name: "other"}))
	}
	w.read()
	if differs := w.differs(); differs != "" || w.tracked["a"].Holding != len(queue) {
		t.Errorf("got %d holds, want %d; %s", w.tracked["a"].Holding, len(queue), differs)
	}
}

// A watch that is not read stops buffering changes at its limit.
func TestWatchIsBounded(t *testing.T) {
	expensive(t)
	m := fsm.New()
	w := m.Watch()
	padding := strings.Repeat("x", 500)
	const entries = 8<<20/(128+500)/fsm.MaxCommands + 1 // just over the buffer's 8 MiB
	for i := range entries {
		all := make([]fsm.Command, fsm.MaxCommands)
		for j := range all {
			all[j] = acquire(fmt.Sprint(i, padding, j), 0, 0)
		}
		apply(t, m, entryOf(t, at(0), all...))
	}
	if got := w.Take(); !got.Lost || len(got.Free) > 0 {
		t.Errorf("%d names, lost: %v", len(got.Free), got.Lost)
	}
	apply(t, m, entryOf(t, at(0), acquire("a", 0, 0)))
	if got := w.Take(); got.Lost || len(got.Free) != 1 {
		t.Errorf("after the overflow: got %+v, want one free name", got)
	}
}

// A hold that was released early has not expired, even if an Expire command removes it.
func TestWatchDoesNotReportFinishedHoldAsExpired(t *testing.T) {
	m := fsm.NewWithEffects(0) // so that the hold is not removed before the command runs
	apply(t, m, entryOf(t, at(0),
		withTerms(sema.Terms{AtLeast: time.Hour}, "a", 1, false), fsm.Command{Kind: fsm.Release, Name: "a", Token: 1}))
	w := m.Watch()
	r := apply(t, m, entryOf(t, at(time.Hour), fsm.Command{Kind: fsm.Expire, Name: "a", Token: 1, Deadline: fsm.Time(time.Hour)}))[0]
	if ended := w.Take().Ended; r.Ended != 1 || len(ended) > 0 {
		t.Errorf("the command ended token %d and the watch reports %+v, want token 1 and no report", r.Ended, ended)
	}
}
