package browsertest_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// Requests of one owner in one log entry have the same owner and time.
func TestIdenticalWaitersLeaveTheQueue(t *testing.T) {
	t.Parallel()
	request := object{"owner": "bob", "since": time.Now(), "waitingFor": "other"}
	withQueue := func(n int) object {
		lock := cannedLocks(cannedHolder("alice", time.Hour), "job")[0]
		lock["line"] = slices.Repeat([]object{request}, n)
		lock["reservations"] = lock["line"]
		lock["waiting"] = n
		lock["reserved"] = n
		return object{"semaphores": []object{lock}, "synced": true}
	}
	events := make(chan object, 1)
	p := open(t, scene{status: incident().status, intercept: watchOf(events)}.serve(t))
	events <- withQueue(8)
	p.press(row("job") + " button")
	const lengths = `['.line', '.reservations'].map((list) => document.querySelector(list).children.length).join()`
	p.until(lengths + ` === '8,8'`)
	events <- withQueue(3)
	p.until(lengths + ` === '3,3'`)
}

// The table and the history show whether a waiter reads, writes or takes permits.
func TestWaitersShowRequestedMode(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.hold(by, "schema", "alice")
	ctx, cancel := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	waiters := []struct {
		terms sema.Terms
		want  string
	}{
		{sema.Terms{Shared: true}, "read (shared)"},
		{sema.Terms{}, "write (exclusive)"},
		{sema.Terms{Permits: 4, Weight: 2}, "2 of 4 permits"},
	}
	p := open(t, c.url(0))
	p.press(row("schema") + " button")
	for i, w := range waiters {
		waiting.Go(func() {
			_, _ = by.WithTerms(w.terms).(sema.Waiter).AcquireWait(ctx, "schema", "bob", time.Hour, nil) // fails when it is canceled
		})
		p.shows(fmt.Sprintf(".line li:nth-child(%d)", i+1), w.want)
	}
	p.press("#to-history")
	for i, w := range waiters {
		p.shows(fmt.Sprintf("#records tr:nth-child(%d)", i+1), w.want)
	}
}
