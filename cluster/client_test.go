package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// Each client has only one node as its endpoint. The leader and the followers must behave alike. This
// test uses real sockets and files.
func TestClientWorksThroughAnyNode(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 3, nil)
	ctx := testContext(t)
	var last uint64
	for id, node := range h.nodes {
		c := h.clientAt(node, "", false)
		name := fmt.Sprintf("through/%s", id)
		mine := acquire(t, c, name, "alice", time.Hour)
		if mine.Status != sema.Acquired || mine.Token <= last {
			t.Fatalf("%s: got %+v, want a grant with a token above %d", id, mine, last)
		}
		last = mine.Token
		if again := acquire(t, c, name, "alice", time.Hour); again.Status != sema.OwnedBySomeoneElse {
			t.Fatalf("%s: second acquire by the same owner: got %+v, want a rejection", id, again)
		}
		if renewed, err := c.Touch(ctx, name); err != nil || renewed.ExpiresAt.Before(mine.ExpiresAt) {
			t.Fatalf("%s: renew: %+v, %v", id, renewed, err)
		}
		if got, err := c.Get(ctx, name); err != nil || got.Token != mine.Token || got.Status != sema.Acquired {
			t.Fatalf("%s: get: %+v, %v", id, got, err)
		}
		if err := c.Release(ctx, name); err != nil {
			t.Fatalf("%s: release: %v", id, err)
		}
		if _, err := c.Get(ctx, name); !errors.Is(err, sema.ErrNotFound) {
			t.Fatalf("%s: get after release: got %v, want ErrNotFound", id, err)
		}
	}
}
