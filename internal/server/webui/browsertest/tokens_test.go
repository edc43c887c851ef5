package browsertest_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/chromedp/chromedp"
)

func TestTokenFieldShowsAllDigits(t *testing.T) {
	t.Parallel()
	p := open(t, fmt.Sprint(incident().serve(t), "?view=history&token=", math.MaxInt64))
	p.shows("#records", "billing/leader")
	for _, width := range []int64{320, 390, 720, 1366} {
		p.do(chromedp.EmulateViewport(width, 800))
		p.until(fmt.Sprintf(`innerWidth === %d && query.token.value && query.token.scrollWidth <= query.token.clientWidth`, width))
	}
}

// The UI displays, sends and finds a clock token with all of its digits, and still fits a narrow screen.
func TestClockTokensKeepAllDigits(t *testing.T) {
	t.Parallel()
	const fits = `document.documentElement.scrollWidth <= 360`
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.release(by, "nightly", c.hold(by, "nightly", "bob")) // the search must not find this adjacent token
	token := fmt.Sprint(c.hold(by, "nightly", "alice"))
	if len(token) != 16 {
		t.Fatalf("got token %s, want a clock token", token)
	}

	p := open(t, c.url(0), chromedp.EmulateViewport(360, 800))
	p.press("#semaphores button")
	p.shows("#semaphores .details", "token "+token)
	p.until(fits)
	p.press("#semaphores .details .danger")
	p.shows("#release-token", token)
	p.press("#release-confirm")
	p.shows("#count", "No locks are held.")

	p.press("#to-history")
	p.search("token", token)
	p.shows("#query-status", "1 lock,")
	p.shows("#records", "alice", "token "+token, "force-released")
	p.until(fits)
}
