package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

// A new generation starts above any token that the cluster may have granted since the last known one,
// and the highest possible token fits in an int64.
func TestNextGenerationLeavesGap(t *testing.T) {
	t.Parallel()
	const room, whole = uint64(1) << (fsm.TokenShift - 1), uint64(1) << fsm.TokenShift
	for _, tc := range []struct{ last, want uint64 }{
		{0, 1}, {1, 1}, {room - 1, 1}, {room, 2}, {whole, 2}, {whole + 1000, 2}, {whole + room, 3}, {5*whole + 7, 6},
	} {
		got := fsm.NextGeneration(tc.last)
		if got != tc.want || got<<fsm.TokenShift <= tc.last+room {
			t.Errorf("after token %d: generation %d, want %d", tc.last, got, tc.want)
		}
	}
	if last := uint64(fsm.MaxGeneration)<<fsm.TokenShift + whole - 1; last != math.MaxInt64 {
		t.Errorf("the highest token is %d, want math.MaxInt64", last)
	}
}

// A backup contains the state at the time it was taken, even if entries are applied before it is
// written. Its Facts match that state.
func TestBackupIsPointInTime(t *testing.T) {
	t.Parallel()
	m := fullMachine(t)
	entry := entryOf(t, at(fsm.ClientRetention), acquire("one more", 9, 1))
	entry.Index = 77
	apply(t, m, entry)
	want := snapshotOf(t, m)
	b, err := m.Backup()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Release()
	facts := b.Facts()
	apply(t, m, entryOf(t, at(fsm.ClientRetention+time.Second), acquire("later", 9, 2), fsm.Command{Kind: fsm.Release, Name: "b", Token: 3}))
	var got bytes.Buffer
	if err := b.WriteSnapshot(&got); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), want) {
		t.Error("the backup is not the state that was captured")
	}
	is := restore(t, got.Bytes()).Facts()
	is.Index, is.Term = 77, 1
	if facts != is || facts.Holds != 4 || facts.Waiting != 3 {
		t.Errorf("Facts = %+v, want %+v", facts, is)
	}
}

// In a restored cluster, holds keep their remaining TTL, retries return their grants, and tokens
// continue far above the old ones.
func TestSucceedKeepsHoldsAndRaisesTokens(t *testing.T) {
	t.Parallel()
	m := fullMachine(t)
	before := m.Look("ä/1")
	clock := m.Clock()
	if err := m.Succeed(fsm.Succession{Generation: 0}); err == nil {
		t.Fatal("Succeed accepted the old cluster's generation")
	}
	if err := m.Succeed(fsm.Succession{Generation: fsm.MaxGeneration + 1}); err == nil {
		t.Fatal("Succeed accepted a generation whose tokens overflow an int64")
	}
	if err := m.Succeed(fsm.Succession{Generation: 3}); err != nil {
		t.Fatal(err)
	}
	m = restore(t, snapshotOf(t, m))
	if after := m.Look("ä/1"); !reflect.DeepEqual(after, before) || m.Clock() != clock {
		t.Errorf("the hold was %+v at %v, and is %+v at %v", before, clock, after, m.Clock())
	}
	again := acquire("ä/1", 2, 2)
	again.Attempt.LowestOpen = 0
	results := apply(t, m, entryOf(t, at(fsm.ClientRetention), again, acquire("new", 8, 1)))
	if r := results[0]; r.Info.Status != sema.Acquired || r.Info.Token != before.Token {
		t.Errorf("the holder's retry: %+v", r)
	}
	if r := results[1]; r.Info.Token != 3<<fsm.TokenShift+1 {
		t.Errorf("the first token is %d", r.Info.Token)
	}
}

// Dropping the holds also drops the queues, but keeps the outcomes of attempts.
func TestSucceedDropsHoldsAndQueues(t *testing.T) {
	t.Parallel()
	m := fullMachine(t)
	clients := m.Facts().Clients
	if err := m.Succeed(fsm.Succession{Generation: 1, DropHolds: true}); err != nil {
		t.Fatal(err)
	}
	m = restore(t, snapshotOf(t, m))
	if f := m.Facts(); f.Holds != 0 || f.Waiting != 0 || f.Clients != clients || clients == 0 {
		t.Errorf("got %+v, want no holds or waiters and %d clients", f, clients)
	}
	again := acquire("ä/1", 2, 2)
	again.Attempt.LowestOpen = 0
	late := waiting("ä/1", 6, 1)
	results := apply(t, m, entryOf(t, at(fsm.ClientRetention), again, late))
	if r := results[0]; r.Info.Status == sema.Acquired {
		t.Errorf("an attempt whose hold was dropped was granted again: %+v", r)
	}
	if r := results[1]; r.Info.Status != sema.Acquired {
		t.Errorf("new acquire: got %+v, want Acquired", r)
	}
}

// Drop removes the holds and queues under a prefix, leaves the rest unchanged, and keeps all counts
// correct.
func TestDropRemovesPrefix(t *testing.T) {
	t.Parallel()
	m := fullMachine(t)
	before := m.Facts()
	other := m.Look("b")
	if err := m.Succeed(fsm.Succession{Generation: 1}); err != nil {
		t.Fatal(err)
	}
	m.Drop("ä", "nothing", "ä/1")
	m = restore(t, snapshotOf(t, m)) // restoring checks the counts against the content
	if m.Look("ä/1").Held || !reflect.DeepEqual(m.Look("b"), other) {
		t.Errorf("got %+v and %+v, want the first dropped and the second unchanged", m.Look("ä/1"), m.Look("b"))
	}
	if f := m.Facts(); f.Holds != before.Holds-1 || f.Waiting != before.Waiting-2 || f.Clients != before.Clients || f.LastToken != 1<<fsm.TokenShift {
		t.Errorf("got %+v after Drop, and %+v before", f, before)
	}
	if r := apply(t, m, entryOf(t, at(fsm.ClientRetention), acquire("ä/1", 8, 1)))[0]; r.Info.Status != sema.Acquired {
		t.Errorf("new acquire: got %+v, want Acquired", r)
	}
}

// contradictorySnapshots can be restored but violate an invariant. want is part of the expected error.
var contradictorySnapshots = map[string]struct {
	change func(*logv1.Snapshot)
	want   string
}{
	"a last token near the end": {func(s *logv1.Snapshot) { s.State.LastToken = math.MaxUint64 - 5 }, "last token 18446744073709551610"},
	"last token above int64":    {func(s *logv1.Snapshot) { s.State.LastToken = math.MaxInt64 + 1 }, "last token 9223372036854775808 exceeds"},
	"a clock near the end": {func(s *logv1.Snapshot) {
		s.State.Clock = math.MaxInt64 - 1
		s.State.TurnAt = nextRotationAfter(s.State.Clock)
	}, "cluster time is"},
	"tickets near the end":   {func(s *logv1.Snapshot) { s.State.LastTicket = math.MaxUint64 }, "last ticket is"},
	"two holds of one token": {func(s *logv1.Snapshot) { s.Semaphores[1].Holders[0].Token = s.Semaphores[0].Holders[0].Token }, "duplicate token"},
	"a hold without timeout": {func(s *logv1.Snapshot) { s.Semaphores[0].Holders[0].Timeout = 0 }, "timeout"},
	"deadline too far ahead": {func(s *logv1.Snapshot) {
		s.Semaphores[0].Holders[0].Deadline = s.State.Clock + int64(sema.MaxTimeout) + 1
	}, "too far after cluster time"},
	"ticket with too long a TTL": {func(s *logv1.Snapshot) { s.Tickets[0].Timeout = int64(8 * 24 * time.Hour) }, "ticket"},
}

// nextRotationAfter returns the first rotation of client generations after clock.
func nextRotationAfter(clock int64) int64 {
	const retention = int64(fsm.ClientRetention)
	if next := clock - clock%retention + retention; next > clock {
		return next
	}
	return math.MaxInt64
}

// Examine finds violated invariants, which a checksum cannot reveal, and accepts a genuine state.
func TestExamineRejectsViolatedInvariants(t *testing.T) {
	t.Parallel()
	whole := decodeSnapshot(t, snapshotOf(t, fullMachine(t)))
	if err := fullMachine(t).Examine(); err != nil {
		t.Errorf("valid state: %v", err)
	}
	for name, tc := range contradictorySnapshots {
		s := proto.Clone(whole).(*logv1.Snapshot)
		tc.change(s)
		m := fsm.New()
		if err := m.Restore(io.NopCloser(bytes.NewReader(snapshotFile(t, s)))); err != nil {
			t.Errorf("%s: Restore failed: %v", name, err)
			continue
		}
		if err := m.Examine(); !errors.Is(err, fsm.ErrMalformed) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}

func TestSucceedDoesNotOverflow(t *testing.T) {
	t.Parallel()
	for _, last := range []uint64{math.MaxInt64 + 1, math.MaxUint64 - 5, math.MaxUint64} {
		s := decodeSnapshot(t, snapshotOf(t, fsm.New()))
		s.State.LastToken = last
		m := restore(t, snapshotFile(t, s))
		for _, generation := range []uint64{fsm.NextGeneration(last), 1, fsm.MaxGeneration} {
			if err := m.Succeed(fsm.Succession{Generation: generation}); err == nil {
				t.Errorf("generation %d after token %d: the last token is %d", generation, last, m.Facts().LastToken)
			}
		}
	}
}
