package compat_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// recordedLevel8 has the log and a snapshot of a node that has skipped terms at a restart. The state is that after
// [callers.fillLimits], in which the multi-lock is parked, and a lock whose token follows a gap. level8-last.json is that
// lock, and level8-limits.json lists the limits.
var recordedLevel8 = []recording{
	{[]string{"level8-log.tar.gz", "level8-last.json", "level8-limits.json"}, checkLevel8("level8-log.tar.gz")},
	{[]string{"level8-snapshot.tar.gz"}, checkLevel8("level8-snapshot.tar.gz")},
}

// firstSkippedTerm is lower than any term that a node has taken from its clock.
const firstSkippedTerm = 1_000_000_000

// recordLevel8 writes the files of [recordedLevel8].
func recordLevel8(t *testing.T) {
	t.Helper()
	n := newOldNode(t, "n1")
	n.serve("--peers", "n1="+n.raft)
	awaitMultiLocks(t, previous, n.grpc)
	n.process.Stop(os.Kill)
	n.serve()

	c := newCallers(t, dial(t, n.grpc))
	c.fillLimits()
	last, err := c.bob.acquire("last", 2, false)
	testutil.Must(t, err)
	writeMessage(t, previous.testdata("level8-last.json"), last)
	writeMessage(t, previous.testdata("level8-limits.json"), c.alice.limits())
	if !c.alice.isUnused("free") {
		t.Fatal("the multi-lock is not parked")
	}
	n.expectLevel(previousLevel)
	n.pack("level8-log")

	n.process = start(t, previous.path(t, "snapshotter"), n.dir, n.raft, n.grpc, recordedNamespace)
	newCallers(t, dial(t, n.grpc)).queueAtLimits(true)
	awaitSnapshot(t, n.dir)
	n.pack("level8-snapshot")
}

// awaitSnapshot waits until a data directory has a finished snapshot.
func awaitSnapshot(t *testing.T, dir string) {
	t.Helper()
	testutil.Until(t, "the node has taken a snapshot", func() bool {
		finished, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*[0-9]")) // the pattern is valid
		return len(finished) > 0
	})
}

func checkLevel8(archive string) func(*testing.T, release) {
	return func(t *testing.T, r release) {
		checkLimits(t, r.testdata("level8-limits.json"), unpack(t, r, archive))
		dir := unpack(t, r, archive)
		synctest.Test(t, func(t *testing.T) { checkSkippedTerm(t, dir) })
		checkTokenFloor(t, r, unpack(t, r, archive))
	}
}

// checkSkippedTerm must run in virtual time, which is the year 2000. A term that the node took from that clock would be too low.
func checkSkippedTerm(t *testing.T, dir string) {
	n, _ := openNode(t, cluster.Config{ID: "n1", DataDir: dir, Namespace: recordedNamespace})
	st, err := n.Backend().Status(context.Background(), wire.StatusRequest{NodeOnly: true})
	if err != nil || st.Nodes[0].Term < firstSkippedTerm {
		t.Errorf("got the status %+v, %v; want a term that continues the recorded one", st, err)
	}
}

// checkTokenFloor checks that the recorded lock keeps its token, and that the next token lies on the recorded floor.
func checkTokenFloor(t *testing.T, r release, dir string) {
	var last semav1.Info
	readMessage(t, r.testdata("level8-last.json"), &last)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(last.GetCreatedAt().AsTime().Add(time.Hour)))
		_, conn := openNode(t, cluster.Config{ID: "n1", DataDir: dir, Namespace: recordedNamespace})
		bob := newCallers(t, conn).bob
		again, err := bob.acquire("last", 2, true)
		if err != nil || again.GetToken() != last.GetToken() || !proto.Equal(again.GetCreatedAt(), last.GetCreatedAt()) {
			t.Errorf("the recorded lock is %v, %v; want %v", again, err, &last)
		}
		next, err := bob.acquire("next", 3, false)
		if err != nil || tokenLead(next) != tokenLead(&last) {
			t.Errorf("the next lock is %v, %v; want a token that has followed the clock since %v", next, err, &last)
		}
	})
}

// tokenLead returns the distance of a token from a sixteenth of its time, which is the same for all tokens on the floor.
func tokenLead(info *semav1.Info) uint64 {
	return info.GetToken() - uint64(info.GetCreatedAt().AsTime().UnixMicro())/16
}
