package cluster_test

import (
	"testing"
	"testing/synctest"

	"github.com/semanode/sema/internal/wire"
)

// After an election, a status request can fetch the leader's address before the follower's own poll does.
func TestLeaderHintUsesAddressFromStatusRequest(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		follower := h.follower()
		synctest.Wait()
		follower.ForgetLeaderAddr()

		if _, err := follower.Backend().Status(testContext(t), wire.StatusRequest{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := follower.LeaderHint(); got != leader.GRPCAddr() {
			t.Errorf("got the leader hint %q, want %q", got, leader.GRPCAddr())
		}
	})
}
