package browsertest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// group returns the selector of a prefix's row.
func group(prefix string) string { return fmt.Sprintf(`#semaphores [data-key="group %s"]`, prefix) }

// groupDetails returns the selector of a group's expanded details.
func groupDetails(prefix string) string {
	return fmt.Sprintf(`#semaphores [data-key="group-details %s"]`, prefix)
}

// numbered formats the numbers from 0 to n-1.
func numbered(format string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf(format, i)
	}
	return names
}

// cannedHolder returns a holder that has this much time left in every response, or has expired if that is negative.
func cannedHolder(owner string, left time.Duration) object {
	return object{"owner": owner, "holderToken": "1", "timeout": "1m0s", "createdAt": ago(time.Hour),
		"updatedAt": ago(time.Minute - left), "expiresAt": ago(-left), "expired": left < 0}
}

// cannedLocks returns a lock with one holder for each name.
func cannedLocks(holder object, names ...string) []object {
	var locks []object
	for _, name := range names {
		locks = append(locks, object{"name": name, "holding": 1, "waiting": 0, "holders": []object{holder}})
	}
	return locks
}

// hasRows waits until the table has exactly these names and prefixes, which are separated by spaces.
func (p tab) hasRows(want string) {
	p.Helper()
	p.until(fmt.Sprintf(
		`[...document.querySelectorAll('#semaphores .toggle')].map((e) => e.textContent).join(' ') === %q`, want))
}

func TestFoldingRules(t *testing.T) {
	t.Parallel()
	shards := numbered("feeds/shards/%d", 10)
	for _, tt := range []struct {
		name  string
		query string
		locks []string
		want  string
	}{
		{"nine names", "", numbered("a/%d", 9), "a/0 a/1 a/2 a/3 a/4 a/5 a/6 a/7 a/8"},
		{"ten names", "", slices.Concat(numbered("a/%d", 10), numbered("b:%d", 10), numbered("c-%d", 10)), "a/ b: c-"},
		{"regions", "", slices.Concat(numbered("s/eu-%d", 10), numbered("s/us-%d", 10)), "s/"},
		{"three beside a group", "", slices.Concat(shards, numbered("feeds/workers/%d", 3)),
			"feeds/shards/ feeds/workers/0 feeds/workers/1 feeds/workers/2"},
		{"four beside a group", "", slices.Concat(shards, numbered("feeds/workers/%d", 4)), "feeds/shards/ feeds/workers/"},
		{"four unrelated", "", slices.Concat(shards, numbered("a/%d", 4)), "a/0 a/1 a/2 a/3 feeds/shards/"},
		{"30 rows around a group", "", slices.Concat(shards, numbered("feeds/%d", 29)), "feeds/"},
		{"prefix filter", "?prefix=feeds/", shards, "feeds/shards/"},
		{"own prefix", "?prefix=a/", numbered("a/%d", 10), "a/0 a/1 a/2 a/3 a/4 a/5 a/6 a/7 a/8 a/9"},
		{"search", "?search=a", numbered("a/%d", 10), "a/0 a/1 a/2 a/3 a/4 a/5 a/6 a/7 a/8 a/9"},
		{"other order", "?sort=owner", numbered("a/%d", 10), "a/0 a/1 a/2 a/3 a/4 a/5 a/6 a/7 a/8 a/9"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := scene{status: incident().status, semaphores: cannedLocks(cannedHolder("alice", time.Hour), tt.locks...)}
			open(t, s.serve(t)+tt.query).hasRows(tt.want)
		})
	}
}

// An open tab shows the same rows as a new one, whatever the order in which the names arrived.
func TestFoldingIgnoresOrderOfArrival(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	p := open(t, c.url(0))
	for _, name := range slices.Concat(numbered("prod/%d", 3), numbered("prod/account/%d", 7)) {
		c.hold(by, name, "alice")
	}
	p.hasRows("prod/")
	c.holdMany(by, 10, func(i int) string { return fmt.Sprint("prod/account/1", i) })
	p.hasRows("prod/0 prod/1 prod/2 prod/account/")
}

// A group reports the expiry and the next renewal of a lock that has no row, although the watch omits both.
func TestGroupFollowsExpiryAndRenewal(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.holdMany(by, 150, func(i int) string { return fmt.Sprintf("job/%03d", i) })
	p := open(t, c.url(0))
	p.shows(group("job/"), "150 locks", "worker")
	stalled, err := by.Acquire(t.Context(), "job/last", "<b>stalled", sema.MinTimeout)
	testutil.Must(t, err)
	p.shows(group("job/"), "151 locks", "<b>stalled", "1 expired")
	p.hasTotals("150 0 1 0")

	testutil.Until(t, "the renewed lock counts as held", func() bool {
		_, err := by.TouchToken(t.Context(), "job/last", stalled.Token)
		testutil.Must(t, err)
		held, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](
			totals+` === '151 0 0 0' && !document.querySelector('.group').innerText.includes('expired')`))
		testutil.Must(t, err)
		return held
	})
}

// The details list a revocation before any number of expiries, and the keyboard gets from there to the dialog.
func TestGroupDetailsLeadToRevokedLock(t *testing.T) {
	t.Parallel()
	revoked := cannedHolder("bob", time.Minute)
	revoked["cutoff"] = object{"reason": "revoked", "at": ago(0), "renewableFor": "0s"}
	expired := cannedLocks(cannedHolder("alice", -time.Minute), numbered("job/%d", 12)...)
	s := scene{status: incident().status, semaphores: append(expired, cannedLocks(revoked, "job/z")...)}
	p := open(t, s.serve(t))
	p.shows(group("job/"), "13 locks", "12 expired", "1 revoked")
	p.focus(group("job/") + " button")
	p.types(kb.Enter)
	p.shows(groupDetails("job/")+" .notable li", "job/z", "revoked")
	p.shows(groupDetails("job/"), "3 more revoked, expired, limited or with waiters")
	p.types(kb.Tab + kb.Tab + kb.Tab + kb.Enter) // past the links to all locks and to the expired ones
	p.hasRows("job/z")
	p.press(details("job/z") + " .primary")
	p.shows("#release", "Revoke this lock?", "job/z", "bob")
}

func TestGroupSummarizesManyOwners(t *testing.T) {
	t.Parallel()
	s := scene{status: incident().status}
	for i, owner := range numbered("worker-%d", 5) {
		names := numbered("shard/"+owner+"-%d", i+1)
		s.semaphores = append(s.semaphores, cannedLocks(cannedHolder(owner, time.Hour), names...)...)
	}
	p := open(t, s.serve(t))
	p.shows(group("shard/"), "15 locks", "5 owners, with 1 to 5 locks each")
	p.press(group("shard/") + " button")
	p.shows(groupDetails("shard/")+` [data-key="worker-4"]`, "5")
}

// An empty group keeps its row, and so does a name that is taken repeatedly. The rows below do not move.
func TestRowsStayInPlace(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.hold(by, "z", "bob")
	p := open(t, c.url(0), chromedp.EmulateViewport(1366, 900))
	cycle := func(name string, meanwhile func()) {
		token := c.hold(by, name, "alice")
		p.shows("#count", "2 locks.")
		meanwhile()
		c.release(by, name, token)
		p.shows("#count", "1 lock.")
	}
	for _, name := range append(numbered("order-%d", 10), "rate", "rate") {
		cycle(name, func() {})
	}
	p.shows(group("order-"), "none held")
	p.shows(row("rate"), "free")

	top := fmt.Sprintf(`document.querySelector(%q).getBoundingClientRect().top`, row("z"))
	p.until("window.before = " + top)
	for _, name := range []string{"order-new", "rate"} {
		cycle(name, func() { p.until("window.before === " + top) })
	}
}
