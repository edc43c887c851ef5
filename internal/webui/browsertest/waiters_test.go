package browsertest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
)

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
