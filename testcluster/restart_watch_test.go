package testcluster

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// stateAfter returns a state whose last entry has the given term, index and cluster time.
func stateAfter(t *testing.T, term, index uint64, clock time.Duration) *fsm.Machine {
	t.Helper()
	data, err := fsm.AppendBatch(nil, fsm.Batch{Stamp: fsm.Stamp{Term: term, Clock: fsm.Time(clock)}})
	testutil.Must(t, err)
	state := fsm.New()
	testutil.Must(t, state.Follow(&raft.Log{Term: term, Index: index, Data: data}))
	return state
}

// fromSnapshot returns a state that was loaded from a snapshot of another.
func fromSnapshot(t *testing.T, original *fsm.Machine) *fsm.Machine {
	t.Helper()
	backup, err := original.Backup()
	testutil.Must(t, err)
	defer backup.Release()
	var data bytes.Buffer
	testutil.Must(t, backup.WriteSnapshot(&data))
	state := fsm.New()
	testutil.Must(t, state.Restore(io.NopCloser(&data)))
	return state
}

func TestNewestStateInEveryOrderOfNodes(t *testing.T) {
	early := stateAfter(t, 2, 18, 5*time.Second)
	lostInRevert := stateAfter(t, 2, 29, 9*time.Second)
	current := stateAfter(t, 3, 22, 6*time.Second)
	nextEntry := stateAfter(t, 3, 23, 6*time.Second)
	oldSnapshot := fromSnapshot(t, early)
	newSnapshot := fromSnapshot(t, stateAfter(t, 3, 24, 7*time.Second))
	for name, states := range map[string][3]*fsm.Machine{ // the newest comes first
		"later entry":                     {nextEntry, current, early},
		"old snapshot":                    {current, oldSnapshot, early},
		"new snapshot":                    {newSnapshot, current, early},
		"revert before the next election": {lostInRevert, early, oldSnapshot},
		"revert":                          {current, lostInRevert, early},
		"revert and new snapshot":         {newSnapshot, current, lostInRevert},
	} {
		t.Run(name, func(t *testing.T) {
			for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
				w := restartWatcher{c: new(Cluster)}
				for _, i := range order {
					w.c.machines = append(w.c.machines, &machine{state: states[i]})
				}
				if got := w.newestState(); got != states[0] {
					t.Errorf("order %v: newest state is %+v, want %+v", order, got.Facts(), states[0].Facts())
				}
			}
		})
	}
}

// Only the paused nodes have applied a release, so the state of the remaining node is older than the watch.
func TestWatchOnPausedNodeIsNotComparedWithOlderState(t *testing.T) {
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		_, err := leader.Acquire(t.Context(), "job", "alice", time.Minute)
		testutil.Must(t, err)
		_, err = c.settle()
		testutil.Must(t, err)
		w := watchRestarts(c)
		startWatch := w.beforeStart(c.machine(leader.ID()))

		c.Kill(c.Follower().ID())
		testutil.Must(t, leader.Release(t.Context(), "job"))
		paused := []string{leader.ID(), c.Follower().ID()}
		for _, id := range paused {
			c.Pause(id)
		}
		startWatch(leader)
		synctest.Wait() // the watch has read the state
		for _, id := range paused {
			c.Resume(id)
		}
		w.watches.Wait()
		for _, err := range w.stop() {
			t.Error(err)
		}
	})
}
