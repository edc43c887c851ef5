package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

func snapshotOften(c *cluster.Config) {
	c.LogStore = cheapStore
	c.SnapshotThreshold = 1
	c.SnapshotInterval = time.Second
	c.TrailingLogs = 1
}

// runJob holds a name for a second, and returns a query for the middle of that time.
func (h *harness) runJob(name string) sema.HistoryQuery {
	h.t.Helper()
	c := h.client()
	acquire(h.t, c, name, "cron", time.Minute)
	at := time.Now().Add(500 * time.Millisecond)
	time.Sleep(time.Second)
	if err := c.Release(testContext(h.t), name); err != nil {
		h.t.Fatal(err)
	}
	return sema.HistoryQuery{Prefix: name, Exact: true, Since: at, Until: at}
}

// missJob runs a job while a node is down, so that the node receives it in a snapshot.
func (h *harness) missJob(id, name string) sema.HistoryQuery {
	h.t.Helper()
	h.kill(id)
	q := h.runJob(name)
	h.runJob(name + "/next")
	time.Sleep(3 * time.Second)
	h.start(id)
	time.Sleep(15 * time.Second) // Raft backs off while a node is down.
	return q
}

func (h *harness) historyAt(n *cluster.Node, q sema.HistoryQuery) sema.History {
	h.t.Helper()
	got, err := localClient(h.t, n).History(testContext(h.t), q)
	if err != nil {
		h.t.Fatal(err)
	}
	return got
}

func TestHistoryAccountsForEveryLockUnderChaos(t *testing.T) {
	for seed := range testutil.Scale[uint64](1, 8) {
		runSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 0))
			h := startDiskHarness(t, 3, snapshotOften)
			var jobs []sema.HistoryQuery
			faults := []string{"snapshot", "snapshot", "damage", "damage", "damage", "restore"}
			chance.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
			for i, fault := range faults {
				id := fmt.Sprint("n", 1+chance.IntN(3))
				name := fmt.Sprint("job", i)
				switch fault {
				case "snapshot":
					jobs = append(jobs, h.missJob(id, name))
				case "damage":
					jobs = append(jobs, h.runJob(name))
					time.Sleep(time.Duration(chance.IntN(3000)) * time.Millisecond)
					h.kill(id)
					paths, _ := filepath.Glob(filepath.Join(h.cfgs[id].DataDir, "history", "*")) // the pattern is valid
					if err := os.Truncate(paths[chance.IntN(len(paths))], chance.Int64N(100)); err != nil {
						t.Fatal(err)
					}
					h.start(id)
				case "restore":
					file := takeBackup(t, h.client())
					jobs = append(jobs, h.runJob(name))
					h.closeAll()
					h, _ = h.restoreAll(file, nil)
					for id := range h.cfgs {
						h.configure(id, snapshotOften)
					}
					h.startAll()
				}
				time.Sleep(15 * time.Second)
				for _, n := range h.nodes {
					for _, q := range jobs {
						for _, q.Stale = range []bool{false, true} {
							got := h.historyAt(n, q)
							if len(got.Records) != 1 && !slices.ContainsFunc(got.Coverage.Gaps, func(g sema.HistoryGap) bool { return g.To.After(q.Since) }) {
								t.Fatalf("after %v, %s has no record or gap for %+v: %+v", faults[:i+1], n.ID(), q, got)
							}
						}
					}
				}
			}
		})
	}
}

func TestLeaderWithGapUsesHistoryOfAnotherNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startDiskHarness(t, 3, snapshotOften)
		lead := func(id string) *cluster.Node {
			t.Helper()
			if h.leader().ID() != id {
				if _, err := h.client().TransferLeadership(testContext(t), id); err != nil {
					t.Fatal(err)
				}
			}
			testutil.Until(t, id+" leads", h.nodes[id].IsLeader)
			return h.nodes[id]
		}
		first := h.missJob("n1", "first")
		if got := h.historyAt(lead("n1"), sema.HistoryQuery{Prefix: "first", Stale: true}); len(got.Records) > 0 {
			t.Fatalf("n1 did not miss the job: %+v", got)
		}
		h.runJob("latest")
		for _, q := range []sema.HistoryQuery{first, {Prefix: "latest"}} { // The other node must not lag behind.
			if got := h.historyAt(lead("n1"), q); len(got.Records) != 1 || len(got.Coverage.Gaps) > 0 || got.Coverage.Node != "n2" {
				t.Errorf("%s: got %+v, want the record from n2", q.Prefix, got)
			}
		}
		ranking, err := h.client().Rank(testContext(t), first, sema.ByHeld)
		if err != nil || len(ranking.Names) != 1 || len(ranking.Coverage.Gaps) > 0 {
			t.Errorf("got %+v, %v; want a complete ranking", ranking, err)
		}

		// No running node has everything, so the leader keeps its own records and names the other node.
		// n2 first takes a snapshot, which saves its history. Otherwise its own gap could begin where that of n1 ends.
		applied := h.leader().AppliedIndex()
		testutil.Until(t, "n2 has a snapshot with the latest job", func() bool {
			index, err := strconv.ParseUint(h.nodes["n2"].LastSnapshot(), 10, 64)
			testutil.Must(t, err)
			return index >= applied
		})
		h.missJob("n2", "second")
		leader := lead("n1")
		h.kill("n3")
		got := h.historyAt(leader, first)
		if gaps := got.Coverage.Gaps; got.Coverage.Node != "n1" || len(gaps) != 1 || gaps[0].RecordedBy != "n2" {
			t.Errorf("got %+v, want the gap of n1, recorded by n2", got.Coverage.Gaps)
		}
	})
}
