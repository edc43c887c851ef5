package compat_test

import (
	"syscall"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// A cluster of the previous release keeps the feature level of an earlier one for as long as a member is down. It must still
// upgrade one node at a time, and reach the current level once that member returns.

func TestRollingUpgradeFromLevel6(t *testing.T) {
	t.Parallel()
	c := startAtLevel(t, 6)
	setLimit := c.args("limit", "job", "0", "--rpc-timeout", waitTimeout.String())
	c.finishUpgrade(6, func() {
		if code, _ := run(t, current.program(t), setLimit...); code != 1 {
			t.Errorf("a limit at level 6 exited with %d, want 1", code)
		}
	})
	command(t, current.program(t), setLimit...)
}

// At level 7, a multi-lock that waits at a pause reserves its other name. It loses that reservation with level 8, and keeps its turn.
func TestRollingUpgradeFromLevel7(t *testing.T) {
	t.Parallel()
	oldProgram := previous.program(t)
	c := startAtLevel(t, 7)
	c.run(oldProgram, "limit", "frozen", "0")
	multi := c.queue(oldProgram, "runner", "--also", "frozen")
	testutil.Until(t, "the multi-lock is queued", func() bool { return c.get("frozen").Waiting == 1 })
	var later [2]*testutil.Process
	for i := range later {
		later[i] = c.queue(oldProgram, "runner")
		testutil.Until(t, "the later request is queued", func() bool { return c.get("runner").Waiting == i+1 })
	}
	c.finishUpgrade(7, func() {
		if got := c.get("runner"); got.Waiting != 2 || got.token() != 0 {
			t.Errorf("the reserved name is %+v, want two waiters and no holder", got)
		}
		c.expectLimitsWork()
	})

	later[0].AwaitOutput()
	c.run(oldProgram, "limit", "frozen", "--clear")
	later[0].Stop(syscall.SIGTERM)
	multi.AwaitOutput() // the other waiter would keep the name
}

// absent is the member that is down in a cluster from [startAtLevel]. The other four can lose one more.
const absent = 4

// startAtLevel returns four running members of the previous release at the given feature level. A cluster forms only with
// all of its initial members, so an embedded node that supports no higher level stands in for the absent one until then.
func startAtLevel(t *testing.T, level int) *mixed {
	t.Helper()
	c := newMixed(t, previous, absent+1, nil, nil)
	for i := range absent {
		c.launch(i, previous.program(t))
	}
	peers, err := cluster.ParsePeers(c.peers())
	testutil.Must(t, err)
	cfg := cluster.NewConfig(peers[absent].ID, c.dirs[absent], peers...)
	cfg.Host.Level = level
	cfg.Logger = nil
	standIn, err := cluster.Open(t.Context(), cfg)
	testutil.Must(t, err)
	defer standIn.Close()
	c.awaitLevel(level)
	return c
}

// finishUpgrade upgrades the running members of a cluster from [startAtLevel], and then starts the absent one. It calls
// check after each restart, under old and new leaders. A holder and its waiter must outlast all steps.
func (c *mixed) finishUpgrade(level int, check func()) {
	c.t.Helper()
	oldProgram := previous.program(c.t)
	program := current.program(c.t)
	holder := c.lock(oldProgram, "old")
	waiter := c.queue(program, "old")
	testutil.Until(c.t, "the waiter is queued", func() bool { return c.get("old").Waiting == 1 })
	before := c.get("old")

	for _, step := range []upgradeStep{{0, 3}, {1, 0}, {2, 3}, {3, 1}} {
		c.run(program, "status", "--fault-tolerant", "--rpc-timeout", waitTimeout.String())
		c.advance(step)
		c.awaitLevel(level)
		if got := c.get("old"); got != before {
			c.t.Errorf("%+v: the lock is %+v, want %+v", step, got, before)
		}
		c.watch(program)
		check()
	}

	c.launch(absent, program)
	c.awaitLevel(fsm.Level)
	if !holder.Running() {
		c.t.Errorf("%s has lost its lock", holder.Cmd)
	}
	holder.Stop(syscall.SIGTERM)
	waiter.AwaitOutput()
	if got := c.get("old"); got.token() <= before.token() {
		c.t.Errorf("the next holder is %+v, after %+v", got, before)
	}
}
