package compat_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/semav1"
)

// level8 is the first build with feature level 8. Its data stands in for that of the next release, which replaces it. It
// has the state after [callers.fillLimits], in which the multi-lock is parked, and a lock whose token follows a gap.
var level8 = release{"level-8"}

var level8Archives = []string{"log.tar.gz", "snapshot.tar.gz"}

// TestRecordLevel8 wrote the data of [level8]. It never replaces it.
func TestRecordLevel8(t *testing.T) {
	if _, err := os.Stat(level8.testdata(".")); !*record || err == nil {
		t.Skip("the data is recorded")
	}
	cfg := cluster.NewConfig("n1", t.TempDir(), cluster.Peer{ID: "n1", Addr: loopback.FreeAddr()})
	cfg.GRPCAddr = loopback.FreeAddr()
	open := func() (*cluster.Node, callers) {
		n, err := cluster.Open(t.Context(), cfg)
		testutil.Must(t, err)
		return n, newCallers(t, dial(t, n.GRPCAddr()))
	}

	n, c := open()
	testutil.Until(t, "the node accepts limits", func() bool {
		_, err := c.bob.setLimit("unused", 1, 1)
		return err == nil
	})
	c.fillLimits()
	info, err := c.bob.acquire("last", 2, false)
	testutil.Must(t, err)
	writeMessage(t, level8.testdata("last.json"), info)
	writeMessage(t, level8.testdata("limits.json"), c.alice.limits())
	n.Kill()
	packDirectory(t, cfg.DataDir, level8.testdata("log.tar.gz"))

	cfg.SnapshotThreshold = 1
	cfg.SnapshotInterval = time.Second
	n, c = open()
	c.queueAtLimits(true)
	testutil.Until(t, "the node has taken a snapshot", func() bool {
		finished, _ := filepath.Glob(filepath.Join(cfg.DataDir, "snapshots", "*[0-9]")) // the pattern is valid
		return len(finished) > 0
	})
	n.Kill()
	packDirectory(t, cfg.DataDir, level8.testdata("snapshot.tar.gz"))
}

func TestRecordedParkingAtLevel8(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, archive := range level8Archives {
		t.Run(archive, func(t *testing.T) { checkLimits(t, level8, unpack(t, level8, archive)) })
	}
}

// The recorded lock keeps its token, and the next token lies on the recorded floor.
func TestRecordedFloorAtLevel8(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	var last semav1.Info
	readMessage(t, level8.testdata("last.json"), &last)
	for _, archive := range level8Archives {
		t.Run(archive, func(t *testing.T) {
			dir := unpack(t, level8, archive)
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(last.GetCreatedAt().AsTime().Add(time.Hour)))
				_, conn := openNode(t, cluster.Config{ID: "n1", DataDir: dir})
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
		})
	}
}

// tokenLead returns the distance of a token from a sixteenth of its time, which is the same for all tokens on the floor.
func tokenLead(info *semav1.Info) uint64 {
	return info.GetToken() - uint64(info.GetCreatedAt().AsTime().UnixMicro())/16
}
