package browsertest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/accessibility"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// Acquires, waiters and releases by other programs appear without a reload.
func TestLiveUpdates(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	other := c.client(0)
	p := open(t, c.url(0))
	p.shows("#connection", "Live")
	p.shows("#count", "No locks are held.")
	p.shows("#cluster", "Cluster healthy", "leader n1")

	token := c.hold(other, "nightly", "alice")
	p.shows("#semaphores", "nightly", "alice", "59 min")
	waited := make(chan error, 1)
	go func() {
		_, err := c.client(0).AcquireWait(t.Context(), "nightly", "bob", time.Hour, nil)
		waited <- err
	}()
	p.shows("#semaphores .waiting", "1, for ")
	if _, err := other.ReleaseToken(t.Context(), "nightly", token); err != nil {
		t.Fatal(err)
	}
	p.shows("#semaphores", "nightly", "bob")
	if err := <-waited; err != nil {
		t.Error(err)
	}
	if _, err := other.Acquire(t.Context(), "short", "carol", sema.MinTimeout); err != nil {
		t.Fatal(err)
	}
	p.shows("#semaphores", "short", "carol")
	c.hold(other, "short", "dave") // reclaims the expired lock
	p.shows("#ended", "short", "expired", "was held by carol")
}

// The UI keeps working after the leader dies, and reconnects after its own node restarts.
func TestLeaderIsKilled(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	leader := c.leader()
	page := (leader + 1) % 3
	p := open(t, c.url(page))
	p.press("#cluster summary")
	p.shows("#nodes .leader", c.all[leader].ID())
	c.all[leader].Kill()
	p.shows("#cluster summary", "Cluster needs attention", c.all[leader].ID()+": unreachable", "2 of 3 nodes up")
	p.shows("#nodes .gone", c.all[leader].ID(), "unreachable", "The node is not running")
	p.until(`!document.getElementById('nodes').innerText.includes('dial tcp')`)
	c.hold(c.client(page), "afterwards", "alice")
	p.shows("#semaphores", "afterwards", "alice")
	p.shows("#nodes .leader", "leader")
	p.shows("#connection", "Live")

	c.start(leader)
	c.all[page].Kill()
	p.shows("#notices", "The node that serves the web UI is not responding.")
	c.start(page)
	p.shows("#connection", "Live")
	c.hold(c.client(page), "again", "bob")
	p.shows("#semaphores", "afterwards", "again", "bob")
}

// Names and owners are never interpreted as HTML.
func TestHostileNames(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	const name, owner = `<img src=x onerror="window.harm=1">`, `"><script>window.harm=1</script><b>'&amp;`
	c.hold(c.client(0), name, owner)
	c.hold(c.client(0), "deploy\u202eyolped", "eve")
	p := open(t, c.url(0)+"?prefix=%3Cimg%20src=x%20onerror=%22window.harm=1%22%3E")
	p.shows("#semaphores", name, owner)
	p.press("#semaphores button")
	p.press("#semaphores .details .danger")
	p.shows("#release", name, owner)
	p.press("#release-confirm")
	p.shows("#ended", name, owner)
	p.until(`!window.harm && !document.querySelector('main img, main script, main b, dialog b')`)
	p.navigate(c.url(0))
	p.shows("#semaphores", `deploy\u202eyolped`)
}

// The prefix filters the locks, and is kept in the URL.
func TestSearch(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	for _, name := range []string{"backup/a", "backup/b", "deploy"} {
		c.hold(c.client(0), name, "alice")
	}
	p := open(t, c.url(0))
	p.shows("#count", "3 locks.")
	p.fill("#prefix", "backup/")
	p.shows("#count", "2 locks with prefix “backup/”.")
	c.hold(c.client(0), "backup/c", "alice")
	c.hold(c.client(0), "elsewhere", "alice")
	p.shows("#count", "3 locks with prefix “backup/”.")
	p.until(`!document.getElementById('semaphores').textContent.match('deploy|elsewhere')`)
	p.reload()
	p.shows("#count", "3 locks with prefix “backup/”.")
}

// The table shows the permits in use, and can be sorted and searched. The URL keeps the order and the search.
func TestSortAndSearchByOwner(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "deploy/web", "zoe")
	for _, owner := range []string{"train-a", "train-b", "Webster"} {
		if _, err := c.client(0).WithTerms(sema.Terms{Permits: 4}).Acquire(t.Context(), "gpu", owner, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	c.hold(c.client(0), "backup", "yann")
	p := open(t, c.url(0))
	order := func(names string) {
		t.Helper()
		p.until(fmt.Sprintf(`[...document.querySelectorAll('#semaphores th')].map((th) => th.innerText).join(' ') === %q`, names))
	}
	p.shows(row("gpu"), "3 of 4 permits in use")
	order("backup deploy/web gpu")
	p.press(`#locks-table [value="owner"]`)
	order("gpu backup deploy/web")
	p.types(kb.Enter)
	order("deploy/web backup gpu")
	p.shows(`#locks-table [aria-sort="descending"]`, "Held by")
	p.fill("#search", "WEB")
	p.reload()
	order("deploy/web gpu")
	p.press(row("gpu") + " button")
	p.press(details("gpu") + " a")
	p.shows("#records", "train-a", "Webster", "1 of 4 permits", "still held")
}

// The watch omits renewals, so the UI polls the locks that a search displays, even beyond the first page.
func TestSearchShowsRenewals(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.holdMany(by, 150, func(i int) string { return fmt.Sprintf("job/%03d", i) })
	token := c.hold(by, "last", "needle")
	p := open(t, c.url(0)+"?search=needle")
	p.shows("#connection", "Live")
	p.shows("#count", "1 lock matching")
	p.press(row("last") + " button")
	p.shows(details("last"), "until")
	p.until(`Boolean(window.before = document.querySelector('.holders small').textContent)`)
	testutil.Eventually(t, "the displayed expiry changes", func() error {
		if _, err := by.TouchToken(t.Context(), "last", token); err != nil {
			return err
		}
		same, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](`document.querySelector('.holders small').textContent === window.before`))
		if same {
			return errors.New("it is unchanged")
		}
		return err
	})
}

// The default exceeds both the limit of the watch and what one search request examines.
var manyLocks = flag.Int("locks", 20_200, "the number of locks in TestManyLocks")

// If there are too many locks to watch, the UI shows the first ones, and the search and the filter find the rest.
func TestManyLocks(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.holdMany(c.client(0), *manyLocks, func(i int) string { return fmt.Sprintf("job/%07d", i) })
	c.hold(c.client(0), "nightly", "alice")
	p := open(t, c.url(0))
	p.shows("#semaphores", "job/", "300+ locks", "nightly")
	p.shows("#total-held", "301+")
	p.press(group("job/") + " a")
	p.shows("#count", "Showing 100 locks with prefix “job/”. Search or filter by prefix to find others.")
	p.until(`document.querySelectorAll('#semaphores tr').length === 100`)
	p.shows("#ended-note", "This list requires live updates")
	p.press("#more")
	p.until(`document.querySelectorAll('#semaphores tr').length === 200`)
	p.press(`#locks-table [value="held"]`)
	p.shows("#partial", "Only the first 200 locks by name are sorted.")
	c.hold(c.client(0), "job/last", "Needle")
	began := time.Now()
	p.fill("#search", "needle")
	p.shows("#count", "1 lock with prefix “job/” matching “needle”.")
	t.Logf("searched %d locks in %v", *manyLocks, time.Since(began))
	p.shows("#semaphores", "last", "Needle")
	p.navigate(c.url(0))
	p.fill("#prefix", "job/001019")
	p.shows("#count", "10 locks with prefix “job/001019”.")
	p.shows("#connection", "Live")
}

// A browser opens only six connections per node, so some tabs poll instead of watching. All of them
// stay up to date.
func TestManyTabs(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	var tabs []tab
	for range 7 {
		p := open(t, c.url(0))
		p.shows("#count", "No locks are held.")
		tabs = append(tabs, p)
	}
	c.hold(c.client(0), "nightly", "alice")
	for i, p := range tabs {
		p.shows("#semaphores", "nightly", "alice")
		p.shows("#connection", map[bool]string{true: "Live", false: "Polling"}[i < 4])
	}
}

// The UI is usable with the keyboard alone, and never loses the focus.
func TestKeyboard(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.hold(by, "a", "alice")
	c.hold(by, "nightly", "bob")
	p := open(t, c.url(0))
	p.shows("#count", "2 locks.")
	p.do(slash)
	p.focused("prefix")
	p.types("night")
	p.shows("#count", "1 lock with prefix “night”.")
	p.types(strings.Repeat(kb.Tab, 7)) // past the search field and the column headers
	p.types(kb.Enter)
	p.shows("#semaphores .details", "bob")
	p.types(kb.Tab + kb.Tab) // past Revoke
	p.types(kb.Enter)
	p.focused("release-cancel")
	p.types(kb.Escape)
	p.until(`document.activeElement.getAttribute('aria-label') === 'Force-release nightly, held by bob'`)
	p.types(kb.Enter)
	p.types(kb.Tab)
	p.focused("release-confirm")
	p.until(`!document.activeElement.ariaDisabled`)
	p.types(kb.Enter)
	p.shows("#ended", "nightly", "force-released")
	p.focused("prefix")
	if _, err := by.Get(t.Context(), "nightly"); !errors.Is(err, sema.ErrNotFound) {
		t.Errorf("after the release: %v", err)
	}
}

// slash presses the / key. [chromedp.KeyEvent] would insert the character even if the page prevented
// the default action.
func slash(ctx context.Context, t *chromedp.Target) (none chromedp.Void, err error) {
	_, err = cdp.Call(ctx, t, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: "/", Text: "/"})
	return none, err
}

// Every control has an accessible name, and the table keeps its semantics on narrow screens.
func TestAccessibilityTree(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	for name, width := range map[string]int64{"wide": 1200, "phone": 390} {
		p := open(t, c.url(0), chromedp.EmulateViewport(width, 844))
		p.press("#cluster summary")
		p.shows("#nodes", "leader")
		p.press("#semaphores button")
		p.shows("#semaphores .details", "alice")
		found := p.accessible()
		for _, want := range []string{
			"heading: Sema", "heading: Nodes", "heading: n1", "searchbox: Filter by prefix", "table: Locks",
			"columnheader: Held by", "rowheader: nightly", "button: nightly", "button: Force-release nightly, held by alice", "status: ",
			"button: Revoke nightly, held by alice",
		} {
			if !strings.Contains(found, "\n"+want) {
				t.Errorf("%s: no %q in %s", name, want, found)
			}
		}
		for _, nameless := range []string{"button: \n", "searchbox: \n", "textbox: \n", "link: \n", "table: \n"} {
			if strings.Contains(found, "\n"+nameless) {
				t.Errorf("%s: %q has no name in %s", name, nameless, found)
			}
		}
	}
}

// accessible returns a "role: name" line for each node of the accessibility tree.
func (p tab) accessible() string {
	p.Helper()
	var b strings.Builder
	b.WriteString("\n")
	p.do(func(ctx context.Context, t *chromedp.Target) (none chromedp.Void, err error) {
		tree, err := cdp.Call(ctx, t, accessibility.GetFullAXTree, accessibility.GetFullAXTreeParams{})
		for _, n := range tree.Nodes {
			if !n.Ignored && n.Role != nil {
				name := `""`
				if n.Name != nil {
					name = string(n.Name.Value)
				}
				fmt.Fprintf(&b, "%s: %s\n", strings.Trim(string(n.Role.Value), `"`), strings.Trim(name, `"`))
			}
		}
		return none, err
	})
	return b.String()
}
