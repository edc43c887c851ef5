package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// A history records the requests of clients and their results.
type history struct {
	mu    sync.Mutex
	clock atomic.Int64 // orders events; timestamps could be equal in virtual time
	ops   []*op
}

// An op is an acquire or a release.
type op struct {
	release         bool
	name            string
	token           uint64 // 0 for an acquire without a response
	begin, end      int64
	known, rejected bool // whether a response arrived, and whether it was a rejection
}

func (h *history) now() int64 { return h.clock.Add(1) }

func (h *history) begin(name string, release bool, token uint64) *op {
	h.mu.Lock()
	defer h.mu.Unlock()
	o := &op{name: name, release: release, token: token, begin: h.now()}
	h.ops = append(h.ops, o)
	return o
}

func (h *history) end(o *op, token uint64, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o.end = h.now(); err == nil {
		o.known = true
		o.token = token
	}
}

// acquireAndRelease acquires and releases locks until ctx is done, and keeps some of them. Every second
// lock is contended, so that the history includes handoffs to waiters.
func (h *history) acquireAndRelease(ctx context.Context, svc sema.Waiter, worker int) {
	for i := 0; ctx.Err() == nil; i++ {
		name := fmt.Sprintf("own/%d/%d", worker, i)
		shared := i%2 == 0
		if shared {
			name = fmt.Sprintf("shared/%d", i%8)
		}
		acquired := h.begin(name, false, 0)
		var info sema.Info
		var err error
		if shared {
			info, err = svc.AcquireWait(ctx, name, "worker", time.Hour, nil)
		} else {
			info, err = svc.Acquire(ctx, name, "worker", time.Hour)
		}
		if err == nil && info.Status != sema.Acquired {
			acquired.rejected = true
		}
		h.end(acquired, info.Token, err)
		staysHeld := !shared && i%3 == 1
		if err != nil || acquired.rejected || staysHeld {
			continue
		}
		released := h.begin(name, true, info.Token)
		h.end(released, info.Token, svc.Release(ctx, name))
	}
}

// violations checks that the state in a backup existed at some point of the history: if it includes an
// operation, it must include all operations that ended before that one began.
//
// Tokens increase, so the state includes exactly the acquires up to its last token. It includes a
// release if it includes the acquire and no longer has the lock.
func (h *history) violations(m *fsm.Machine, backupStart, backupEnd int64) (found []string, acquires, releases int) {
	report := func(format string, args ...any) { found = append(found, fmt.Sprintf(format, args...)) }
	last := m.Facts().LastToken
	includes := func(o *op) bool {
		if o.token > last {
			return false
		}
		view := m.Look(o.name)
		return !o.release || !view.Held || view.Token != o.token
	}
	granted := map[uint64]string{}
	released := map[uint64]bool{}
	latest := int64(-1) // the start of the latest operation that the state includes
	for _, o := range h.ops {
		if o.rejected || !o.known {
			released[o.token] = released[o.token] || o.release
			continue
		}
		if o.release {
			released[o.token] = true
		} else {
			granted[o.token] = o.name
		}
		if includes(o) {
			latest = max(latest, o.begin)
			if o.begin > backupEnd {
				report("includes %+v, which began after the backup", *o)
			}
			if o.release {
				releases++
			} else {
				acquires++
			}
		}
	}
	for _, o := range h.ops {
		if o.rejected || !o.known || includes(o) {
			continue
		}
		if o.end < latest {
			report("lacks %+v but includes a later operation", *o)
		}
		if o.end < backupStart {
			report("lacks %+v, which was acknowledged before the backup", *o)
		}
	}
	for token, name := range granted {
		if view := m.Look(name); token <= last && !released[token] && view.Token != token {
			report("%s with token %d was never released, but the backup has %+v", name, token, view)
		}
	}
	return found, acquires, releases
}

// awaitCalls waits until clients have made n calls.
func (h *history) awaitCalls(t testing.TB, n int) {
	t.Helper()
	testutil.Eventually(t, fmt.Sprintf("clients have made %d calls", n), func() error {
		if got := h.count(); got < n {
			return fmt.Errorf("%d calls", got)
		}
		return nil
	})
}

func (h *history) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.ops)
}

// fill acquires n locks and keeps them. Their owner names are long, so that a backup takes many chunks.
func (h *history) fill(t testing.TB, c *client.Client, n int) {
	t.Helper()
	var all sync.WaitGroup
	const each = 16
	for i := range each {
		all.Go(func() {
			for j := i; j < n; j += each {
				o := h.begin(fmt.Sprintf("fill/%d", j), false, 0)
				info, err := c.Acquire(t.Context(), o.name, strings.Repeat("o", sema.MaxOwnerBytes), time.Hour)
				h.end(o, info.Token, err)
				if err != nil {
					t.Errorf("fill: %v", err)
					return
				}
			}
		})
	}
	all.Wait()
}
