package browsertest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

func TestSemaphoreCountsExpiredHolders(t *testing.T) {
	t.Parallel()
	expired := cannedHolder("crashed", -time.Minute)
	working := cannedHolder("working", 90*time.Minute+30*time.Second)
	working["holderToken"] = "2"
	locks := append(cannedLocks(working, numbered("pool/%d", 10)...),
		object{"name": "pool/first", "holding": 2, "waiting": 0, "holders": []object{expired, working}},
		object{"name": "pool/second", "holding": 2, "waiting": 0, "holders": []object{working, expired}})
	p := open(t, scene{status: incident().status, semaphores: locks}.serve(t)+"?prefix=pool/")
	for _, name := range []string{"pool/first", "pool/second"} {
		p.shows(row(name)+` [data-label="Time left"]`, "1 h 30 min", "1 of 2 expired")
		p.shows(row(name), "working")
	}
	p.navigate(strings.TrimSuffix(p.location(), "?prefix=pool/"))
	p.press(group("pool/") + " button")
	p.shows(groupDetails("pool/")+" .notable li", "pool/first", "1 of 2 expired")
}

func TestTimeLeftSortsSoonestFirstAndIgnoresRenewals(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	tokens := map[string]uint64{}
	acquire := func(name string, ttl time.Duration) {
		info, err := by.Acquire(t.Context(), name, "alice", ttl)
		testutil.Must(t, err)
		tokens[name] = info.Token
	}
	acquire("c", time.Hour)
	acquire("a", time.Hour+time.Millisecond) // the UI would sort two grants of the same millisecond by name
	acquire("b", 2*time.Hour)
	acquire("d", 10*time.Minute)
	// A renewal that the page displays proves that it has polled since the sort.
	renew := func(p tab, name string) {
		_, err := by.TouchToken(t.Context(), name, tokens[name])
		testutil.Must(t, err)
		p.shows(row(name), "· renewed")
	}
	p := open(t, c.url(0))
	p.press(`#locks-table [value="left"]`)
	p.hasRows("d c a b")
	renew(p, "b")
	renew(p, "c")
	p.hasRows("d c a b")
	p.shows("#order-note", "Renewals do not move the rows.")
	p.press(`#locks-table [value="left"]`)
	p.hasRows("b c a d")
}

// The hold time of an expired lock ends at its expiry, in the table and in its sort order.
func TestExpiredLockStopsCounting(t *testing.T) {
	t.Parallel()
	lock := func(name string, age, ttl time.Duration) object {
		granted := time.Now().Add(-age)
		return object{"name": name, "holding": 1, "waiting": 0, "holders": []object{
			{"owner": "alice", "holderToken": "1", "timeout": ttl.String(), "createdAt": granted,
				"expiresAt": granted.Add(ttl), "expired": ttl < age}}}
	}
	s := scene{status: incident().status, semaphores: []object{
		lock("abandoned", 72*time.Hour, 2*time.Second), lock("running", 24*time.Hour, 48*time.Hour)}}
	p := open(t, s.serve(t))
	for name, want := range map[string]string{"abandoned": "2 s", "running": "1 d"} {
		p.until(fmt.Sprintf(`document.querySelector(%q)?.innerText === %q`, row(name)+` [data-label="Held for"]`, want))
	}
	p.press(`#locks-table [value="held"]`)
	p.shows("#semaphores tr", "running")
}
