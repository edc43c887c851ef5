package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// members returns the IDs of all voters and non-voters, according to the leader.
func (h *harness) members() (ids []string) {
	h.t.Helper()
	st, err := h.leader().Backend().Status(context.Background(), wire.StatusRequest{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, n := range st.Nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// A node is killed at various points while it joins. After a restart it must become a voter, and leave
// no extra member behind.
func TestJoinResumesAfterKill(t *testing.T) {
	t.Parallel()
	for i := range 4 {
		runSimulated(t, fmt.Sprint(i), func(t *testing.T) {
			h := startDiskHarness(t, 1, nil)
			h.prepareJoin("n2")
			for cut := range 3 {
				h.start("n2")
				time.Sleep(time.Duration(i+cut*cut*4) * time.Millisecond) // a different point in each round
				h.kill("n2")
			}
			h.start("n2")
			h.awaitVoters("n1", "n2")
			if got := h.members(); len(got) != 2 {
				t.Fatalf("got members %v, want n1 and n2", got)
			}
			h.remove("n2")
		})
	}
}

// The leader dies right after it adds a member. The next leader must promote the member, even if the
// first leader's response never reached it.
func TestJoinSurvivesFailover(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		held := acquire(t, h.leader(), "kept", "me", time.Hour)
		for i, id := range []string{"n4", "n5"} {
			leader := h.leader().ID()
			h.prepareJoin(id)
			h.start(id)
			testutil.Until(t, "the leader has added the member", func() bool { return strings.Count(h.logs.String(), "member joined") > i })
			h.kill(leader)
			testutil.Eventually(t, id+" is a voter", func() error {
				for _, got := range h.voters() {
					if got == id {
						return nil
					}
				}
				return errors.New("not a voter")
			})
			h.start(leader)
		}
		h.awaitVoters("n1", "n2", "n3", "n4", "n5")
		if info, err := h.leader().Get(context.Background(), "kept"); err != nil || info.Token != held.Token {
			t.Errorf("the lock was lost: %+v, %v", info, err)
		}
	})
}
