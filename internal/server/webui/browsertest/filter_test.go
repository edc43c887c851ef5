package browsertest_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/semanode/sema"
)

func TestFilterStaysIfPrefixIsTooLong(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	longest := strings.Repeat("n", sema.MaxNameBytes)
	c.hold(c.client(0), longest, "alice")
	p := open(t, c.url(0)+"?prefix="+longest+"x")
	p.shows("#connection", "Request rejected")
	p.fill("#prefix", kb.End+kb.Backspace)
	p.shows("#semaphores", "alice")
	p.until(`document.getElementById('notices').children.length === 0`)
}

func TestFilterStaysIfPrefixIsDenied(t *testing.T) {
	t.Parallel()
	s := incident()
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		isDenied := strings.HasPrefix(r.URL.Path, "/v1/") && r.FormValue("prefix") == "x"
		if isDenied {
			deny(w)
		}
		return isDenied
	}
	p := open(t, s.serve(t)+"?prefix=x")
	p.shows("#notices", "permission denied")
	p.press("#to-limits") // the notice is about the locks
	p.until(`document.getElementById('notices').children.length === 0`)
	p.press("#to-locks")
	p.shows("#notices", "permission denied")
	p.fill("#prefix", kb.End+kb.Backspace)
	p.shows("#semaphores", "billing/leader")
}

func TestSearchIgnoresSpacesIfNothingMatches(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "job", "alice")
	c.hold(c.client(0), "job two", "bob")
	for _, tt := range []struct{ query, selector, want string }{
		{"?search=+alice+", "#count", "1 lock matching “alice”."},
		{"?search=job+", "#count", "1 lock matching “job ”."},
		{"?prefix=+job", "#count", "2 locks with prefix “job”."},
		{"?view=history&owner=+alice+", "#query-status", "1 lock,"},
		{"?view=history&prefix=job+", "#query-status", "1 lock,"},
		{"?view=contention&by=held&prefix=+job", "#query-status", "The top 2 names"},
	} {
		t.Run(tt.query, func(t *testing.T) {
			open(t, c.url(0)+tt.query).shows(tt.selector, tt.want)
		})
	}
}

func TestOwnerFilterIgnoresCase(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.release(by, "job", c.hold(by, "job", "Web-1"))
	c.hold(by, "job", "WEB-2")
	ctx, cancel := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	waiting.Go(func() {
		_, _ = by.AcquireWait(ctx, "job", "weB-3", time.Hour, nil) // fails when it is canceled
	})
	p := open(t, c.url(0))
	p.hasTotals("1 1 0 0")
	p.press("#to-history")
	p.search("owner", "wEb")
	p.until(`location.search.includes('owner=wEb')`)
	p.shows("#query-status", "2 locks, 1 waiter,")
}

// The API reads the token 0 as no filter.
func TestTokenZeroIsRejected(t *testing.T) {
	t.Parallel()
	p := open(t, incident().serve(t)+"?view=history&token=0")
	p.shows("#query-status", "The token must be a positive number")
}
