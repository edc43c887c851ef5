package browsertest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

func (c nodes) limit(by *client.Client, name, owner string, permits int) {
	c.Helper()
	if _, err := by.SetLimit(c.Context(), name, owner, permits); err != nil {
		c.Fatalf("limit %s: %v", name, err)
	}
}

func TestLockShowsTheLimitThatMakesARequestWait(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	workers := by.WithTerms(sema.Terms{Permits: 8}).(sema.Waiter)
	_, err := workers.AcquireWait(t.Context(), "exports", "first", time.Hour, nil)
	testutil.Must(t, err)
	p := open(t, c.url(0))
	p.press(row("exports") + " button")

	c.limit(by, "exports", "<b>alice", 1)
	granted := make(chan error, 1)
	go func() {
		_, err := workers.AcquireWait(t.Context(), "exports", "second", time.Hour, nil)
		granted <- err
	}()
	p.shows(row("exports"), "limited to 1 by <b>alice", "1, for ")
	p.shows(details("exports"), "limited to 1 by <b>alice since ", "semanode limit", "second")

	c.limit(by, "exports", "bob", 0)
	p.shows(row("exports"), "first", "paused by bob")
	p.lacks("reserved")

	_, err = by.ClearLimit(t.Context(), "exports")
	testutil.Must(t, err)
	testutil.Must(t, <-granted)
	p.shows(row("exports"), "2 of 8 permits in use")
	p.lacks("paused by")
}

// The counts include a limited name that is not in use, which has no row.
func TestOverviewCountsLimitedAndPausedNames(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.holdMany(by, 10, func(i int) string { return fmt.Sprint("shard/", i) })
	c.limit(by, "unused", "alice", 5)
	c.limit(by, "shard/3", "alice", 5)
	c.limit(by, "shard/4", "alice", 0)
	c.limit(by, "imports", "bob", 0)
	for _, address := range []string{c.url(0), startUI(t, executable(t), c.all[0].GRPCAddr(), "")} {
		p := open(t, address)
		p.shows("#cluster summary", "names: 2 limited, 2 paused")
		p.hasRows("imports shard/")
		p.hasTotals("10 0 0 0")
		p.shows(group("shard/"), "1 limited, 1 paused")
		p.press(group("shard/") + " button")
		p.shows(groupDetails("shard/"), "shard/3", "limited to 5", "shard/4", "paused")
		p.press(row("imports") + " button")
		p.shows(details("imports"), "paused by bob")
		p.lacks("reserved")
		p.until(`!document.querySelector('.details :is(button, input)')`)
	}
}
