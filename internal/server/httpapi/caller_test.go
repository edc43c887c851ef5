package httpapi

import (
	"context"
	"testing"

	"github.com/semanode/sema"
)

func TestLeaderHeaderIsThatOfTheResponseTime(t *testing.T) {
	t.Parallel()
	for want, next := range map[string]sema.Leader{"none": {}, "self": {ID: "n1"}, "other": {ID: "n2"}, "b:1": {ID: "n2", GRPCAddr: "b:1"}} {
		leader := sema.Leader{ID: "n3", GRPCAddr: "c:1"}
		h := newHarness(t, Config{Leader: func() (sema.Leader, bool) { return leader, leader.ID == "n1" }})
		h.node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			leader = next
			return apply()
		})
		for _, path := range []string{"/v1/get?name=a", "/v1/get?unknown", "/v1/unknown"} {
			if got := h.send(t.Context(), "GET", path, "").header.Get(leaderHeader); got != want {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		}
	}
}
