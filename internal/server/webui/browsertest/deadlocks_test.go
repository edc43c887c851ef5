package browsertest_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// A new leader reports no deadlocks for about two seconds, which is at most two polls.
func TestDeadlockReportOutlastsLeaderChange(t *testing.T) {
	t.Parallel()
	var emptyReports atomic.Int32 // that are still to be sent
	s := incident()
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/deadlocks" || emptyReports.Load() == 0 {
			return false
		}
		emptyReports.Add(-1)
		fmt.Fprint(w, `{"deadlocks": []}`)
		return true
	}
	p := open(t, s.serve(t))
	p.hasTotals("1 1 0 1")
	p.until(`!new MutationObserver(() => { window.wasHidden ||= deadlocks.hidden }).observe(deadlocks, {attributes: true})`)

	emptyReports.Store(2)
	p.hasTotals("1 1 0 ?")
	p.shows("#deadlocks", "while its job holds accounts", "may be out of date")
	p.hasTotals("1 1 0 1")
	p.until(`!window.wasHidden`)
	p.shows("#deadlocks", "revoke its holder")

	emptyReports.Store(1000)
	p.hasTotals("1 1 0 0")
	p.hides("#deadlocks")
}

func TestTotalOfDeadlocksFollowsFilters(t *testing.T) {
	t.Parallel()
	address := incident().serve(t)
	p := open(t, address)
	for query, want := range map[string]string{
		"?prefix=acc": "0 0 0 1", "?search=JOB-B": "0 0 0 1", "?prefix=billing/": "1 1 0 0", "?prefix=acc&search=other": "0 0 0 0",
	} {
		p.navigate(address + query)
		p.shows("#deadlocks", "1 suspected deadlock")
		p.hasTotals(want)
	}
}

func TestDeadlockNamesLeadToRevocation(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.deadlock(c.client(0), c.client(0))
	p := open(t, c.url(0)+"?view=history")
	p.press(`#deadlocks a[href*="accounts"]`)
	p.press(details("accounts") + " .primary")
	p.shows("#release", "Revoke this lock?", "accounts", "job-a")
}

func TestResolvedDeadlockAdvisesNoRevocation(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	p := open(t, c.url(0))
	end := c.deadlock(c.client(0), c.client(0))
	p.shows("#deadlocks", "while its job holds accounts", "revoke its holder")
	p.until(`!new MutationObserver(() => {
		if (deadlocks.innerText.includes('may be out of date')) window.outdatedText ??= deadlocks.innerText;
	}).observe(deadlocks, {attributes: true, subtree: true})`)
	end()
	p.until(`window.outdatedText`)
	if text := p.value(`outdatedText`); strings.Contains(text, "revoke") {
		t.Errorf("the report of a resolved deadlock advises a revocation:\n%s", text)
	}
}
