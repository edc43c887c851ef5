package browsertest_test

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// A revocation affects only the chosen holder of a shared lock, and the dialog follows it to its end.
func TestRevokeShowsProgress(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	tokens := map[string]uint64{}
	for _, owner := range []string{"alice", "bob"} {
		info, err := c.client(0).WithTerms(sema.Terms{Shared: true}).Acquire(t.Context(), "schema", owner, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		tokens[owner] = info.Token
	}
	p := open(t, c.url(0))
	p.press(row("schema") + " button")
	p.press(`[aria-label="Revoke schema, held by bob"]`)
	p.shows("#release", "Revoke this lock?", "bob")
	p.until(`Boolean(document.querySelector('#release select').value = '1h')`) // the grace period, for bob's renewal below
	p.press("#release-confirm")
	p.shows("#release-progress", "Revoked. Waiting for the holder")
	for owner, want := range map[string]sema.CutoffReason{"alice": 0, "bob": sema.Revoked} {
		if info, err := by.TouchToken(t.Context(), "schema", tokens[owner]); err != nil || info.Cutoff().Reason != want {
			t.Errorf("renewal by %s: got %+v, %v; want the cutoff reason %v", owner, info.Cutoff(), err, want)
		}
	}
	c.release(by, "schema", tokens["bob"])
	p.shows("#release-progress", "Done.")
	p.shows(row("schema"), "alice")
}

// If the holder does not react, the revocation is done when the TTL expires.
func TestRevokeEndsWithTTL(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	swap := func(step wire.SwapStep) (token uint64) {
		got, err := c.client(0).Backend().Swap(t.Context(), wire.SwapRequest{Steps: []wire.SwapStep{step}})
		if err != nil || !got.Applied {
			t.Fatalf("got %+v, %v", got, err)
		}
		return got.Keys[0].Token
	}
	token := swap(wire.SwapStep{Name: "job", Action: wire.SwapGrant, Owner: "alice", TTL: time.Hour})
	p := open(t, c.url(0))
	p.press(row("job") + " button")
	p.press(details("job") + " .primary")
	p.press("#release-confirm")
	p.shows("#release-progress", "or for its TTL to expire")
	swap(wire.SwapStep{Name: "job", Token: token, Action: wire.SwapSetTTL, TTL: sema.MinTimeout})
	p.shows("#release-progress", "Done.")
}

// If the lock changes hands before the dialog has noticed, the new holder keeps it.
func TestRevokeSparesNextHolder(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	first := c.hold(by, "job", "alice")
	p := open(t, c.url(0))
	p.press(row("job") + " button")
	p.until(`window.fetch = ((fetch) => (url, options) => url.startsWith('v1/get') ? new Promise(() => {}) : fetch(url, options))(fetch)`)
	p.press(details("job") + " .primary")
	c.release(by, "job", first)
	next := c.hold(by, "job", "bob")
	p.shows(row("job"), "bob")
	p.press("#release-confirm")
	p.shows("#release-error", "This holder no longer holds the lock.")
	if _, err := by.TouchToken(t.Context(), "job", next); err != nil {
		t.Errorf("renewal by the next holder: %v", err)
	}
}
