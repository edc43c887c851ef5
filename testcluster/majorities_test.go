package testcluster

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/memdisk"
	"github.com/semanode/sema/internal/testutil"
)

var (
	majorityRuns = flag.Int("majority-runs", 0, "number of histories of TestEveryMajorityServes; if 0, a few")
	majoritySeed = flag.Uint64("majority-seed", 1, "seed of the first history of TestEveryMajorityServes")
)

// Chaos undoes every fault after a while, so it passes a cluster that needs one particular node. This test changes the
// membership while nodes are down, and stops all machines. It then starts each smallest majority from those disks,
// without the other members. Each must grant a lock, and still have all earlier ones.
func TestEveryMajorityServes(t *testing.T) {
	testutil.Slow(t)
	tryHistories(t, *majoritySeed, cmp.Or(*majorityRuns, 8))
}

func TestEveryMajorityServesInManyHistories(t *testing.T) {
	testutil.Long(t)
	tryHistories(t, 1000, 200)
}

func tryHistories(t *testing.T, firstSeed uint64, histories int) {
	var total majorityTally
	for i := range uint64(histories) {
		seed := firstSeed + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			opts := Options{Seed: seed, Nodes: []int{3, 3, 5}[seed%3], ElectionTimeout: 5 * time.Second}
			Run(t, opts, func(t *testing.T, c *Cluster) {
				c.quiet = histories > 1
				h := newMemberHistory(c)
				h.run()
				testutil.Must(t, c.journal.CheckMatching())
				h.tryMajorities(t, &total)
			})
		})
	}
	t.Logf("%d histories, %d majorities, %d excused", histories, total.tried, total.excused)
	if 2*total.excused >= total.tried {
		t.Error("inconclusive: too few majorities have served")
	}
}

type majorityTally struct{ tried, excused int }

var errMajorityHasNoLeader = errors.New("no leader")

// tryMajorities starts each smallest majority from the disks as they are now. Some removed nodes start too.
func (h *memberHistory) tryMajorities(t *testing.T, tally *majorityTally) {
	c := h.c
	all := h.candidates()
	var images []memdisk.Image
	for _, m := range c.machines {
		m.disk.OnStore(func([]*raft.Log) {}) // the logs of different majorities need not match
		images = append(images, m.disk.Image())
	}
	for _, set := range smallestMajorities(c.machines, all) {
		for i, m := range c.machines {
			m.disk.Restore(images[i])
		}
		majority := subset(c.machines, set)
		var removed []*machine
		startsRemoved := bits.OnesCount64(set^c.opts.Seed)%2 == 0
		if startsRemoved {
			removed = slices.DeleteFunc(slices.Clone(c.machines), all.include)
		}
		excuse := excuseOf(t, majority, all)
		err := h.checkServes(t, majority, removed)
		killAll(c.machines)

		tally.tried++
		switch {
		case errors.Is(err, errMajorityHasNoLeader) && excuse != "":
			tally.excused++
			t.Logf("excused: majority %v has no leader, because %s", machineIDs(majority...), excuse)
		case err != nil:
			t.Errorf("majority %v, with the removed nodes %v: %v\nhistory: %s\nrepeat with: -majority-runs 1 -majority-seed %d",
				machineIDs(majority...), machineIDs(removed...), err, strings.Join(h.steps, ", "), c.opts.Seed)
		}
	}
}

// smallestMajorities returns the majorities that contain no other, each with one bit per machine.
func smallestMajorities(machines []*machine, all memberships) (sets []uint64) {
	for set := uint64(1); set < 1<<len(machines); set++ {
		containsOther := slices.ContainsFunc(sets, func(other uint64) bool { return set&other == other })
		if !containsOther && all.haveMajority(subset(machines, set), (*machine).runs) {
			sets = append(sets, set)
		}
	}
	return sets
}

func subset(machines []*machine, set uint64) (chosen []*machine) {
	for i, m := range machines {
		if set&(1<<i) != 0 {
			chosen = append(chosen, m)
		}
	}
	return chosen
}

// excuseOf returns the documented exception under which a majority may stay without a leader, or "". See "Availability"
// in docs/reference/exceptions.md.
func excuseOf(t *testing.T, majority []*machine, all memberships) string {
	if !all.haveMajority(majority, (*machine).runsAtListedAddress) {
		return "a node has a new address that no leader has accepted"
	}
	var stored memberships
	for _, m := range majority {
		stored = append(stored, storedMembership(t, m))
	}
	for i, m := range majority {
		hasOwnRemoval := !stored[i : i+1].include(m)
		if hasOwnRemoval && stored.include(m) {
			return m.id + " has stored its own removal, and another node has not"
		}
	}
	return ""
}

// openCopy opens a copy of a machine's disk, which the caller must close.
func openCopy(tb testing.TB, m *machine) (disk host.Disk, lastIndex uint64) {
	copied := new(memdisk.Disk)
	copied.Restore(m.disk.Image())
	disk, err := copied.Open()
	testutil.Must(tb, err)
	lastIndex, err = disk.LastIndex()
	testutil.Must(tb, err)
	return disk, lastIndex
}

func lastStoredIndex(tb testing.TB, m *machine) uint64 {
	disk, last := openCopy(tb, m)
	testutil.Must(tb, disk.Close())
	return last
}

// storedMembership returns the last membership in a machine's log.
func storedMembership(t *testing.T, m *machine) raft.Configuration {
	disk, last := openCopy(t, m)
	defer func() { testutil.Must(t, disk.Close()) }()
	for index := last; index > 0; index-- {
		var entry raft.Log
		testutil.Must(t, disk.GetLog(index, &entry))
		if entry.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(entry.Data)
		}
	}
	return raft.Configuration{}
}

// checkServes starts the machines, and returns an error unless the majority grants a lock in time and has all others.
func (h *memberHistory) checkServes(t *testing.T, majority, removed []*machine) error {
	for _, m := range removed {
		_ = startBriefly(m) // it may refuse to start
	}
	for _, m := range majority {
		if err := startBriefly(m); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), ServesWithin(h.c.opts.ElectionTimeout))
	defer cancel()
	failure := errMajorityHasNoLeader
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		leader := h.c.currentLeader()
		if leader == nil {
			continue
		}
		if slices.Contains(machineIDs(removed...), leader.ID()) {
			return fmt.Errorf("the removed node %s leads", leader.ID())
		}
		_, failure = leader.Acquire(ctx, "new", "test", time.Hour)
		if failure != nil {
			continue
		}
		for name, want := range h.locks {
			got, err := leader.Get(ctx, name)
			if err != nil || got.Token != want.Token {
				return fmt.Errorf("lock %s with token %d is now %+v, %v", name, want.Token, got, err)
			}
		}
		return nil
	}
	for _, m := range majority {
		failure = fmt.Errorf("%w\n%s has the members %v; stopped: %v", failure, m.id, storedMembership(t, m).Servers, m.cause())
	}
	return failure
}

func startBriefly(m *machine) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return m.restart(ctx)
}
