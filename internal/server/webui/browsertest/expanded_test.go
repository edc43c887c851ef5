package browsertest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/semanode/sema"
)

// hasExpanded waits until the table has rows, and exactly these are expanded. They are separated by spaces.
func (p tab) hasExpanded(want string) {
	p.Helper()
	p.until(`document.querySelector('#semaphores .toggle')`)
	p.until(fmt.Sprintf(`[...document.querySelectorAll('#semaphores tr:has(+ .details) .toggle')].map((e) => e.textContent).join(' ') === %q`, want))
}

func TestURLKeepsExpandedRows(t *testing.T) {
	t.Parallel()
	names := append(numbered("job/%d", 10), "a&open=b,+é", "b", "c")
	p := open(t, scene{status: incident().status, semaphores: cannedLocks(cannedHolder("alice", time.Hour), names...)}.serve(t))
	for _, selector := range []string{row("a&open=b,+é"), row("b"), row("c"), group("job/"), row("b")} {
		p.press(selector + " button")
	}
	const want = "a&open=b,+é c job/"
	p.reload()
	p.hasExpanded(want)
	open(t, p.location()).hasExpanded(want)

	p.press(`#locks-table [value="name"]`)
	p.reload()
	p.hasExpanded("job/ c a&open=b,+é")
	p.press("#to-limits")
	p.until(`!history.back()`)
	p.hasExpanded("job/ c a&open=b,+é")
}

func TestLinkShowsExpandedLockBeyondFirstRows(t *testing.T) {
	t.Parallel()
	s := scene{status: incident().status, semaphores: cannedLocks(cannedHolder("alice", time.Hour), numbered("job%03d", 150)...)}
	p := open(t, s.serve(t))
	p.press("#more")
	p.press(row("job140") + " button")
	p.reload()
	p.hasExpanded("job140")
}

func TestExpandedLockStaysUntilItIsCollapsed(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	token := c.hold(by, "job", "alice")
	p := open(t, c.url(0)+"?search=alice")
	p.shows("#connection", "Live")
	p.press(row("job") + " button")
	p.press(details("job") + " .primary")
	p.press("#release-confirm")
	p.shows("#release-progress", "Revoked.")
	p.press("#release-cancel")

	c.release(by, "job", token)
	p.shows(row("job"), "free")
	c.hold(by, "job", "bob")
	p.shows(details("job"), "bob")
	p.shows("#count", "No locks matching “alice” are held.")
	p.hasTotals("0 0 0 0")
	p.press(row("job") + " button")
	p.hasRows("")
}

// A poll returns only the matches, so a lock that it omits may have another holder.
func TestExpandedLockIsNotCalledFreeWithoutWatch(t *testing.T) {
	t.Parallel()
	s := pagedServer{locks: cannedLocks(cannedHolder("alice", time.Hour), "job"), noWatch: true}
	p := open(t, s.serve(t)+"?open=job")
	p.shows(details("job"), "alice")
	p.fill("#search", "other")
	p.shows(row("job"), "not listed")
}

func TestLinkShowsExpandedLockOfGroup(t *testing.T) {
	t.Parallel()
	s := scene{status: incident().status, semaphores: cannedLocks(cannedHolder("alice", time.Hour), numbered("job/%d", 10)...)}
	p := open(t, s.serve(t)+"?open=job/3&open=job/")
	p.hasExpanded("job/ job/3")
	p.shows(group("job/"), "10 locks")
	p.hasTotals("10 0 0 0")
	p.fill("#search", "3") // dissolves the group, whose prefix is no lock
	p.hasRows("job/3")
}

func TestTabsKeepOrderAndExpandedRows(t *testing.T) {
	t.Parallel()
	s := incident()
	s.semaphores = cannedLocks(cannedHolder("alice", time.Hour), "a", "b", "c")
	p := open(t, s.serve(t)+"?sort=owner&order=desc&open=a")
	p.hasExpanded("a")
	p.press(row("c") + " button")
	for _, view := range []string{"locks", "limits", "history", "contention"} {
		p.press("#to-" + view)
		p.press("#to-locks")
		p.until(`location.search === '?sort=owner&order=desc&open=a&open=c'`)
	}
	p.hasExpanded("a c")
	p.shows(`#locks-table [aria-sort="descending"]`, "Held by")
}

func TestURLOfManyExpandedRowsStaysLoadable(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	names := numbered(strings.Repeat("é", sema.MaxNameBytes/2-1)+"%02d", 20)
	c.holdMany(c.client(0), len(names), func(i int) string { return names[i] })
	p := open(t, startUI(t, executable(t), c.all[0].GRPCAddr(), ""))
	for _, name := range names {
		p.press(row(name) + " button")
	}
	p.reload()
	p.shows(details(names[len(names)-1]), "worker")
}

func TestButtonsLeaveHolderItsWidthOnPhone(t *testing.T) {
	t.Parallel()
	p := open(t, incident().serve(t), chromedp.EmulateViewport(390, 844))
	p.press("#semaphores button")
	p.shows(".holders", "token 4701", "Force release")
	p.until(`document.querySelector('.holders li > div').offsetWidth === document.querySelector('.holders').offsetWidth`)
	p.until(`document.querySelector('.line li > div').offsetWidth === document.querySelector('.line').offsetWidth`)
}
