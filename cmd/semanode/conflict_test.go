//go:build unix

package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

func TestConflictExitCode(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	l.acquire("held")
	l.lock("finished", []string{"--at-least", "1d"}, "true").want(exitOK, "")
	l.lock("held", strings.Fields("--wait 0 -E 0"), "echo ran").want(0, "", `"held" is held by`)
	l.lock("held", strings.Fields("--wait 0 -q -E 9"), "echo ran").want(9, "")
	l.lock("finished", strings.Fields("--wait 0 -E 9"), "echo ran").want(9, "", "minimum hold time")
	l.lock("free", strings.Fields("--wait 0 -E 9"), "exit 5").want(5, "")
	for _, code := range []string{"-1", "256"} {
		l.lock("held", []string{"-E", code}, "echo ran").want(exitUsage, "", "want 0 to 255")
	}
	inherited := map[string]string{"SEMANODE_CONFLICT_EXIT_CODE": "0", endpointsEnv: l.endpoints}
	for line, want := range map[string]int{
		"acquire held": exitBusy, "acquire held -E 9": 9, "acquire held -E 0": 0, "acquire other -E 9": exitOK,
		"acquire held -E 256": exitUsage,
	} {
		if r := runInProcess(t, inherited, strings.Fields(line)...); r.code != want {
			t.Errorf("%s: got %+v, want exit code %d", line, r, want)
		}
	}
}

// The conflict code needs a refusal from the cluster. In particular, the holder that a waiter last saw is not enough.
func TestConflictExitCodeNeedsRefusal(t *testing.T) {
	t.Parallel()
	const conflict = 9
	wait := responseTime.String()
	type check struct {
		name string
		p    *process
		want int
	}
	var checks []check
	for _, tc := range []struct {
		name, wait    string
		refusal       error // the response to an acquire that does not wait; nil lets the node respond
		holderLeaves  bool  // when the waiter gives up
		lock, acquire int
	}{
		{"still busy", wait, nil, false, conflict, conflict},
		{"holder left unnoticed", wait, nil, true, exitOK, exitOK},
		{"limit after the wait", wait, &sema.LimitError{Of: "requests"}, false, exitFailed, exitFailed},
		{"denied", "0", &sema.DeniedError{Right: "acquire"}, false, exitFailed, exitFailed},
		{"full", "0", &sema.FullError{Of: "memory"}, false, exitFailed, exitFailed},
		{"no usable response", "0", errors.Join(sema.ErrOutcomeUnknown, errors.New("received message larger than max (1 vs. 0)")),
			false, exitNotAcquired, exitFailed},
	} {
		node, c, endpoint, _ := serveFake(t, "127.0.0.1:0")
		for _, name := range []string{"a", "b"} {
			_, err := c.Acquire(testContext(t), name, "holder", time.Hour)
			must(t, err)
		}
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			switch req := req.(type) {
			case wire.AcquireRequest:
				if tc.refusal != nil {
					return tc.refusal
				}
			case wire.ReleaseRequest:
				if tc.holderLeaves {
					defer node.End(req.Name)
				}
			}
			return apply()
		})
		flags := []string{"--endpoints", endpoint, "-E", "9", "--wait", tc.wait}
		checks = append(checks,
			check{"lock: " + tc.name, start(t, append(append([]string{"lock", "a"}, flags...), "true")...), tc.lock},
			check{"acquire: " + tc.name, start(t, append([]string{"acquire", "b"}, flags...)...), tc.acquire})
	}
	for _, c := range checks {
		if r := c.p.result(); r.code != c.want {
			t.Errorf("%s: got %+v, want exit code %d", c.name, r, c.want)
		}
	}
}

// deadlockedNode reports a deadlock to every waiter and to every query.
type deadlockedNode struct{ *fakenode.Node }

var crossedLocks = sema.Deadlock{Waiters: []sema.DeadlockWaiter{
	{Owner: "x", Holds: []string{"a"}, WaitingFor: "b"}, {Owner: "y", Holds: []string{"b", "c"}, WaitingFor: "a"}}}

func (n deadlockedNode) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	return n.Node.Wait(ctx, req, func(p sema.Place) {
		p.Deadlock = &crossedLocks
		onPosition(p)
	})
}

func (n deadlockedNode) Deadlocks(ctx context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	_, err := n.Node.Deadlocks(ctx, req)
	return []sema.Deadlock{crossedLocks}, err
}

// startDeadlockedNode starts a deadlockedNode on which the locks a to d are held.
func startDeadlockedNode(t *testing.T) (node *fakenode.Node, endpoint string) {
	node = new(fakenode.Node)
	endpoint, _ = serveBackend(t, "127.0.0.1:0", deadlockedNode{node})
	c := newClient(t, endpoint)
	for _, name := range []string{"a", "b", "c", "d"} {
		_, err := c.Acquire(testContext(t), name, "holder", time.Hour)
		must(t, err)
	}
	return node, endpoint
}

func TestDeadlockIsNotAConflict(t *testing.T) {
	t.Parallel()
	_, endpoint := startDeadlockedNode(t)
	flags := []string{"a", "--endpoints", endpoint, "-E", "0", "--wait", responseTime.String()}
	for p, want := range map[*process]int{
		start(t, append(append([]string{"lock"}, flags...), "true")...): exitNotAcquired,
		start(t, append([]string{"acquire"}, flags...)...):              exitBusy,
	} {
		if r := p.result(); r.code != want {
			t.Errorf("got %+v, want exit code %d", r, want)
		}
	}
}

func TestListMarksDeadlocks(t *testing.T) {
	t.Parallel()
	node, endpoint := startDeadlockedNode(t)
	start(t, "acquire", "a", "--wait", "1h", "--endpoints", endpoint).waitForStderr("waiting in the queue")
	check := func(flags, mark string, marks int, stderr string) {
		t.Helper()
		r := runInProcess(t, map[string]string{endpointsEnv: endpoint}, strings.Fields("list "+flags)...)
		unexpectedStderr := stderr == "" && r.portableStderr() != ""
		if r.code != exitOK || strings.Count(r.stdout, mark) != marks || !strings.Contains(r.stderr, stderr) || unexpectedStderr {
			t.Errorf("list %s: got %+v, want %q %d times, and %q on stderr", flags, r, mark, marks, stderr)
		}
	}
	check("", "suspected deadlock", 3, `"semanode deadlocks"`)
	check("-o json", `"suspectedDeadlock":true`, 3, `"semanode deadlocks"`)
	check("--stale", "deadlock", 0, "")
	check("d", "HELD SINCE", 0, "deadlock")
	check("d --wide", "HELD SINCE", 1, "deadlock")
	for _, err := range []error{sema.ErrUpgrading, &sema.DeniedError{Right: "read"}} {
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.DeadlocksRequest); ok {
				return err
			}
			return apply()
		})
		check("", "holder", 4, "cannot check for deadlocks")
		check("d", "holder", 1, "") // no lock has waiters
	}
}
