package compat_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// level7 is the first build with limits. It has recorded the state after [callers.fillLimits] as a backup and as two
// data directories: one has the limits in its log, and the other in a snapshot.
var level7 = release{"level-7"}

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

// fillLimits leaves a name whose two holders exceed its limit, a paused name, an unused name with a limit, and a cleared one.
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
}

// TestRecordLimits wrote the data of [level7]. It never replaces it.
func TestRecordLimits(t *testing.T) {
	if _, err := os.Stat(level7.testdata(".")); !*record || err == nil {
		t.Skip("the data is recorded")
	}
	program := level7.program(t)
	backup := level7.testdata("limits.backup")
	founded := newOldNode(t, "n1")
	founded.from = level7
	founded.serve("--peers", "n1="+founded.raft)
	c := newCallers(t, dial(t, founded.grpc))
	c.fillLimits()
	writeMessage(t, level7.testdata("limits.json"), c.alice.limits())
	command(t, program, "snapshot", "save", backup, "--endpoints", founded.grpc)
	founded.pack("founded")

	restored := newOldNode(t, "n1")
	restored.from = level7
	command(t, program, "snapshot", "restore", backup, "--id", "n1", "--data-dir", restored.dir, "--peers", "n1="+restored.raft)
	restored.serve()
	restored.pack("restored")
}

func TestRecordedLimits(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, directory := range map[string]func(*testing.T) string{
		"log":      func(t *testing.T) string { return unpack(t, level7, "founded.tar.gz") },
		"snapshot": func(t *testing.T) string { return unpack(t, level7, "restored.tar.gz") },
		"backup":   restoreLimits,
	} {
		t.Run(name, func(t *testing.T) {
			dir := directory(t)
			synctest.Test(t, func(t *testing.T) {
				_, conn := openNode(t, cluster.Config{ID: "n1", DataDir: dir, Namespace: recordedNamespace})
				checkLimits(t, conn)
			})
		})
	}
}

func restoreLimits(t *testing.T) (dir string) {
	backup, err := os.ReadFile(level7.testdata("limits.backup"))
	testutil.Must(t, err)
	dir = filepath.Join(t.TempDir(), "restored")
	cfg := cluster.RestoreConfig{ID: "n1", DataDir: dir, Peers: []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:7373"}}}
	_, err = cluster.Restore(t.Context(), cfg, bytes.NewReader(backup))
	testutil.Must(t, err)
	return dir
}

// checkLimits checks that the state after [callers.fillLimits] is intact and enforced.
func checkLimits(t *testing.T, conn *grpc.ClientConn) {
	c := newCallers(t, conn)
	if r := c.alice.mustSetLimit("pool", 1, 3); !r.GetRepeated() {
		t.Errorf("a duplicate of the first change returned %v", r)
	}
	var want semav1.ListLimitsResponse
	readMessage(t, level7.testdata("limits.json"), &want)
	if got := c.alice.limits(); !proto.Equal(got, &want) {
		t.Errorf("the limits are\n%v, want\n%v", got, &want)
	}
	late := c.as("late", weighted(1))
	if info, err := late.acquire("pool", 1, false); err != nil || info.GetOwner() != "first" || info.GetSharing().GetHolders() != 2 {
		t.Errorf("a try of the limited name returned %v, %v", info, err)
	}
	if info, err := late.acquire("paused", 2, false); err != nil || info.GetWaitingFor() != sema.PausedName {
		t.Errorf("a try of the paused name returned %v, %v", info, err)
	}
	late.mustAcquire("cleared", 3, false)
}

// The first limit waits until no node runs abcf784b. The commands of that release then obey a pause.
func TestRollingUpgradeDelaysFirstLimit(t *testing.T) {
	t.Parallel()
	oldProgram := previous.program(t)
	c := startMixed(t, previous, nil, nil)
	operator := newCallers(t, dial(t, c.grpc[0])).alice
	for _, step := range upgradeSteps[:len(upgradeSteps)-1] {
		c.advance(step)
		_, err := operator.setLimit("job", 1, 0)
		if !errors.Is(err, sema.ErrUpgrading) {
			t.Fatalf("after the step %+v: got %v, want ErrUpgrading", step, err)
		}
		if newLeader := step.leader == 0; newLeader && !strings.Contains(err.Error(), "n3 (older version)") {
			t.Errorf("the error does not name the old node: %v", err)
		}
	}
	c.advance(upgradeSteps[len(upgradeSteps)-1])
	operator.mustSetLimit("job", 1, 0)
	if code, _ := run(t, oldProgram, c.args("acquire", "job")...); code != 3 {
		t.Errorf("a try of the paused name exited with %d, want 3", code)
	}
	waiter := c.queue(oldProgram, "job")
	testutil.Until(t, "the waiter is queued", func() bool { return c.get("job").Waiting == 1 })
	operator.clearLimit("job")
	waiter.AwaitOutput()
}
