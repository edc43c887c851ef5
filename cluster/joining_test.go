package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport"
)

// members returns the ids of all members, with or without a vote, as the leader has them.
func (h *harness) members() (ids []string) {
	h.t.Helper()
	st, err := h.leader().Backend().Status(context.Background(), transport.StatusRequest{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, n := range st.Nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// TestJoiningIsKilled kills a node at different moments while it joins, and starts it again. It must become one
// member with a vote, and leave no other member behind.
func TestJoiningIsKilled(t *testing.T) {
	t.Parallel()
	for i := range 4 {
		runSimulated(t, fmt.Sprint(i), func(t *testing.T) {
			h := startDiskHarness(t, 1, nil)
			h.prepareJoin("n2")
			for cut := range 3 {
				h.start("n2")
				time.Sleep(time.Duration(i+cut*cut*4) * time.Millisecond) // a different moment in each round
				h.kill("n2")
			}
			h.start("n2")
			h.awaitVoters("n1", "n2")
			if got := h.members(); len(got) != 2 {
				t.Fatalf("the members are %v, want n1 and n2", got)
			}
			h.remove("n2")
		})
	}
}

// TestLeaderDiesWhileANodeJoins kills the leader as soon as that has made a node a member. The next leader must give
// the node its vote, even if the node has not heard from the first one.
func TestLeaderDiesWhileANodeJoins(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		held := acquire(t, h.leader(), "kept", "me", time.Hour)
		for i, id := range []string{"n4", "n5"} {
			leader := h.leader().ID()
			h.prepareJoin(id)
			h.start(id)
			testutil.Until(t, "the leader has taken in the node", func() bool { return strings.Count(h.logs.String(), "member joined") > i })
			h.kill(leader)
			testutil.Eventually(t, id+" has a vote", func() error {
				for _, got := range h.voters() {
					if got == id {
						return nil
					}
				}
				return errors.New("it has none")
			})
			h.start(leader)
		}
		h.awaitVoters("n1", "n2", "n3", "n4", "n5")
		if info, err := h.leader().Get(context.Background(), "kept"); err != nil || info.Token != held.Token {
			t.Errorf("the hold is %+v, %v", info, err)
		}
	})
}
