package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

// FuzzDecodeBatch, FuzzRestore and FuzzApply take a body and add the header and checksum, which random
// data would never match. Each has a twin that takes the raw bytes. The seeds here reach most of the
// code, and testdata/fuzz has inputs that the fuzzer found.

// A body is either rejected with ErrMalformed, or is the only encoding of its values and decodes to the
// same values in the generated decoder.
func FuzzDecodeBatch(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	for _, entry := range seedEntries(f) {
		f.Add(entry[5:])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if batch, ok := decodes(t, withEntryHeader(body)); ok {
			if generated := generatedBatch(t, body); !sameBatch(generated, batch) {
				t.Fatalf("decoded %+v, the generated decoder reads %+v", batch, generated)
			}
		}
	})
}

// FuzzDecodeEntry is FuzzDecodeBatch with the header as part of the input.
func FuzzDecodeEntry(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	for _, entry := range seedEntries(f) {
		f.Add(entry)
	}
	f.Fuzz(func(t *testing.T, entry []byte) { decodes(t, entry) })
}

// decodes reports whether an entry can be decoded. If so, it checks that encoding it again gives
// the same bytes.
func decodes(t *testing.T, entry []byte) (fsm.Batch, bool) {
	batch, err := fsm.DecodeBatch(entry)
	if err != nil {
		if !errors.Is(err, fsm.ErrMalformed) {
			t.Fatalf("got %v, want ErrMalformed", err)
		}
		return batch, false
	}
	if again, err := fsm.AppendBatch(nil, batch); err != nil || !bytes.Equal(again, entry) {
		t.Fatalf("%x encodes to %x, %v", entry, again, err)
	}
	return batch, true
}

// A snapshot is either rejected with ErrMalformed and changes nothing, or is exactly what a machine
// with its state would write.
func FuzzRestore(tf *testing.F) {
	f := fuzz.New(tf, 5000)
	for _, snapshot := range seedSnapshots(f) {
		f.Add(snapshot[12 : len(snapshot)-trailerSize])
	}
	f.Fuzz(func(t *testing.T, records []byte) { restores(t, sealedSnapshot(records)) })
}

// FuzzRestoreFile is FuzzRestore with header and trailer as part of the input.
func FuzzRestoreFile(tf *testing.F) {
	f := fuzz.New(tf, 5000)
	for _, snapshot := range seedSnapshots(f) {
		f.Add(snapshot)
	}
	f.Fuzz(restores)
}

// trailerSize is the length of the last record of a snapshot, with its tag and length.
const trailerSize = 16

func restores(t *testing.T, file []byte) {
	m := fsm.New()
	apply(t, m, entryOf(t, at(0), acquire("before", 9, 9)))
	before := snapshotOf(t, m)
	err := m.Restore(io.NopCloser(bytes.NewReader(file)))
	if (err == nil) != (fsm.CheckSnapshot(bytes.NewReader(file)) == nil) {
		t.Fatalf("Restore returns %v, but CheckSnapshot disagrees", err)
	}
	want := file
	if err != nil {
		want = before
		if !errors.Is(err, fsm.ErrMalformed) {
			t.Fatalf("got %v, want ErrMalformed", err)
		}
	}
	if got := snapshotOf(t, m); !bytes.Equal(got, want) {
		t.Fatalf("restored with %v\ngot  %x\nwant %x", err, got, want)
	}
	if err := checkUnknownFields(decodeSnapshot(t, want).ProtoReflect()); err != nil {
		t.Fatal(err)
	}
	if last := m.Facts().LastToken; m.Succeed(fsm.Succession{Generation: fsm.NextGeneration(last)}) == nil && m.Facts().LastToken <= last {
		t.Fatalf("the last token is %d after Succeed, want more than %d", m.Facts().LastToken, last)
	}
}

// Two machines that get the same entry both apply it, or both stop.
func FuzzApply(tf *testing.F) {
	f := fuzz.New(tf, 3000)
	for _, entry := range seedEntries(f) {
		f.Add(entry[5:], uint64(1))
	}
	before := snapshotOf(f, fullMachine(f))
	f.Fuzz(func(t *testing.T, body []byte, term uint64) { applies(t, before, withEntryHeader(body), term) })
}

// FuzzApplyEntry is FuzzApply with the header as part of the input.
func FuzzApplyEntry(tf *testing.F) {
	f := fuzz.New(tf, 3000)
	for _, entry := range seedEntries(f) {
		f.Add(entry, uint64(1))
	}
	before := snapshotOf(f, fullMachine(f))
	f.Fuzz(func(t *testing.T, entry []byte, term uint64) { applies(t, before, entry, term) })
}

func applies(t *testing.T, before, data []byte, term uint64) {
	first := restore(t, before)
	second := restore(t, before)
	entry := &raft.Log{Index: 5, Term: term, Data: data}
	a := first.Apply(entry)
	b := second.Apply(entry)
	results, applied := a.([]fsm.Result)
	if !applied {
		stopped, ok := a.(error)
		if !ok || !errors.Is(stopped, fsm.ErrMalformed) || b.(error).Error() != stopped.Error() {
			t.Fatalf("the machines return %v and %v, want the same ErrMalformed", a, b)
		}
		expectStopped(t, first, entryOf(t, at(0)))
		expectStopped(t, second, entryOf(t, at(0)))
		return
	}
	batch, err := fsm.DecodeBatch(data)
	if err != nil || len(results) != len(batch.Commands) || !reflect.DeepEqual(a, b) {
		t.Fatalf("%d commands (%v) return\n%+v and\n%+v", len(batch.Commands), err, a, b)
	}
	snapshot := snapshotOf(t, first)
	if !bytes.Equal(snapshotOf(t, second), snapshot) || !bytes.Equal(snapshotOf(t, restore(t, snapshot)), snapshot) {
		t.Fatal("the machines differ")
	}
}

// seedEntries returns entries with every kind of command, with queue operations, and with errors.
func seedEntries(f *fuzz.F) (entries [][]byte) {
	named := fsm.Command{Name: "ä/1", Owner: "x", Timeout: 1e9, Token: 2, Deadline: 70e9, Attempt: acquire("", 2, 4).Attempt}
	var all []fsm.Command
	for kind := fsm.Acquire; kind <= fsm.Revoke; kind++ {
		named.Kind = kind
		all = append(all, named)
	}
	entries = append(entries, entryOf(f, at(0)).Data, entryOf(f, at(2*fsm.ClientRetention), all...).Data,
		entryOf(f, at(1), acquire("new", 0, 0), acquire("new", 4, 9)).Data,
		entryOf(f, enablingAt(0), acquire("new", 0, 0)).Data,
		// For the queues of fullMachine: a new waiter, a retry, a rejection and a cancellation, then
		// commands that grant to waiters.
		entryOf(f, at(1), waiting("b", 5, 1), waiting("ä/1", 2, 4), waiting("b", 0, 0), cancel("ä/1", 4, 8)).Data,
		entryOf(f, at(1), swap(grant("s", 0, fsm.NoTTL), grant("t", 0, 1)), swap(setTTL("s", 1, 1), end("t", 2))).Data,
		entryOf(f, at(1), fsm.Command{Kind: fsm.Release, Name: "ä/1", Token: 2}, fsm.Command{Kind: fsm.ForceRelease, Name: "b", Token: 3},
			fsm.Command{Kind: fsm.Expire, Name: "c", Token: 4}).Data,
		entryOf(f, at(1), multiAcquire("x", 1, parseParts("new/2 b")...), multiAcquire("y", 2, parseParts("x y/shared")...)).Data,
		entryOf(f, at(1), onAccount(acquire("new", 5, 1), "a", 2), onAccount(waiting("b", 5, 2), "a", 2), onAccount(waiting("b", 5, 3), "a", 2)).Data)
	invalid := invalidEntries(f)
	for _, name := range slices.Sorted(maps.Keys(invalid)) {
		if data := invalid[name]; len(data) > 5 && len(data) < 1<<12 {
			entries = append(entries, data)
		}
	}
	return entries
}

func seedSnapshots(f *fuzz.F) [][]byte {
	few, _ := withHolds(f, 3)
	seeds := [][]byte{snapshotOf(f, fsm.New()), snapshotOf(f, fullMachine(f)), snapshotOf(f, withoutQueues(f)), snapshotOf(f, few),
		snapshotOf(f, withAccounts(f)), snapshotOf(f, withMultiLocks(f).m), snapshotOf(f, withParking(f).m)}
	for _, name := range slices.Sorted(maps.Keys(contradictorySnapshots)) {
		s := decodeSnapshot(f, seeds[1])
		contradictorySnapshots[name].change(s)
		seeds = append(seeds, snapshotFile(f, s))
	}
	return seeds
}
