package browsertest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/semanode/sema"
)

// pagedServer lists its locks in pages as a node does. It searches only names.
type pagedServer struct {
	locks   []object // sorted by name
	noWatch bool
}

func (s *pagedServer) intercept(w http.ResponseWriter, r *http.Request) bool {
	switch r.URL.Path {
	case "/v1/watch":
		if s.noWatch {
			http.NotFound(w, r)
			return true
		}
	case "/v1/list":
		start, _ := slices.BinarySearchFunc(s.locks, r.FormValue("after")+"\x00", func(lock object, name string) int {
			return strings.Compare(lock["name"].(string), name)
		})
		matches := slices.DeleteFunc(slices.Clone(s.locks[start:]), func(lock object) bool {
			return !strings.Contains(lock["name"].(string), r.FormValue("search"))
		})
		end := min(sema.DefaultPageSize, len(matches))
		page := object{"semaphores": matches[:end]}
		if end < len(matches) {
			page["next"] = matches[end-1]["name"]
		}
		_ = json.NewEncoder(w).Encode(page) // fails if the poll was canceled
		return true
	}
	return false
}

func (s *pagedServer) serve(t *testing.T) string {
	return scene{status: incident().status, semaphores: s.locks, intercept: s.intercept}.serve(t)
}

// manyDueLocks returns more locks than a tab can check. Each is past its last known expiry, but has not expired.
func manyDueLocks() []object {
	var locks []object
	owners := numbered("worker-%02d", 90) // in their order, the first rows come from every page
	for i, name := range numbered("account/%04d", 9000) {
		locks = append(locks, cannedLocks(cannedHolder(owners[i%len(owners)], 0), name)...)
	}
	return locks
}

// rowOrders has the queries that show the rows of manyDueLocks from one page of the list, and from all pages.
var rowOrders = map[string]string{"folded": "", "scattered": "?sort=owner"}

// virtualTime runs the page's timeouts on a virtual clock, and records the time of each request. The clock stands
// still while a poll is in progress, as if the server responded at once, which gives the highest request rate.
// It never passes window.stopAt.
const virtualTime = `(() => {
	const {fetch} = window;
	const timers = new Set();
	let now = 0;
	let pending = 0;
	const track = (promise) => {
		pending++;
		return promise.finally(() => pending--);
	};

	window.sentAt = [];
	performance.now = () => now;
	window.stopAt = Infinity;
	window.setTimeout = (run, delay) => {
		const timer = {run, at: now + delay};
		timers.add(timer);
		return timer;
	};
	window.clearTimeout = (timer) => timers.delete(timer);
	window.fetch = (url, options) => {
		sentAt.push(now);
		return track(fetch(url, options));
	};
	const {json} = Response.prototype;
	Response.prototype.json = function () {
		return track(json.call(this));
	};

	setInterval(() => {
		const [next] = [...timers].sort((a, b) => a.at - b.at);
		if (pending === 0 && next?.at <= stopAt) {
			timers.delete(next);
			now = next.at;
			next.run();
		}
	}, 1);
})()`

func useVirtualTime(ctx context.Context, t *chromedp.Target) (none chromedp.Void, err error) {
	script := page.AddScriptToEvaluateOnNewDocumentParams{Source: virtualTime}
	_, err = cdp.Call(ctx, t, page.AddScriptToEvaluateOnNewDocument, script)
	return none, err
}

// waitVirtualSeconds waits until [virtualTime] has advanced. Each second has its own timeout, for a busy machine.
func (p tab) waitVirtualSeconds(n int) {
	p.Helper()
	p.until(`(window.began = performance.now(), true)`)
	for i := range n {
		p.until(fmt.Sprintf(`performance.now() > began + %d * 1000`, i+1))
	}
}

// However many locks need a check, a tab sends at most three requests per second.
func TestRequestRateIsBounded(t *testing.T) {
	t.Parallel()
	const seconds = 20
	s := pagedServer{locks: manyDueLocks()}
	for name, query := range rowOrders {
		t.Run(name, func(t *testing.T) {
			p := open(t, s.serve(t)+query, useVirtualTime)
			p.shows("#connection", "Live")

			p.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`from = performance.now(); to = from + %d * 1000`, seconds)))
			p.waitVirtualSeconds(seconds)
			sent, err := chromedp.Run(p.ctx, chromedp.Evaluate[int](`sentAt.filter((at) => from < at && at <= to).length`))
			if err != nil {
				t.Fatal(err)
			}
			// The status and the deadlocks account for one request per second, so the lower bound shows that locks are checked.
			if rate := float64(sent) / seconds; rate < 1.5 || rate > 3 {
				t.Errorf("got %.2f requests per second, want 1.5 to 3", rate)
			}
		})
	}
}

func TestTotalsMarkUncheckedLocks(t *testing.T) {
	t.Parallel()
	s := pagedServer{locks: manyDueLocks()}
	for name, query := range rowOrders {
		t.Run(name, func(t *testing.T) {
			p := open(t, s.serve(t)+query, useVirtualTime)
			p.shows("#connection", "Live")
			p.until(virtualDate)
			p.waitVirtualSeconds(30)
			p.hasTotals("9,000? 0 0+ 0")
		})
	}
}

// slowLists delays each list request by two seconds of [virtualTime]. It draws without waiting for a frame, which
// would skip much of that time, and records the totals.
const slowLists = `(() => {
	const {fetch} = window;
	const delay = (url) => new Promise((resolve) => setTimeout(resolve, url.startsWith('v1/list') ? 2000 : 0));
	window.fetch = (url, options) => delay(url).then(() => fetch(url, options));
	window.seenTotals = new Set();
	window.requestAnimationFrame = (draw) => {
		draw();
		seenTotals.add(` + totals + `);
	};
	return true;
})()`

func TestTotalsStayCertainOnBusyMachine(t *testing.T) {
	t.Parallel()
	s := pagedServer{locks: cannedLocks(cannedHolder("alice", 0), numbered("account/%03d", 300)...)}
	p := open(t, s.serve(t)+"?sort=left", useVirtualTime)
	p.shows("#connection", "Live")
	p.hasTotals("300 0 0 0")
	p.until(virtualDate + " && " + slowLists)
	p.waitVirtualSeconds(50)
	if got := p.value(`[...seenTotals].join()`); got != "300 0 0 0" {
		t.Errorf("got the totals %q, want only certain ones", got)
	}
}

// The checks take turns, so the locks that always need one do not hide an expiry after them.
func TestChecksReachLastPage(t *testing.T) {
	t.Parallel()
	renewing := cannedLocks(cannedHolder("alice", time.Millisecond), numbered("account/%03d", 500)...)
	s := pagedServer{locks: append(slices.Clone(renewing), cannedLocks(cannedHolder("bob", -time.Second), "account/z")...)}
	watched := append(renewing, cannedLocks(cannedHolder("bob", time.Millisecond), "account/z")...)
	p := open(t, scene{status: incident().status, semaphores: watched, intercept: s.intercept}.serve(t))
	p.until(`/^1\D?$/.test(document.getElementById('total-expired').textContent)`)
}

// Without a watch, the UI skips most of a large group to reach the names after it.
func TestPollSkipsLargeGroup(t *testing.T) {
	t.Parallel()
	names := slices.Concat(numbered("account/%04d", 5000), numbered("job/%d", 10))
	s := pagedServer{locks: cannedLocks(cannedHolder("alice", time.Hour), names...), noWatch: true}
	p := open(t, s.serve(t))
	p.shows(group("job/"), "10 locks")
	p.shows(group("account/"), "300+ locks", "0+ expired")
	p.hasTotals("310+ 0+ 0+ 0")
	p.shows("#partial", "only the locks that this tab has loaded")
}

// hideTab makes the page believe that it is hidden. It records the requests from then on, and counts the ticks of the
// slowest timer that polls.
const hideTab = `(() => {
	const {fetch, setTimeout} = window;
	Object.assign(window, {sent: [], ticks: 0});
	window.fetch = (url, options) => (sent.push(url), fetch(url, options));
	window.setTimeout = (run, delay) => setTimeout(() => { ticks += delay === 3000; run() }, delay);
	window.setHidden = (value) => {
		Object.defineProperty(document, 'hidden', {value, configurable: true});
		document.dispatchEvent(new Event('visibilitychange'));
	};
	setHidden(true);
})()`

// A hidden tab sends nothing, even with an open dialog and a broken watch. It catches up when it is shown again.
func TestHiddenTabSendsNoRequests(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	p := open(t, c.url(0))
	p.press(row("nightly") + " button")
	p.press(details("nightly") + " .primary")
	p.shows("#connection", "Live")

	p.do(chromedp.Evaluate[chromedp.Void](hideTab))
	c.all[0].Kill()
	c.start(0)
	c.hold(c.client(0), "later", "bob")
	p.until(`ticks >= 2`)
	sent, err := chromedp.Run(p.ctx, chromedp.Evaluate[[]string](`sent`))
	if err != nil || len(sent) > 0 {
		t.Errorf("got the requests %q, %v; want none", sent, err)
	}

	p.do(chromedp.Evaluate[chromedp.Void](`setHidden(false)`))
	p.shows("#connection", "Live")
	p.hasTotals("2 0 0 0")
}

// virtualDate makes the page's date follow [virtualTime]. The Date header would set it back.
const virtualDate = `(() => {
	const origin = Date.now() - performance.now();
	Date.now = () => origin + performance.now();
	Headers.prototype.get = () => null;
	return true;
})()`

// The locks are always past their last known expiry, as are those that renew a short TTL.
func TestSearchLeavesNoLockUnchecked(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, search, totals string
		locks                int
		isAllChecked         bool
	}{
		{"one match", "0007", "1 0 0 0", 250, true},
		{"a match on every page", "99", "20 0 0 0", 2000, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := pagedServer{locks: cannedLocks(cannedHolder("alice", 0), numbered("account/%04d/", tt.locks)...)}
			p := open(t, s.serve(t)+"?search="+tt.search+"/", useVirtualTime)
			p.shows("#connection", "Live")
			p.until(virtualDate)
			p.waitVirtualSeconds(20)
			p.hasTotals(tt.totals)
			if tt.isAllChecked {
				p.shows("#ended-note", "None since")
			}
		})
	}
}
