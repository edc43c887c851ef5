package compat_test

import (
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/semav1"
)

// The calls in this file write and check state of feature level 3.

// as returns a caller with the operator's identity and another client ID. Its acquires use the given options.
func (c callers) as(name string, options *semav1.Terms) caller {
	other := c.alice
	other.name = name
	other.options = options
	return other
}

// weighted returns the options for taking some of a semaphore's four permits.
func weighted(weight uint32) *semav1.Terms {
	return &semav1.Terms{Timeout: durationpb.New(week), Permits: 4, Weight: weight}
}

func shared() *semav1.Terms {
	return &semav1.Terms{Timeout: durationpb.New(week), Shared: true}
}

// fillSharing creates a read-write lock with two readers, a counting semaphore with one free permit and a waiter that
// needs two, and a released lock whose minimum hold time has not passed.
func (c callers) fillSharing() {
	c.t.Helper()
	testutil.Until(c.t, "the leader has enabled feature level 3", func() bool {
		_, err := c.as("reader-1", shared()).acquire("doc", 1, false)
		return err == nil
	})
	c.as("reader-2", shared()).mustAcquire("doc", 1, false)

	c.as("light", weighted(1)).mustAcquire("pool", 1, false)
	c.as("heavy", weighted(2)).mustAcquire("pool", 1, false)
	c.queueForPool(false)

	cron := c.as("cron", &semav1.Terms{Timeout: durationpb.New(week), AtLeast: durationpb.New(week)})
	cron.release("daily", cron.mustAcquire("daily", 1, false))
}

// queueForPool queues the waiter for two permits. With retry, it resumes the existing queue position.
func (c callers) queueForPool(retry bool) <-chan uint64 {
	c.t.Helper()
	position, granted := c.as("queued", weighted(2)).enqueue("pool", retry)
	if position != 1 {
		c.t.Fatalf("the waiter for pool has queue position %d, want 1", position)
	}
	return granted
}

// checkSharing checks that the state created by fillSharing is still enforced.
func (c callers) checkSharing() {
	c.t.Helper()
	for _, name := range []string{"doc", "daily"} {
		info, err := c.as("writer-"+name, nil).acquire(name, 1, false)
		if err != nil || info.GetStatus() != semav1.Status_OWNED_BY_SOMEONE_ELSE {
			c.t.Errorf("exclusive acquire of %s = %v, %v; want OWNED_BY_SOMEONE_ELSE", name, info, err)
		}
	}
	c.as("reader-3", shared()).mustAcquire("doc", 1, false)

	granted := c.queueForPool(true)
	light := c.as("light", weighted(1))
	token := light.mustAcquire("pool", 1, true)
	light.release("pool", token)
	if next := c.granted(granted); next <= token {
		c.t.Errorf("the waiter for pool got token %d after %d", next, token)
	}
	info, err := c.as("extra", weighted(1)).acquire("pool", 1, false)
	if err != nil || info.GetStatus() != semav1.Status_OWNED_BY_SOMEONE_ELSE {
		c.t.Errorf("acquire of a fifth permit = %v, %v; want OWNED_BY_SOMEONE_ELSE", info, err)
	}
}
