package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

func TestLeaderGrantsAndFollowerRedirects(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		first := acquire(t, leader, "job", "alice", 30*time.Second)
		if first.Status != sema.Acquired || first.Token == 0 {
			t.Fatalf("first acquire: %+v", first)
		}
		if again := acquire(t, leader, "job", "alice", 30*time.Second); again.Status != sema.OwnedBySomeoneElse || again.Token != first.Token {
			t.Fatalf("second acquire by the same owner: got %+v, want a rejection", again)
		}
		ctx := context.Background()
		if err := leader.Release(ctx, "job"); err != nil {
			t.Fatal(err)
		}
		if second := acquire(t, leader, "job", "bob", time.Second); second.Token <= first.Token {
			t.Fatalf("got token %d, want more than %d", second.Token, first.Token)
		}
		_, err := h.follower().Acquire(ctx, "job", "carol", time.Second)
		if notLeader, ok := errors.AsType[*sema.NotLeaderError](err); !ok || notLeader.Leader.ID != leader.ID() {
			t.Fatalf("acquire on a follower: got %v, want a NotLeaderError with the leader", err)
		}
	})
}

// A planned shutdown must not log errors, which could trigger an alert.
func TestCloseLogsNoErrors(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		stopped := h.follower().ID()
		before := len(h.logs.String())
		h.close(stopped)
		synctest.Wait() // Logging is asynchronous.
		for line := range strings.Lines(h.logs.String()[before:]) {
			// Raft logs this error if the shutdown interrupts a request. It cannot be suppressed.
			if strings.Contains(line, "[ERROR] "+stopped) && !strings.Contains(line, raft.ErrTransportShutdown.Error()) {
				t.Errorf("%s", line)
			}
		}
	})
}

// Nodes log no warnings while another node restarts, but do warn if there is no leader for a long time.
func TestRestartLogsNoWarnings(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		before := len(h.logs.String())
		leader := h.leader().ID()
		h.kill(leader)
		h.start(leader)
		h.leader()
		synctest.Wait() // Logging is asynchronous.
		for line := range strings.Lines(h.logs.String()[before:]) {
			if (strings.Contains(line, "[ERROR]") || strings.Contains(line, "[WARN]")) && !strings.Contains(line, "] "+leader) {
				t.Errorf("%s", line)
			}
		}
		for _, id := range []string{"n1", "n2"} {
			h.kill(id)
		}
		h.awaitLog("no leader: check")
	})
}
