package browsertest_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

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

// hasLimits waits until the table of limits displays n rows.
func (p tab) hasLimits(n int) {
	p.Helper()
	p.until(fmt.Sprintf(`[...document.querySelectorAll('#limits tr')].filter((row) => row.checkVisibility()).length === %d`, n))
}

// cannedLimit returns a limit that was set at a fixed time.
func cannedLimit(name, owner string, permits int) object {
	return object{"name": name, "owner": owner, "permits": permits, "since": "2026-01-31T02:14:00Z"}
}

// waitForAll requests a multi-lock, which waits until the test ends.
func (c nodes) waitForAll(owner, name string, others ...string) {
	ctx, cancel := context.WithCancel(c.Context())
	var parts []sema.Part
	for _, other := range others {
		parts = append(parts, sema.Part{Name: other})
	}
	by := c.client(0).WithTerms(sema.Terms{Also: sema.NewParts(parts...)}).(sema.Waiter)
	var waiting sync.WaitGroup
	waiting.Go(func() {
		_, _ = by.AcquireWait(ctx, name, owner, time.Hour, nil) // fails when it is canceled
	})
	c.Cleanup(func() {
		cancel()
		waiting.Wait()
	})
}

func TestCountLeadsToAllOfAThousandLimits(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	var setting sync.WaitGroup
	for names := range slices.Chunk(numbered("tenant/%03d", sema.MaxLimits-1), 50) {
		setting.Go(func() {
			for _, name := range names {
				if _, err := by.SetLimit(t.Context(), name, "alice", 5); err != nil {
					t.Errorf("limit %s: %v", name, err)
				}
			}
		})
	}
	setting.Wait()
	c.limit(by, "zebra<b>", "<b>Bob", 0)

	p := open(t, c.url(0)+"?prefix=other", chromedp.EmulateViewport(390, 844))
	p.shows("#health-text a", "999 limited, 1 paused")
	p.press("#health-text a")
	p.shows("#limits-count", "1,000 limits.")
	p.hasLimits(sema.MaxLimits)
	p.shows("#limits tr:first-child", "zebra<b>", "paused", "<b>Bob")
	p.shows("#limits tr:last-child", "tenant/998", "limited to 5", "alice")
	p.until(`document.documentElement.scrollWidth <= 390 && !document.querySelector('main b')`)

	p.fill("#search", "tenant/9")
	p.hasLimits(99)
	p.reload()
	p.hasLimits(99)
	p.press("#to-locks")
	p.hasLimits(10)
	p.press("#all-limits")
	p.hasLimits(99)
}

func TestSearchFindsLimitOfIdleName(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.limit(c.client(0), "exports", "Alice", 5)
	c.limit(c.client(0), "imports", "bob", 5)
	for _, query := range []string{"?search=EXP", "?search=alice", "?search=+alice+", "?prefix=ex", "?view=limits&search=alice"} {
		t.Run(query, func(t *testing.T) {
			p := open(t, c.url(0)+query)
			p.hasLimits(1)
			p.shows("#limits", "exports", "limited to 5", "Alice")
		})
	}
}

func TestLimitsFollowChanges(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	p := open(t, c.url(0)+"?view=limits")
	p.shows("#limits-count", "No limits.")
	c.limit(c.client(0), "exports", "alice", 5)
	p.shows("#limits", "exports", "limited to 5", "alice")
	c.limit(c.client(0), "exports", "bob", 0)
	p.shows("#limits", "exports", "paused", "bob")
}

func TestFailedPollDoesNotLookLikeNoLimits(t *testing.T) {
	t.Parallel()
	var denied atomic.Bool
	denied.Store(true)
	s := scene{status: incident().status, limits: []object{cannedLimit("exports", "alice", 5)}}
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		isDenied := r.URL.Path == "/v1/limits" && denied.Load()
		if isDenied {
			deny(w)
		}
		return isDenied
	}
	p := open(t, s.serve(t)+"?search=exports", useVirtualTime)
	p.shows("#limits-section:not([hidden])", "The limits are unknown.")
	p.shows("#notices", "permission denied")
	denied.Store(false)
	p.hasLimits(1)
	denied.Store(true)
	p.shows("#limits-count", "Last known state: 1 limit")
}

func TestFreeNameShowsItsLimit(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.limit(by, "exports", "alice", 5)
	p := open(t, c.url(0))
	p.shows("#connection", "Live")
	for range 2 { // a free name keeps its row only if it is taken repeatedly
		token := c.hold(by, "exports", "worker")
		p.shows(row("exports"), "worker")
		c.release(by, "exports", token)
		p.shows("#count", "No locks are held.")
	}
	p.shows(row("exports"), "free", "limited to 5 by alice")
}

func TestGroupLeadsToItsPausedName(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.holdMany(by, 150, func(i int) string { return fmt.Sprintf("shard/%03d", i) })
	c.limit(by, "shard/140", "<b>alice", 0)
	c.limit(by, "elsewhere", "bob", 0)
	p := open(t, c.url(0))
	p.press(group("shard/") + " button")
	p.shows(groupDetails("shard/"), "shard/140", "paused by <b>alice")

	// Other limits do not displace the pause, and those of idle names count too.
	for _, name := range numbered("shard/0-idle-%d", 12) {
		c.limit(by, name, "carol", 3)
	}
	p.shows(group("shard/")+" .limit", "12 limited, 1 paused")
	p.shows(groupDetails("shard/"), "shard/140", "shard/0-idle-0", "limited to 3 by carol")

	p.press(group("shard/") + " .limit")
	p.hasLimits(13)
	p.shows("#limits tr", "shard/140", "paused", "<b>alice")
	p.press("#limits a")
	p.shows(details("shard/140"), "paused by <b>alice", "worker")
}

func TestDialogMentionsLimits(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.hold(by, "job", "worker")
	c.limit(by, "job", "<b>alice", 0)
	p := open(t, c.url(0)+"?open=job")
	p.press(details("job") + " .primary")
	p.shows("#release", "Revoke this lock?", "job is paused by <b>alice")
	p.press("#release-cancel")
	p.press(details("job") + " .danger")
	p.shows("#release", "job is paused by <b>alice", "This is unsafe.", "as soon as the pause ends")
	p.lacks("immediately")

	c.limit(by, "job", "bob", 2)
	p.shows("#release", "job is limited to 2 by bob", "If the limit allows it")
	_, err := by.ClearLimit(t.Context(), "job")
	testutil.Must(t, err)
	p.shows("#release", "Another client can acquire the lock immediately")
	p.hides("#release-limits")
}

func TestDialogMentionsPauseOfAnotherNameOfMultiLock(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	_, err := by.WithTerms(sema.Terms{Also: sema.NewParts(sema.Part{Name: "schema"})}).Acquire(t.Context(), "env", "worker", time.Hour)
	testutil.Must(t, err)
	c.limit(by, "schema", "alice", 0)
	p := open(t, c.url(0)+"?open=env")
	p.press(details("env") + " .danger")
	p.shows("#release", "schema is paused by alice", "can immediately acquire the names that are not paused")
}

func TestMultiLockNamesThePauseThatItWaitsFor(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.limit(c.client(0), "schema", "alice", 0)
	c.waitForAll("migration", "env", "schema")
	p := open(t, c.url(0)+"?search=migration")
	p.press(row("schema") + " button")
	p.shows(details("schema")+" .line", "migration", "multi-lock of 2 names", "waiting for schema (paused by alice)")
	p.press(details("schema") + " .line a")
	p.shows("#limits", "schema", "paused", "alice")

	p.press("#to-history")
	p.shows("#records", "migration", "still waiting", "paused by alice")
	p.press("#records .limit a")
	p.hasLimits(1)
}

// hasQueues waits until the table of limits has exactly these names and numbers of waiters, such as "a:0 b:1".
func (p tab) hasQueues(want string) {
	p.Helper()
	p.until(fmt.Sprintf(`limits.checkVisibility() &&
		[...limits.rows].map(({cells}) => cells[0].textContent + ':' + cells[2].textContent).join(' ') === %q`, want))
}

func TestPausesShowTheMultiLockThatTheyHoldUp(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.limit(by, "b", "alice", 0)
	c.limit(by, "c", "bob", 0)
	c.waitForAll("migration", "a", "b", "c")
	p := open(t, c.url(0)+"?prefix=b&open=b")
	p.shows(details("b")+" .line", "migration", "waiting for b (paused by alice)", "also needs a, c (paused by bob)")

	p.press("#health-limits a") // drops the prefix
	p.hasQueues("b:1 c:0")
	_, err := by.ClearLimit(t.Context(), "b")
	testutil.Must(t, err)
	p.hasQueues("c:1")
	c.all[0].Kill()
	p.hasQueues("c:?")
}

// Below feature level 8, such a multi-lock reserves its other names.
func TestReservationLeadsToThePauseThatItWaitsFor(t *testing.T) {
	t.Parallel()
	reserved := func(name, owner, waitingFor string) object {
		return object{"name": name, "holders": []object{}, "holding": 0, "waiting": 0, "reserved": 1,
			"reservations": []object{{"owner": owner, "since": ago(time.Minute), "waitingFor": waitingFor}}}
	}
	pause := cannedLimit("schema", "alice", 0)
	paused := reserved("schema", "alice", sema.PausedName)
	paused["limit"] = pause
	s := scene{status: incident().status, limits: []object{pause}, semaphores: []object{reserved("env", "migration", "schema"), paused}}
	p := open(t, s.serve(t)+"?prefix=env&open=env")
	p.shows(row("env"), "reserved for migration, which is waiting for schema (paused by alice)")
	p.shows(details("env"), "waiting for schema (paused by alice)")
	p.press(row("env") + " .reserved a")
	p.shows(details("schema"), "paused by alice")
}
