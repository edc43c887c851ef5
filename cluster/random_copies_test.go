package cluster_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// All nodes return to copies of their disks, which were made at different times, and start in a random order. The cluster
// may lose what it granted before that. It must keep what it grants afterwards, with higher tokens than all earlier ones.
func TestStartFromRandomCopies(t *testing.T) {
	testutil.Slow(t)
	for seed := range uint64(testutil.Scale(10, 60)) {
		runSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := &revertedCluster{t: t, chance: rand.New(rand.NewPCG(seed, 0))}
			r.h = startHarness(t, 3+2*r.chance.IntN(2), func(cfg *cluster.Config) { cfg.TrailingLogs = 2 })
			r.copyAndRevert()
			r.startInTurn()
			for range len(r.h.cfgs) {
				r.leader().HandOver()
				r.expectLocksHeld()
			}
		})
	}
}

type revertedCluster struct {
	t         *testing.T
	h         *harness
	chance    *rand.Rand
	held      []string // granted since the revert
	names     int
	lastToken uint64
}

func (r *revertedCluster) shuffledIDs() []string {
	ids := slices.Sorted(maps.Keys(r.h.cfgs))
	r.chance.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}

// copyAndRevert copies one disk at a time while the cluster works, and then stops all nodes and reverts their disks.
func (r *revertedCluster) copyAndRevert() {
	if r.chance.IntN(2) == 0 {
		r.restartAll() // the copies then have terms from the clock
	}
	var reverts []func()
	for _, id := range r.shuffledIDs() {
		r.grant()
		image := r.h.disks[id].Image()
		reverts = append(reverts, func() { r.h.disks[id].Restore(image) })
		for range r.chance.IntN(4) {
			r.disturb()
			r.grant()
		}
	}
	for id := range r.h.nodes {
		r.h.kill(id)
	}
	for _, revert := range reverts {
		revert()
	}
	r.held = nil
	time.Sleep(3 * time.Second)
}

// disturb changes the term, or compacts a log.
func (r *revertedCluster) disturb() {
	switch leader := r.leader(); r.chance.IntN(4) {
	case 0:
		r.h.kill(leader.ID())
		r.leader()
		r.h.start(leader.ID())
	case 1:
		leader.HandOver()
	case 2:
		r.restartAll()
	default:
		_ = r.h.nodes[r.shuffledIDs()[0]].TakeSnapshot() // fails if the node has applied nothing new
	}
}

// startInTurn starts a majority, and then each further node, sometimes while the leader is down.
func (r *revertedCluster) startInTurn() {
	ids := r.shuffledIDs()
	majority := len(ids)/2 + 1
	for _, id := range ids[:majority] {
		r.h.start(id)
	}
	r.grant()
	for _, id := range ids[majority:] {
		leader := r.leader().ID()
		restartsLeader := r.chance.IntN(2) == 0
		if restartsLeader {
			r.h.kill(leader)
		}
		r.h.start(id)
		time.Sleep(3 * time.Second)
		if restartsLeader {
			r.h.start(leader)
		}
		r.expectLocksHeld()
		r.grant()
	}
}

func (r *revertedCluster) restartAll() {
	for id := range r.h.nodes {
		r.h.kill(id)
	}
	time.Sleep(time.Second)
	for _, id := range r.shuffledIDs() {
		r.h.start(id)
	}
}

// leader waits until the latest change has settled. It drops the nodes that were quarantined for their compacted entries.
func (r *revertedCluster) leader() *cluster.Node {
	time.Sleep(3 * time.Second)
	for id, n := range r.h.nodes {
		if n.Err() != nil {
			r.h.expectQuarantine(id, "has diverged")
		}
	}
	return r.h.leader()
}

// grant acquires a few new locks.
func (r *revertedCluster) grant() {
	leader := r.leader()
	for range 1 + r.chance.IntN(10) {
		r.names++
		info := acquire(r.t, leader, fmt.Sprint("job/", r.names), "alice", time.Hour)
		if info.Token <= r.lastToken {
			r.t.Fatalf("got the token %d after %d", info.Token, r.lastToken)
		}
		r.lastToken = info.Token
		r.held = append(r.held, info.Name)
	}
}

func (r *revertedCluster) expectLocksHeld() {
	rival := r.leader().Fork()
	for _, name := range r.held {
		if info := acquire(r.t, rival, name, "bob", time.Hour); info.Status != sema.OwnedBySomeoneElse {
			r.t.Fatalf("%s was granted again: %+v", name, info)
		}
	}
}
