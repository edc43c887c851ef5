package compat_test

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema/internal/wire/semav1"
)

// The calls in this file write and check state of feature levels 4 to 6.

const (
	fenceIDs = 101          // the most that one lock has in use
	crowd    = fenceIDs + 2 // readers, of which the last two must share an ID
)

// also returns the options of a multi-lock with the given further names.
func also(parts ...*semav1.Part) *semav1.Terms {
	return &semav1.Terms{Extra: &semav1.ExtraTerms{Timeout: durationpb.New(week), Also: parts}}
}

func (c callers) reader(n int) caller { return c.as(fmt.Sprint("crowd-", n), shared()) }

func (c callers) deployer() caller {
	return c.as("deployer", also(&semav1.Part{Name: "multi/pool", Permits: 4, Weight: 3}, &semav1.Part{Name: "multi/doc", Shared: true}))
}

// fillMulti creates a lock with shared fence IDs (level 4); a granted and a waiting multi-lock, a lock with a maximum
// hold time and a revoked one (level 5); and gateway locks with and without a TTL (level 6).
func (c callers) fillMulti() {
	c.t.Helper()
	for n := 1; n <= crowd; n++ {
		c.reader(n).mustAcquire("crowd", 1, false)
	}

	c.deployer().mustAcquire("multi/env", 1, false)
	c.queueMultiLock(false)
	limited := &semav1.Terms{Extra: &semav1.ExtraTerms{Timeout: durationpb.New(week), AtMost: durationpb.New(week)}}
	c.as("limited", limited).mustAcquire("limited", 1, false)
	c.alice.revoke("revoked", c.as("revoked", nil).mustAcquire("revoked", 1, false))

	c.createKeys(false)
}

// queueMultiLock queues a multi-lock that reserves multi/reserved and waits for multi/env. With retry, it resumes the
// existing queue position.
func (c callers) queueMultiLock(retry bool) <-chan uint64 {
	c.t.Helper()
	position, granted := c.as("reserver", also(&semav1.Part{Name: "multi/env"})).enqueue("multi/reserved", retry)
	if position != 1 {
		c.t.Fatalf("the multi-lock has queue position %d, want 1", position)
	}
	return granted
}

// createKeys creates two gateway locks in one swap. With retry, it repeats that swap.
func (c callers) createKeys(retry bool) []*semav1.KeyState {
	c.t.Helper()
	const grant = semav1.SwapAction_SWAP_ACTION_GRANT
	return c.as("gateway", nil).mustSwap(1, retry,
		&semav1.SwapStep{Name: "key/forever", Action: grant, Owner: "value", TtlNanos: -1},
		&semav1.SwapStep{Name: "key/year", Action: grant, Owner: "value", TtlNanos: int64(52 * week)})
}

// checkMulti checks that the state created by fillMulti is still enforced. was lists the locks that the other version
// reported.
func (c callers) checkMulti(was *semav1.ListResponse) {
	c.t.Helper()
	token := func(name string) uint64 {
		return was.GetInfos()[slices.IndexFunc(was.GetInfos(), func(info *semav1.Info) bool { return info.GetName() == name })].GetToken()
	}
	granted := c.queueMultiLock(true)

	// Both recorded readers beyond the limit, and a new one, have the newest fence ID.
	newest := fmt.Sprint(c.reader(fenceIDs).mustAcquire("crowd", 1, true))
	for n := fenceIDs + 1; n <= crowd+1; n++ {
		info, err := c.reader(n).acquire("crowd", 1, n <= crowd)
		if id, _, _ := strings.Cut(info.GetSharing().GetFence(), ","); err != nil || id != newest {
			c.t.Errorf("reader %d has fence ID %q, %v; want %s", n, id, err, newest)
		}
	}

	for _, name := range []string{"multi/env", "multi/pool", "multi/doc", "multi/reserved", "revoked", "key/forever", "key/year"} {
		info, err := c.as("x-"+name, nil).acquire(name, 1, false)
		if err != nil || info.GetStatus() != semav1.Status_OWNED_BY_SOMEONE_ELSE {
			c.t.Errorf("exclusive acquire of %s = %v, %v; want OWNED_BY_SOMEONE_ELSE", name, info, err)
		}
	}

	// Releasing one name releases the whole multi-lock, and the waiting one is granted.
	if got := c.deployer().mustAcquire("multi/env", 1, true); got != token("multi/env") {
		c.t.Errorf("the retried multi-lock returned token %d, want %d", got, token("multi/env"))
	}
	c.deployer().release("multi/pool", token("multi/env"))
	if next := c.granted(granted); next <= token("key/year") {
		c.t.Errorf("the waiting multi-lock got token %d after %d", next, token("key/year"))
	}
	c.as("writer", nil).mustAcquire("multi/doc", 1, false)

	if err := c.alice.touch("limited", token("limited")); err != nil {
		c.t.Errorf("renewal before the maximum hold time: %v", err)
	}
	if err := c.alice.touch("revoked", token("revoked")); code(c.t, err) != semav1.ErrorCode_NOT_HELD {
		c.t.Errorf("renewal of a revoked lock: got %v, want NOT_HELD", err)
	}

	// The swap is remembered, and the gateway still owns its locks.
	keys := c.createKeys(true)
	if forever, year := keys[0], keys[1]; forever.GetLeftNanos() != -1 || year.GetLeftNanos() < int64(51*week) {
		c.t.Errorf("the gateway's locks are %v, want one without a TTL and one with a year left", keys)
	}
	c.as("gateway", nil).mustSwap(2, false,
		&semav1.SwapStep{Name: "key/forever", Token: token("key/forever"), Action: semav1.SwapAction_SWAP_ACTION_END})
}

// revoke ends the renewals of a lock at once.
func (c caller) revoke(name string, token uint64) {
	c.t.Helper()
	if _, err := semav1.NewRevokerClient(c.conn).Revoke(c.context(), &semav1.RevokeRequest{Name: name, Token: token}); err != nil {
		c.t.Fatalf("%s revokes %s: %v", c.name, name, err)
	}
}

// mustSwap sends a swap that must be applied, and returns the state of its names.
func (c caller) mustSwap(seq uint64, retry bool, steps ...*semav1.SwapStep) []*semav1.KeyState {
	c.t.Helper()
	r, err := semav1.NewSwapperClient(c.conn).Swap(c.context(), &semav1.SwapRequest{Steps: steps, Attempt: c.attempt(seq, retry)})
	if err != nil || !r.GetApplied() {
		c.t.Fatalf("%s swaps %v: %v, %v", c.name, steps, r, err)
	}
	return r.GetKeys()
}
