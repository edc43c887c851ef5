package fsm_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

// invalidMultiLockEntries returns entries whose lock options no leader proposes.
func invalidMultiLockEntries(t testing.TB) map[string][]byte {
	with := func(terms *logv1.Terms) []byte {
		batch := batchMessage(fsm.Batch{Stamp: at(time.Hour), Commands: []fsm.Command{acquire("new", 7, 1), acquire("a", 7, 2)}})
		batch.Commands[1].Terms = terms
		return withEntryHeader(marshal(t, batch))
	}
	also := func(parts ...*logv1.Part) []byte { return with(&logv1.Terms{Also: parts}) }
	var many []*logv1.Part
	for _, p := range parseParts(numberedNames(sema.MaxParts)) {
		many = append(many, &logv1.Part{Name: p.Name})
	}
	return map[string][]byte{
		"a negative maximum":          with(&logv1.Terms{AtMost: -1}),
		"a maximum above 7 days":      with(&logv1.Terms{AtMost: int64(sema.MaxTimeout) + 1}),
		"33 names":                    also(many...),
		"a part without a name":       also(&logv1.Part{Permits: 2}),
		"a part with a long name":     also(&logv1.Part{Name: strings.Repeat("n", sema.MaxNameBytes+1)}),
		"a part twice":                also(many[0], many[0]),
		"a part with a limit of 1":    also(&logv1.Part{Name: "b", Permits: 1}),
		"a part heavier than a limit": also(&logv1.Part{Name: "b", Permits: 2, Weight: 3}),
		"a shared part with a limit":  also(&logv1.Part{Name: "b", Permits: 2, Shared: true}),
	}
}

// A request that lists its first name again would wait for its own reservation.
func TestAcquireRejectsRepeatedFirstName(t *testing.T) {
	entry, err := fsm.AppendBatch(nil, fsm.Batch{Stamp: at(0), Commands: []fsm.Command{multiAcquire("M", 1, parseParts("a b a")...)}})
	if err != nil {
		return // the request cannot reach the log
	}
	m := fsm.New()
	if r := apply(t, m, logOf(entry))[0]; !errors.Is(r.Err, sema.ErrInvalid) || m.Counts() != (fsm.Counts{}) {
		t.Errorf("got %+v and %+v, want ErrInvalid and an empty state", r, m.Counts())
	}
}

// Restore or Examine rejects a snapshot whose multi-locks are inconsistent. See withMultiLocks for the state.
func TestInvalidMultiLockSnapshotIsRejected(t *testing.T) {
	whole := decodeSnapshot(t, snapshotOf(t, withMultiLocks(t).m))
	var s *logv1.Snapshot
	hold := func(name byte) *logv1.Hold { return s.Semaphores[name-'a'].Holders[0] }
	for name, change := range map[string]func(){
		"a level without multi-locks": func() { s.State.Level = fsm.LevelFences },
		"a missing multi-lock":        func() { s.MultiLocks = s.MultiLocks[1:] },
		"a multi-lock twice":          func() { s.MultiLocks = append(s.MultiLocks, s.MultiLocks[1]) },
		"multi-locks out of order":    func() { s.MultiLocks[0], s.MultiLocks[1] = s.MultiLocks[1], s.MultiLocks[0] },
		"an unknown token":            func() { s.MultiLocks[1].Token = 9 },
		"no terms":                    func() { s.MultiLocks[0].Terms = nil },
		"no further names":            func() { s.MultiLocks[0].Terms.Also = nil },
		"a free first name":           func() { s.MultiLocks[0].Name = "free" },
		"a free further name":         func() { s.MultiLocks[0].Terms.Also[0].Name = "free" },
		"another holder's name":       func() { s.MultiLocks[0].Terms.Also[0].Name = "e" },
		"the first name twice":        func() { s.MultiLocks[1].Terms.Also[0] = &logv1.Part{Name: "c", Shared: true} },
		"a different mode":            func() { s.MultiLocks[0].Terms.Also[0].Permits = 5 },
		"different deadlines":         func() { hold('a').Deadline++ },
		"different TTLs":              func() { hold('a').Timeout++ },
		"different cutoffs":           func() { hold('a').RenewUntil++ },
		"one name revoked":            func() { hold('a').Revoked = true },
		"one name finished": func() {
			hold('a').Beside.Finished = true
			hold('a').Deadline = hold('a').Beside.Until
		},
		"a hold with further names":    func() { hold('a').Beside.Terms.Also = []*logv1.Part{{Name: "b"}} },
		"a negative cutoff":            func() { hold('e').RenewUntil = -1 },
		"all names reserved":           func() { s.Tickets[0].Reserved = 4 },
		"far too many names reserved":  func() { s.Tickets[0].Reserved = 1 << 31 },
		"a held name reserved":         func() { s.Tickets[0].Reserved = 3 },
		"a reservation over the limit": func() { s.Tickets[0].Terms.Also[0].Shared = false },
		"a single name reserved":       func() { s.Tickets[1].Reserved = 1 },
		"a waiter's first name twice":  func() { s.Tickets[0].Terms.Also[2].Name = "f" },
	} {
		s = proto.Clone(whole).(*logv1.Snapshot)
		change()
		m := fsm.New()
		err := m.Restore(readCloser(snapshotFile(t, s)))
		if err == nil {
			err = m.Examine()
		}
		if !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", name, err)
		}
	}
}
