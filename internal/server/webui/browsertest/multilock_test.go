package browsertest_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// row returns the selector of a lock's row.
func row(name string) string { return fmt.Sprintf(`#semaphores [data-key="row %s"]`, name) }

// details returns the selector of a lock's expanded details.
func details(name string) string { return fmt.Sprintf(`#semaphores [data-key="details %s"]`, name) }

// The UI shows a reservation on a name without a holder, and the other names once the multi-lock is granted.
func TestMultiLock(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	alice := c.client(0)
	token := c.hold(alice, "runners", "alice")
	p := open(t, c.url(0))
	p.shows("#connection", "Live")

	granted := make(chan error, 1)
	go func() {
		also := sema.NewParts(sema.Part{Name: "runners", Permits: 8, Weight: 2}, sema.Part{Name: "<b>schema", Shared: true})
		_, err := c.client(0).WithTerms(sema.Terms{Also: also}).(sema.Waiter).AcquireWait(t.Context(), "env", "bob", time.Hour, nil)
		granted <- err
	}()
	p.shows(row("env"), "reserved for bob, which is waiting for runners")
	p.press(row("env") + " button")
	p.shows(details("env")+" .reservations", "bob", "reserved, waiting for runners")
	p.press(row("runners") + " button")
	p.shows(details("runners")+" .line", "bob", "multi-lock of 3 names")

	if _, err := alice.ReleaseToken(t.Context(), "runners", token); err != nil {
		t.Fatal(err)
	}
	p.shows(row("env"), "bob", "also holds runners (2 of 8 permits), <b>schema (shared)")
	p.shows(row("runners"), "bob", "also holds env, <b>schema (shared)")
	p.until(`!document.querySelector('#semaphores .reserved')`)
	if err := <-granted; err != nil {
		t.Fatal(err)
	}

	p.press(details("runners") + " .danger")
	p.shows("#release", "Also releases", "env", "<b>schema")
	p.press("#release-confirm")
	p.shows("#count", "No locks are held.")
}

// The UI shows when the last lease of a lock with a cutoff ends: one TTL after the cutoff.
func TestCutoff(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	info, err := c.client(0).WithTerms(sema.Terms{AtMost: 48 * time.Hour}).Acquire(t.Context(), "job", "alice", 24*time.Hour+time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	p := open(t, c.url(0))
	// stopsBy waits for a note whose time is d after the grant, give or take the delays of a busy machine.
	stopsBy := func(reason string, d time.Duration) {
		t.Helper()
		shown := fmt.Sprintf(`document.querySelector(%q)?.innerText.split(%q)[1]?.split("\n")[0]`,
			row("job")+" .notes", reason+", stops by ")
		p.until(fmt.Sprintf(`Math.abs(Date.parse(%s) - %d) < 600_000`, shown, info.CreatedAt.Add(d).UnixMilli()))
	}
	stopsBy("maximum hold time", 72*time.Hour)

	for _, grace := range []time.Duration{5 * time.Hour, 0} {
		body := fmt.Sprintf(`{"name": "job", "token": "%d", "grace": "%v"}`, info.Token, grace)
		reply, err := http.Post(c.url(0)+"v1/revoke", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if err := reply.Body.Close(); err != nil || reply.StatusCode != http.StatusOK {
			t.Fatalf("revoke: %s, %v", reply.Status, err)
		}
		stopsBy("revoked", 24*time.Hour+grace)
	}
}
