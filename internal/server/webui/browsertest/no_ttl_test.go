package browsertest_test

import (
	"testing"
	"time"

	"github.com/semanode/sema/internal/wire"
)

// The UI marks a lock without a TTL, and shows the time left once it has one.
func TestLockWithoutTTL(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	gateway := c.client(0).Backend()
	swap := func(step wire.SwapStep) (token uint64) {
		got, err := gateway.Swap(t.Context(), wire.SwapRequest{Steps: []wire.SwapStep{step}})
		if err != nil || !got.Applied {
			t.Fatalf("got %+v, %v", got, err)
		}
		return got.Keys[0].Token
	}
	token := swap(wire.SwapStep{Name: "job", Action: wire.SwapGrant, Owner: "alice", TTL: wire.NoTTL})
	p := open(t, c.url(0))
	p.shows(row("job"), "alice", "no TTL")
	p.press(row("job") + " button")
	p.shows(details("job"), "no TTL, so it cannot be revoked", "Force release")
	p.until(`document.querySelector('.details .primary').hidden`)

	swap(wire.SwapStep{Name: "job", Token: token, Action: wire.SwapSetTTL, TTL: 30*24*time.Hour + 90*time.Minute})
	p.shows(row("job"), "30 d 1 h")
	p.shows(details("job"), "Revoke")
}
