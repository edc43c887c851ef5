package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

// A mark raises the state's feature level and changes nothing else. A build that does not support the
// level stops at the mark and rejects snapshots that have it.
func TestMarkRaisesFeatureLevel(t *testing.T) {
	t.Parallel()
	for level := fsm.LevelBase + 1; level <= fsm.Level; level++ {
		mark := fsm.Mark(level)
		if mark.Level() != level {
			t.Fatalf("the mark of level %d is of level %d", level, mark.Level())
		}
		m := fsm.New()
		before := decodeSnapshot(t, snapshotOf(t, m))
		entry := entryOf(t, fsm.Stamp{Term: 1}, mark)
		apply(t, m, entry)
		marked := snapshotOf(t, m)
		if m.Level() != level {
			t.Errorf("the state is at level %d, want %d", m.Level(), level)
		}
		before.State.Level = uint64(level)
		if !bytes.Equal(snapshotFile(t, before), marked) {
			t.Errorf("the mark of level %d left\n%v\nwant\n%v", level, decodeSnapshot(t, marked), before)
		}

		older := fsm.New()
		older.Know(level - 1)
		if err, _ := older.Apply(entry).(error); !errors.Is(err, fsm.ErrTooNew) {
			t.Errorf("Apply on an older build: got %v, want ErrTooNew", err)
		}
		older = fsm.New()
		older.Know(level - 1)
		for what, err := range map[string]error{
			"the entry":                fsm.CheckEntry(entry.Data, level-1),
			"the snapshot":             fsm.CheckSnapshotAt(bytes.NewReader(marked), level-1),
			"the snapshot, to restore": older.Restore(io.NopCloser(bytes.NewReader(marked))),
		} {
			if !errors.Is(err, fsm.ErrTooNew) || !errors.Is(err, fsm.ErrMalformed) {
				t.Errorf("%s on an older build: got %v, want ErrTooNew", what, err)
			}
		}
		if err := errors.Join(fsm.CheckEntry(entry.Data, level), fsm.CheckSnapshotAt(bytes.NewReader(marked), level)); err != nil {
			t.Errorf("build that supports level %d: %v", level, err)
		}
	}
}

// Data that a newer build may have written is distinguished from corrupt data.
func TestTooNewIsDistinctFromCorrupt(t *testing.T) {
	t.Parallel()
	tooNew := map[string]bool{"version 2": true, "unknown kind": true, "unknown feature level": true, "unknown field": true, "unknown two-byte tag": true}
	for name, data := range invalidEntries(t) {
		err, _ := fsm.New().Apply(&raft.Log{Term: 1, Data: data}).(error)
		if tooNew[name] && !errors.Is(err, fsm.ErrTooNew) {
			t.Errorf("%s: %v, want ErrTooNew", name, err)
		}
		if name == "corrupt body" || name == "wrong checksum" || name == "version 0" || name == "no kind" {
			if errors.Is(err, fsm.ErrTooNew) {
				t.Errorf("%s: got %v, want corruption rather than ErrTooNew", name, err)
			}
		}
		delete(tooNew, name)
	}
	if len(tooNew) > 0 {
		t.Errorf("not tried: %v", tooNew)
	}
	records := marshal(t, &logv1.Snapshot{State: decodeSnapshot(t, snapshotOf(t, fullMachine(t))).State})
	for name, file := range map[string][]byte{
		"version 2":             sealedWithHeader("SEMASNAP\x00\x00\x00\x02", records),
		"unknown record":        sealedSnapshot(append(bytes.Clone(records), 7<<3|2, 0)),
		"unknown feature level": snapshotFile(t, &logv1.Snapshot{State: &logv1.State{Level: fsm.Level + 1}}),
	} {
		if err := fsm.CheckSnapshot(bytes.NewReader(file)); !errors.Is(err, fsm.ErrTooNew) {
			t.Errorf("a snapshot with %s: %v", name, err)
		}
	}
	if err := fsm.CheckSnapshot(bytes.NewReader(sealedWithHeader("SEMASNAP\x00\x00\x00\x00", records))); !errors.Is(err, fsm.ErrMalformed) || errors.Is(err, fsm.ErrTooNew) {
		t.Errorf("version 0: %v", err)
	}
}

// A field without a feature level would be proposed while older members, which stop at it, are still in
// the cluster. A new field fails this test until it has a row here and a case in Command.Level.
func TestEveryFieldHasAFeatureLevel(t *testing.T) {
	t.Parallel()
	want := map[string]int{
		"Kind": fsm.LevelBase, "Name": fsm.LevelBase, "Owner": fsm.LevelBase, "Timeout": fsm.LevelBase, "Token": fsm.LevelBase,
		"Deadline": fsm.LevelBase, "Attempt": fsm.LevelBase, "Wait": fsm.LevelBase,
		"Account": fsm.LevelAccounts,
		"Terms":   fsm.LevelTerms, "Permits": fsm.LevelTerms, "Weight": fsm.LevelTerms, "Shared": fsm.LevelTerms, "AtLeast": fsm.LevelTerms,
		"MinLevel": fsm.LevelFences,
		"AtMost":   fsm.LevelMulti, "Also": fsm.LevelMulti,
		"Swap":  fsm.LevelSwap,
		"Limit": fsm.LevelLimits,
	}
	if c := (fsm.Command{Kind: fsm.Revoke}); c.Level() != fsm.LevelMulti {
		t.Errorf("a Revoke has level %d, want %d", c.Level(), fsm.LevelMulti)
	}
	var c fsm.Command
	var terms sema.Terms
	for _, target := range []any{&c, &terms} {
		fields := reflect.ValueOf(target).Elem()
		for i := range fields.NumField() {
			c = fsm.Command{Kind: fsm.Acquire}
			terms = sema.Terms{}
			setNonZero(fields.Field(i))
			if terms != (sema.Terms{}) {
				c.Terms = &terms
			}
			if name := fields.Type().Field(i).Name; c.Level() != want[name] {
				t.Errorf("a command with %s has level %d, want %d", name, c.Level(), want[name])
			}
		}
	}
}

// setNonZero gives a field a value that is valid for MinLevel and is not the zero value.
func setNonZero(v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[sema.Parts]():
		v.Set(reflect.ValueOf(sema.NewParts(sema.Part{Name: "x"})))
	case v.CanInt():
		v.SetInt(fsm.LevelFences)
	case v.CanUint():
		v.SetUint(fsm.LevelFences)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case v.Kind() == reflect.Struct:
		setNonZero(v.Field(v.NumField() - 1))
	}
}
