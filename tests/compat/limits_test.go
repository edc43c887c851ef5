package compat_test

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// recordedLimits has the state after [callers.fillLimits] in a log, in a snapshot and in a backup. limits.json lists the
// limits that the node reported.
var recordedLimits = []recording{
	{[]string{"limits-log.tar.gz", "limits.json"}, func(t *testing.T, r release) {
		checkLimits(t, r.testdata("limits.json"), unpack(t, r, "limits-log.tar.gz"))
	}},
	{[]string{"limits-snapshot.tar.gz"}, func(t *testing.T, r release) {
		checkLimits(t, r.testdata("limits.json"), unpack(t, r, "limits-snapshot.tar.gz"))
	}},
	{[]string{"limits.backup"}, func(t *testing.T, r release) {
		checkLimits(t, r.testdata("limits.json"), restore(t, r, "limits.backup"))
	}},
}

// setLimit sends the client's change of a limit with sequence number seq.
func (c caller) setLimit(name string, seq uint64, permits uint32) (*semav1.SetLimitResponse, error) {
	r, err := semav1.NewLimiterClient(c.conn).SetLimit(c.context(), &semav1.SetLimitRequest{Name: name, Owner: c.name,
		Change: &semav1.SetLimitRequest_Permits{Permits: permits}, Attempt: c.attempt(seq, false)})
	return r, wire.ErrorFromStatus(err)
}

func (c caller) mustSetLimit(name string, seq uint64, permits uint32) *semav1.SetLimitResponse {
	c.t.Helper()
	r, err := c.setLimit(name, seq, permits)
	testutil.Must(c.t, err)
	return r
}

func (c caller) clearLimit(name string) {
	c.t.Helper()
	request := &semav1.SetLimitRequest{Name: name, Change: &semav1.SetLimitRequest_Clear{Clear: true}}
	_, err := semav1.NewLimiterClient(c.conn).SetLimit(c.context(), request)
	testutil.Must(c.t, err)
}

func (c caller) limits() *semav1.ListLimitsResponse {
	c.t.Helper()
	r, err := semav1.NewLimiterClient(c.conn).ListLimits(c.context(), &semav1.ListLimitsRequest{})
	testutil.Must(c.t, err)
	return r
}

// fillLimits leaves a throttled name whose two holders exceed its limit, a paused name, an unused name with a limit, and a
// cleared one. The first two have waiters.
func (c callers) fillLimits() {
	c.t.Helper()
	c.as("first", weighted(1)).mustAcquire("pool", 1, false)
	c.as("second", weighted(1)).mustAcquire("pool", 1, false)
	c.alice.mustSetLimit("pool", 1, 3)
	c.alice.mustSetLimit("pool", 2, 1)
	c.alice.mustSetLimit("paused", 3, 0)
	c.alice.mustSetLimit("unused", 4, sema.MaxPermits)
	c.alice.mustSetLimit("cleared", 5, 0)
	c.alice.clearLimit("cleared")
	c.queueAtLimits(false)
}

// queueAtLimits queues a waiter for the throttled name, and a multi-lock for a free name and the paused one. With retry,
// they resume their existing queue positions.
func (c callers) queueAtLimits(retry bool) {
	c.t.Helper()
	first, _ := c.as("throttled", weighted(1)).enqueue("pool", retry)
	second, _ := c.as("paused", also(&semav1.Part{Name: "paused"})).enqueue("free", retry)
	if first != 1 || second != 1 {
		c.t.Fatalf("the waiters have the queue positions %d and %d, want 1 and 1", first, second)
	}
}

// recordLimits writes the files of [recordedLimits].
func recordLimits(t *testing.T) {
	t.Helper()
	program := previous.program(t)
	backup := previous.testdata("limits.backup")
	founded := newOldNode(t, "n1")
	founded.serve("--peers", "n1="+founded.raft)
	awaitMultiLocks(t, previous, founded.grpc)
	c := newCallers(t, dial(t, founded.grpc))
	c.fillLimits()
	writeMessage(t, previous.testdata("limits.json"), c.alice.limits())
	command(t, program, "snapshot", "save", backup, "--force", "--endpoints", founded.grpc)
	founded.expectLevel(previousLevel)
	founded.pack("limits-log")

	restored := newOldNode(t, "n1")
	command(t, program, "snapshot", "restore", backup, "--id", "n1", "--data-dir", restored.dir, "--peers", "n1="+restored.raft)
	restored.serve()
	newCallers(t, dial(t, restored.grpc)).queueAtLimits(true)
	restored.expectLevel(previousLevel)
	restored.pack("limits-snapshot")
}

// checkLimits starts a node on dir, and checks that the state after [callers.fillLimits] is intact and enforced. The file
// recorded lists the limits that the release reported.
func checkLimits(t *testing.T, recorded, dir string) {
	var want semav1.ListLimitsResponse
	readMessage(t, recorded, &want)
	synctest.Test(t, func(t *testing.T) {
		_, conn := openNode(t, cluster.Config{ID: "n1", DataDir: dir, Namespace: recordedNamespace})
		c := newCallers(t, conn)
		if r := c.alice.mustSetLimit("pool", 1, 3); !r.GetRepeated() {
			t.Errorf("a duplicate of the first change returned %v", r)
		}
		if got := c.alice.limits(); !proto.Equal(got, &want) {
			t.Errorf("the limits are\n%v, want\n%v", got, &want)
		}
		late := c.as("late", weighted(1))
		info, err := late.acquire("pool", 1, false)
		if err != nil || info.GetOwner() != "first" || info.GetSharing().GetHolders() != 2 {
			t.Errorf("a try of the throttled name returned %v, %v", info, err)
		}
		late.expectPaused("paused", 2)
		late.mustAcquire("cleared", 3, false)

		// Before feature level 8, the multi-lock had reserved its first name. The node raises the level by itself.
		testutil.Until(t, "the multi-lock has no reservation", func() bool { return c.alice.isUnused("free") })
		token := late.mustAcquire("free", 4, false)
		c.as("later", nil).enqueue("free", false)

		// No client resumes the recorded waiters, so their grants prove that the stored queues are intact.
		c.alice.clearLimit("pool")
		c.alice.clearLimit("paused")
		late.release("free", token)
		c.alice.expectHolder("pool", "throttled")
		c.alice.expectHolder("paused", "paused")
		c.alice.expectHolder("free", "paused")
	})
}

// isUnused reports whether a name has no holder, waiter or reservation.
func (c caller) isUnused(name string) bool {
	_, err := c.sema.Get(c.context(), &semav1.GetRequest{Name: name})
	return errors.Is(wire.ErrorFromStatus(err), sema.ErrNotFound)
}

// expectHolder checks that owner is one of the holders of a name.
func (c caller) expectHolder(name, owner string) {
	c.t.Helper()
	r, err := c.sema.Get(c.context(), &semav1.GetRequest{Name: name, Holders: 10})
	hasOwner := func(info *semav1.Info) bool { return info.GetOwner() == owner }
	if err != nil || !slices.ContainsFunc(r.GetHolders(), hasOwner) {
		c.t.Errorf("%s is %v, %v; want the holder %s", name, r, err, owner)
	}
}

// expectPaused checks that the client's acquire with sequence number seq is refused because of a pause.
func (c caller) expectPaused(name string, seq uint64) {
	c.t.Helper()
	if info, err := c.acquire(name, seq, false); err != nil || info.GetWaitingFor() != sema.PausedName {
		c.t.Errorf("a try of the paused name returned %v, %v", info, err)
	}
}

// checkFirstLimit checks that a cluster that has never had a limit accepts one.
func (c callers) checkFirstLimit() {
	c.t.Helper()
	operator := c.as("first-limit", nil)
	operator.mustSetLimit("first-limit", 1, 0)
	operator.expectPaused("first-limit", 2)
}

// A pause from before the upgrade stays in force at every step, and the commands of both versions can change limits. A
// multi-lock that waits at a pause stays parked, and keeps its turn.
func TestRollingUpgradeKeepsLimits(t *testing.T) {
	t.Parallel()
	oldProgram := previous.program(t)
	c := startMixed(t, previous, nil, nil)
	c.awaitLevel(previousLevel)
	c.run(oldProgram, "limit", "job", "0")
	waiter := c.queue(oldProgram, "job")
	testutil.Until(t, "the waiter is queued", func() bool { return c.get("job").Waiting == 1 })
	c.run(oldProgram, "limit", "frozen", "0")
	multi := c.queue(oldProgram, "runner", "--also", "frozen")
	testutil.Until(t, "the multi-lock is queued", func() bool { return c.get("frozen").Waiting == 1 })
	passing := c.lock(oldProgram, "runner")
	c.queue(oldProgram, "runner")
	testutil.Until(t, "the later request is queued", func() bool { return c.get("runner").Waiting == 1 })
	before := [3]hold{c.get("job"), c.get("frozen"), c.get("runner")}

	for _, step := range upgradeSteps {
		c.advance(step)
		if got := [3]hold{c.get("job"), c.get("frozen"), c.get("runner")}; got != before {
			t.Errorf("%+v: the names are %+v, want %+v", step, got, before)
		}
		c.expectLimitsWork()
	}
	c.run(oldProgram, "limit", "job", "--clear")
	waiter.AwaitOutput()

	c.run(oldProgram, "limit", "frozen", "--clear")
	passing.Stop(syscall.SIGTERM)
	multi.AwaitOutput() // the later request would keep the name
}

// expectLimitsWork checks that the commands of both versions can pause a name, and clear its limit.
func (c *mixed) expectLimitsWork() {
	c.t.Helper()
	for _, by := range []string{previous.program(c.t), current.program(c.t)} {
		c.run(by, "limit", "other", "0")
		if code, _ := run(c.t, by, c.args("acquire", "other")...); code != 3 {
			c.t.Errorf("a try of a paused name exited with %d, want 3", code)
		}
		c.run(by, "limit", "other", "--clear")
	}
}
