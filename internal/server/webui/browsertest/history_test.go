package browsertest_test

import (
	"context"
	"fmt"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// The UI answers an operator's questions after a leader has been killed and all nodes have been restarted.
func TestIncident(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	leader := c.leader()
	by := c.client((leader + 1) % 3)
	c.release(by, "jobs/nightly", c.hold(by, "jobs/nightly", "cron@db-7"))
	// The next worker must be queued before this lock expires, or its record has no wait.
	lost, err := by.Acquire(t.Context(), "billing", "stalled-worker", 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	next := c.hold(c.client(leader), "billing", "next-worker") // waits for the expiry
	c.all[leader].Kill()
	c.leader()
	if _, err := by.ForceRelease(t.Context(), "billing", next); err != nil {
		t.Fatal(err)
	}
	for i, node := range c.all {
		if i != leader {
			if err := node.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i := range c.all {
		c.start(i)
	}
	c.leader()

	// Who held the lock at a given time, and why did it end?
	p := open(t, c.url(leader), timeZone("Asia/Kolkata"))
	p.press("#to-history")
	p.shows("#zone", "UTC+05:30")
	at := lost.CreatedAt.Add(sema.MinTimeout / 2).In(time.FixedZone("", 330*60))
	p.search("prefix", "billing", "at", at.Format("15:04:05.000"))
	p.shows("#query-status", "1 lock,")
	p.shows("#records", "stalled-worker", "expired", at.Format("2006-01-02"))
	shared := open(t, p.location(), timeZone("America/Lima"))
	shared.shows("#query-status", "1 lock,")
	shared.shows("#records", "stalled-worker")

	// Whose was a token?
	p.navigate(c.url(leader) + "?view=history")
	p.search("token", fmt.Sprint(next))
	p.shows("#query-status", "1 lock,")
	p.shows("#records", "billing", "next-worker", "force-released")

	// Did the job run, on which host, and for how long?
	p.navigate(c.url(leader) + "?view=history")
	p.search("owner", "cron@", "since", "24h")
	p.shows("#query-status", "1 lock,")
	p.shows("#records", "jobs/nightly", "cron@db-7", "released")
	p.until(`/\d [µm]?s$/.test(document.querySelector('#records [data-label="Held for"]').textContent)`)

	// Which locks are the most contended? A name leads to its timeline, and the back button returns.
	p.navigate(c.url(leader) + "?view=contention&since=24h")
	p.shows("#ranking tr", "billing")
	p.press("#ranking a")
	p.shows("#query-status", "2 locks,")
	p.until(`['.span.expired', '.span.forced', '.wait'].every((bar) => document.querySelector('#timeline ' + bar))`)
	p.do(chromedp.Evaluate[chromedp.Void](`history.back()`))
	p.press(`#ranking-table [value="expired"]`)
	p.shows("#query-status", "by expiries")
	p.shows("#ranking tr", "billing")

	// Are two jobs waiting for each other?
	end := c.deadlock(c.client(0), c.client(1))
	p.shows("#deadlocks", "1 suspected deadlock", "job-a waits for <b>orders while its job holds accounts",
		"job-b waits for accounts while its job holds <b>orders", "multi-lock")
	p.press("#deadlocks a")
	p.press("#semaphores .details a")
	p.shows("#records", "job-a", "job-b", "still held", "still waiting")
	end()
	p.until(`document.getElementById('deadlocks').hidden`)
}

// Without a leader, the UI shows the history of its own node, with a warning.
func TestHistoryWithoutLeader(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	leader := c.leader()
	by := c.client(leader)
	c.release(by, "nightly", c.hold(by, "nightly", "alice"))
	c.all[(leader+1)%3].Kill()
	c.all[(leader+2)%3].Kill()
	p := open(t, c.url(leader)+"?view=history")
	p.shows("#records", "nightly", "alice", "released")
	p.shows("#coverage", "This node cannot reach a leader.")
}

// The history loads page by page, works by keyboard, and never interprets names or owners as HTML.
func TestHistoryPages(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	const hostile = `<img src=x onerror="window.harm=1">&view=locks#`
	by := c.client(0)
	c.release(by, hostile, c.hold(by, hostile, "<b>\u202eeve"))
	c.holdMany(by, 150, func(i int) string { return fmt.Sprintf("job/%03d", i) })
	p := open(t, c.url(0)+"?view=history")
	p.shows("#query-status", "100 locks,", "There are more")
	p.shows("#timeline-figure", "20 of 100 names", "Locks that have ended are not loaded yet")
	p.focus("#older")
	p.types(kb.Enter)
	p.shows("#query-status", "151 locks,")
	p.until(`document.activeElement === document.querySelector('#records tr:last-child')`)
	p.types(kb.Tab + kb.Enter)
	p.shows("#query-status", "1 lock,")
	p.shows("#records", hostile, `<b>\u202eeve`)
	p.shows("#timeline", hostile)
	p.until(`!window.harm && !document.querySelector('main img, main b')`)

	p.do(slash)
	p.focused("query-prefix")
	p.search("at", "teatime")
	p.shows("#query-status", "Cannot search for “teatime”. Enter a time such as")
	p.until(`document.getElementById('history').hidden`)
}

// Gaps and summaries appear in the timeline and as text, and no view is wider than a phone.
func TestGapsAndSummaries(t *testing.T) {
	t.Parallel()
	address := incident().serve(t)
	p := open(t, address+"?view=history&since=3h", chromedp.EmulateViewport(360, 740))
	p.shows("#gaps", "Gap before ", "older records were deleted", "Gap from ", "the node crashed")
	p.shows("#records", "summary of 48,211 locks", "api-1, api-2 and others", "unknown", "revoked", "maximum hold time")
	// The crash lasted from 100 to 85 minutes ago.
	p.until(`(({left, width}) => Math.round(parseFloat(left)) === 44 && Math.round(parseFloat(width)) === 8)(
		document.querySelector('#timeline .gap[title*=crashed]').style)`)
	p.press("#timeline .span.summary")
	p.until(`document.activeElement.matches('#records tr') && document.activeElement.innerText.includes('48,211')`)
	for view, ready := range map[string]string{"locks": "#semaphores", "history": "#records", "contention": "#ranking"} {
		p.press("#to-" + view)
		p.shows(ready, "billing/leader")
		p.until(`document.documentElement.scrollWidth <= 360`)
	}
	p.press("#to-contention")
	p.shows("#query-status", "Not every lock could be counted", "lower bounds")
}

// "Held at" searches a whole minute, and the URL keeps its meaning in another zone.
func TestHeldAtMinute(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	info, err := by.Acquire(t.Context(), "nightly", "alice", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	c.release(by, "nightly", info.Token)
	p := open(t, c.url(0)+"?view=history", timeZone("Asia/Tokyo"))
	p.shows("#period", "Locks held at any time.")
	p.search("at", info.CreatedAt.In(time.FixedZone("", 9*3600)).Format("3:04pm"))
	p.shows("#period", "between")
	p.shows("#records", "nightly", "alice")
	shared := open(t, p.location(), timeZone("UTC"))
	minute := info.CreatedAt.UTC().Format("2006-01-02 15:04")
	shared.shows("#period", "between "+minute+":00 and "+minute+":59 UTC.")
	shared.shows("#records", "nightly", "alice")
}

func TestContentionKeepsHeldAt(t *testing.T) {
	t.Parallel()
	const period = "between 2025-01-31 00:00:00 and 2025-01-31 23:59:59"
	p := open(t, incident().serve(t)+"?view=history", timeZone("UTC"))
	p.search("at", "2025-01-31")
	p.shows("#period", period)
	p.press("#to-contention")
	p.shows("#ranking", "billing/leader")
	p.shows("#period", period)
	p.press("#to-history")
	p.shows("#records", "billing/leader")
	p.shows("#period", period)
}

// The history shows why a job was skipped, and the ranking shows the waits that timed out.
func TestMinimumHoldTimeAndFailedWaits(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	lock, err := by.Lock(t.Context(), "nightly", client.LockOptions{AtLeast: time.Hour})
	if err == nil {
		err = lock.Unlock(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	released := time.Now()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := by.AcquireWait(ctx, "nightly", "late", time.Minute, func(sema.Place) { cancel() }); err == nil {
		t.Fatal("acquired the lock during its minimum hold time")
	}
	testutil.Until(t, "the waiter has left", func() bool {
		r, err := by.Rank(t.Context(), sema.HistoryQuery{}, sema.ByWaited)
		return err == nil && r.Names[0].FailedWaits == 1
	})
	p := open(t, c.url(0)+"?view=contention")
	p.shows("#ranking", "nightly", "s\n1 failed wait") // on a line below the total
	p.press("#to-history")
	p.search("at", released.Add(time.Second).UTC().Format(time.RFC3339))
	p.shows("#records", "nightly", "released", "minimum hold time until")
	p.until(`document.querySelector('#timeline .blocked') !== null`)
}

// Both query views display the period that they search.
func TestSearchedPeriod(t *testing.T) {
	t.Parallel()
	address := incident().serve(t)
	p := open(t, address, timeZone("Europe/Berlin"))
	for _, tt := range []struct{ view, field, text, want string }{
		{"history", "at", "2025-01-31", "between 2025-01-31 00:00:00 and 2025-01-31 23:59:59 Europe/Berlin (UTC+01:00)."},
		{"history", "at", "2025-10-26 02:14", "The clocks showed 02:14 twice."},
		{"history", "at", "2025-07-01 02:14:00+00:00", "at 2025-07-01 04:14:00 Europe/Berlin (UTC+02:00)."}, // as in older links
		{"contention", "until", "2025-01-31 2:14am Asia/Tokyo", "until 2025-01-30 18:14:59"},
	} {
		p.navigate(address + "?" + url.Values{"view": {tt.view}, tt.field: {tt.text}}.Encode())
		p.shows("#period", tt.want)
	}
}

// A lock that has been held for days does not squeeze the other locks into the right edge of the timeline.
func TestTimelineFitsLoadedLocks(t *testing.T) {
	t.Parallel()
	record := func(token int, granted, held time.Duration, end string) object {
		return object{"parts": []object{{"name": end}}, "token": fmt.Sprint(token), "owner": "worker",
			"grantedAt": ago(granted), "waited": "0s", "duration": held.String(), "end": end}
	}
	for _, tt := range []struct {
		query   string
		records int
		next    string
	}{{"", 100, "more"}, {"&since=7d", 100, "more"}, {"", 10, ""}} {
		records := []object{record(1, 72*time.Hour, 72*time.Hour, "held")}
		for i := range tt.records {
			records = append(records, record(i+2, time.Duration(i+1)*time.Minute, 30*time.Second, "released"))
		}
		s := incident()
		s.history = object{"records": records, "summaries": []object{}, "next": tt.next,
			"coverage": object{"gaps": []object{}, "rules": []string{}}}
		p := open(t, s.serve(t)+"?view=history"+tt.query)
		p.until(`parseFloat(document.querySelector('#timeline .span.released')?.style.left) < 10`)
		p.shows("#legend", "granted earlier")
	}
}

// search types pairs of field names and values into the history form, and submits it.
func (p tab) search(fields ...string) {
	p.Helper()
	for i := 0; i < len(fields); i += 2 {
		p.fill(fmt.Sprintf("#query [name=%s]", fields[i]), fields[i+1])
	}
	p.types(kb.Enter)
}

// location returns the tab's URL.
func (p tab) location() string {
	p.Helper()
	href, err := chromedp.Run(p.ctx, chromedp.Evaluate[string](`location.href`))
	if err != nil {
		p.Fatal(err)
	}
	return href
}

// timeZone sets the browser's time zone.
func timeZone(name string) action {
	return func(ctx context.Context, t *chromedp.Target) (none chromedp.Void, err error) {
		_, err = cdp.Call(ctx, t, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: name})
		return none, err
	}
}

func (c nodes) release(by *client.Client, name string, token uint64) {
	c.Helper()
	if _, err := by.ReleaseToken(c.Context(), name, token); err != nil {
		c.Fatalf("release %s: %v", name, err)
	}
}

// deadlock makes two clients wait for each other's locks until end is called.
func (c nodes) deadlock(a, b *client.Client) (end func()) {
	c.Helper()
	ctx, cancel := context.WithCancel(c.Context())
	var waiting sync.WaitGroup
	clients := []*client.Client{a, b}
	owners := []string{"job-a", "job-b"}
	names := []string{"accounts", "<b>orders"}
	var locks []*client.Lock
	for i, by := range clients {
		lock, err := by.Lock(ctx, names[i], client.LockOptions{Owner: owners[i], Timeout: time.Hour})
		if err != nil {
			c.Fatal(err)
		}
		locks = append(locks, lock)
	}
	for i, by := range clients {
		waiting.Go(func() {
			_, _ = by.Lock(locks[i].Context(), names[1-i], client.LockOptions{Owner: owners[i]}) // fails when it is canceled
		})
	}
	end = func() {
		cancel()
		waiting.Wait()
	}
	c.Cleanup(end)
	return end
}

func TestContentionKeepsAllFilters(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	token := c.hold(by, "job", "alice")
	c.release(by, "job", token)
	c.release(by, "job", c.hold(by, "job", "bob"))
	c.release(by, "job-2", c.hold(by, "job-2", "alice"))
	for _, filters := range []string{"prefix=job&exact=true&owner=alice", fmt.Sprint("token=", token)} {
		p := open(t, c.url(0)+"?view=history&"+filters)
		p.shows("#query-status", "1 lock,")
		p.press("#to-contention")
		p.press(`#ranking-table [value="held"]`)
		p.shows("#query-status", "The top 1 name by total hold time")
		p.until(`document.querySelector('#ranking [data-label="Grants"]').textContent === '1'`)
		for _, back := range []string{"#to-history", "#ranking a"} {
			open(t, p.href(back)).shows("#query-status", "1 lock,")
		}
	}
}

// The wanted values are those of formatDuration in the command "history".
func TestDurationsAreRoundedAsInTheCLI(t *testing.T) {
	t.Parallel()
	durations := []struct{ exact, want string }{
		{"420.4µs", "420 µs"}, {"4.216ms", "4.22 ms"}, {"999.7ms", "1 s"}, {"1.999s", "2 s"}, {"1.234s", "1.23 s"},
		{"12.36s", "12.4 s"}, {"59.96s", "1 min"}, {"1m23.46s", "1 min 23.5 s"}, {"9m59.5s", "10 min"},
		{"1h2m3.6s", "1 h 2 min 4 s"}, {"49h0m0.2s", "2 d 1 h"}, {"0s", "0 s"},
	}
	l := lane{name: "job"}
	for _, d := range durations {
		l.add(d.exact, 72*time.Hour, 0, 0, "released")["duration"] = d.exact
	}
	s := timelineScene(l)
	p := open(t, s.serve(t)+s.query)
	p.shows("#records", "job")
	for _, d := range durations {
		got := p.value(fmt.Sprintf(`[...records.rows].find((row) => row.cells[1].firstChild.textContent === %q).cells[4].textContent`, d.exact))
		if got != d.want {
			t.Errorf("%s: got %q, want %q", d.exact, got, d.want)
		}
	}
}
