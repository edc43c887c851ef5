package browsertest_test

import (
	"fmt"
	"testing"
	"time"
)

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
