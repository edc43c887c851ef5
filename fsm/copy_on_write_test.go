package fsm_test

import (
	"bytes"
	"io"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// Overlapping captures each keep their own state, even if they are written and released out of order.
func TestOverlappingCapturesAreIndependent(t *testing.T) {
	testutil.Slow(t)
	m, _ := withHolds(t, 1000)
	changes := &changes{tb: t, m: m}
	var open []raft.FSMSnapshot
	var wants [][]byte
	for range 4 {
		changes.apply()
		wants = append(wants, snapshotOf(t, m))
		open = append(open, capture(t, m))
	}
	changes.apply()
	open[3].Release() // released without being written
	open[3].Release() // a second call does nothing
	for _, i := range []int{1, 2, 0} {
		changes.apply()
		if got := persist(t, open[i]); !bytes.Equal(got, wants[i]) {
			t.Errorf("snapshot %d is not the state at its capture", i)
		}
	}
	changes.apply()
	want := snapshotOf(t, m)
	last := capture(t, m)
	changes.apply()
	if !bytes.Equal(persist(t, last), want) {
		t.Error("a snapshot taken after all others were released is not the state at its capture")
	}
}

// A capture stays valid when the machine's state is replaced by a restore.
func TestCaptureOutlivesARestore(t *testing.T) {
	m, _ := withHolds(t, 100)
	want := snapshotOf(t, m)
	captured := capture(t, m)
	changes := &changes{tb: t, m: m}
	other := snapshotOf(t, fsm.New())
	if err := m.Restore(io.NopCloser(bytes.NewReader(other))); err != nil {
		t.Fatal(err)
	}
	changes.apply()
	if !bytes.Equal(persist(t, captured), want) {
		t.Error("the snapshot is not the state at its capture")
	}
}

// Releasing a snapshot frees the copies that were made for it, and later renewals make no more copies.
func TestSnapshotReleasesItsCopies(t *testing.T) {
	expensive(t)
	const holds = 4000
	m, _ := withHolds(t, holds)
	touchAll := func() {
		for from := 0; from < holds; from += fsm.MaxCommands {
			var commands []fsm.Command
			for i := from; i < min(from+fsm.MaxCommands, holds); i++ {
				commands = append(commands, fsm.Command{Kind: fsm.Touch, Name: benchName(i), Token: uint64(i + 1), Attempt: sema.Attempt{Client: benchClient(i)}})
			}
			apply(t, m, entryOf(t, fsm.Stamp{Term: 1}, commands...))
		}
	}
	touchAll()
	before := heap()
	for range 3 {
		captured := capture(t, m)
		touchAll()
		kept := heap()
		if kept < before+holds*100 {
			t.Errorf("only %d bytes were saved for %d renewed holds, which invalidates the test", kept-before, holds)
		}
		captured.Release()
		touchAll()
	}
	if after := heap(); after > before+holds*10 {
		t.Errorf("%d bytes are still in use after the snapshots were released", after-before)
	}
	runtime.KeepAlive(m)
}

// The first renewal of a hold after a capture copies the hold and its client, but no part of the trees
// that index them.
func TestRenewDuringSnapshotDoesNotCopyTrees(t *testing.T) {
	expensive(t)
	const maxBytes = 1000
	holds := testutil.Scale(20_000, 100_000)
	m, _ := withHolds(t, holds)
	var before, after runtime.MemStats
	bytes := uint64(0)
	n := uint64(0)
	for e := range testutil.Scale(4, 20) {
		var commands []fsm.Command
		for i := range fsm.MaxCommands {
			i = (e*fsm.MaxCommands + i) * benchStep % holds // spread over all holds
			commands = append(commands, fsm.Command{Kind: fsm.Touch, Name: benchName(i), Token: uint64(i + 1), Attempt: sema.Attempt{Client: benchClient(i)}})
		}
		entry := entryOf(t, fsm.Stamp{Term: 1}, commands...)
		captured := capture(t, m)
		runtime.ReadMemStats(&before)
		apply(t, m, entry)
		runtime.ReadMemStats(&after)
		captured.Release()
		bytes = bytes + after.TotalAlloc - before.TotalAlloc
		n += fsm.MaxCommands
	}
	if bytes /= n; bytes > maxBytes {
		t.Errorf("%d bytes per renewal, want at most %d", bytes, maxBytes)
	}
	t.Logf("%d bytes per renewal", bytes)
}
