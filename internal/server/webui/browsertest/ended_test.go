package browsertest_test

import (
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

func TestEndedListReportsGapAfterFilter(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	token := c.hold(by, "nightly", "alice")
	p := open(t, c.url(0)+"?prefix=x")
	p.shows("#ended-note", "None with prefix “x” since ")
	_, err := by.ForceRelease(t.Context(), "nightly", token)
	testutil.Must(t, err)
	p.fill("#prefix", kb.End+kb.Backspace)
	p.shows("#count", "No locks are held.")
	p.shows("#ended-note", "This list has a gap before ")
}

func TestEndedListReportsGapAfterDisconnect(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	p := open(t, c.url(0))
	p.shows("#ended-note", "None since ")
	c.all[0].Kill()
	p.shows("#ended-note", "This list has a gap while")
	c.start(0)
	p.shows("#ended-note", "This list has a gap before ")
}

func TestEndedListIncludesUnreclaimedLocks(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	p := open(t, c.url(0))
	p.shows("#connection", "Live")
	_, err := c.client(0).Acquire(t.Context(), "short", "carol", sema.MinTimeout)
	testutil.Must(t, err)
	p.shows("#ended", "short", "expired", "was held by carol")
	c.hold(c.client(0), "short", "dave") // reclaims the expired lock
	p.shows(row("short"), "dave")
	p.until(`document.getElementById('ended').children.length === 1`)
}
