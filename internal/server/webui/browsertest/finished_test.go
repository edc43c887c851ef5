package browsertest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// A job that has released its lock within the minimum hold time must not look as if it were still running.
func TestFinishedLockIsNotShownAsRunning(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	take := func(name, owner string, permits int) *client.Lock {
		lock, err := by.Lock(t.Context(), name, client.LockOptions{Owner: owner, Permits: permits, AtLeast: time.Hour})
		testutil.Must(t, err)
		return lock
	}
	nightly := take("nightly", "alice", 1)
	early := take("runners", "bob", 2)
	take("runners", "carol", 2)
	p := open(t, c.url(0))
	heldFor := func(name string) string {
		return fmt.Sprintf(`document.querySelector(%q)?.innerText`, row(name)+` [data-label="Held for"]`)
	}
	p.until(`/^\d/.test(` + heldFor("nightly") + `)`)
	p.shows(row("runners"), "bob")

	testutil.Must(t, nightly.Unlock(t.Context()))
	testutil.Must(t, early.Unlock(t.Context()))
	p.until(heldFor("nightly") + ` === "finished"`)
	p.shows(row("nightly"), "alice", "released, kept until", "minimum hold time")
	p.shows(row("runners"), "carol", "1 of the others finished")
	p.until(`/^\d/.test(` + heldFor("runners") + `)`)

	p.press(`#locks-table [value="held"]`) // the longest first
	p.shows("#semaphores tr", "runners")
}
