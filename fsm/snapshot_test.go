package fsm_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
	"github.com/semanode/sema/internal/testutil"
)

// fullMachine returns a machine that sets every field of a snapshot without accounts or lock options.
// Three of its five tickets remain: two in one queue and one in another.
func fullMachine(tb testing.TB) *fsm.Machine {
	m := withoutQueues(tb)
	var commands []fsm.Command
	for _, w := range []struct {
		name   string
		client byte
		seq    uint64
	}{{"ä/1", 2, 4}, {"ä/1", 4, 7}, {"b", 2, 5}, {"ä/1", 4, 8}, {"b", 4, 9}} {
		c := waiting(w.name, w.client, w.seq)
		c.Attempt.LowestOpen = 0
		commands = append(commands, c)
	}
	apply(tb, m, entryOf(tb, at(fsm.ClientRetention), append(commands, cancel("ä/1", 4, 7), cancel("b", 4, 9))...))
	return m
}

// withoutQueues returns a machine that sets the snapshot fields for holds and clients, but has no
// tickets.
func withoutQueues(tb testing.TB) *fsm.Machine {
	m := fsm.New()
	expired := fsm.Command{Kind: fsm.Acquire, Name: "a", Owner: "y", Timeout: time.Second, Token: 1, Deadline: fsm.Time(10 * time.Second),
		Attempt: sema.Attempt{Client: clientID(2), Seq: 1}}
	gone := expired
	gone.Attempt.Seq = 3
	held := acquire("ä/1", 2, 2)
	held.Attempt.LowestOpen = 0
	rejected := acquire("ä/1", 3, 1)
	other := acquire("b", 3, 2)
	apply(tb, m, entryOf(tb, at(0), acquire("a", 1, 1)))
	apply(tb, m, entryOf(tb, at(time.Minute), expired, gone, held, rejected, other, acquire("c", 0, 0)))
	apply(tb, m, entryOf(tb, at(fsm.ClientRetention),
		fsm.Command{Kind: fsm.Touch, Name: "ä/1", Token: 2, Attempt: sema.Attempt{Client: clientID(2)}},
		fsm.Command{Kind: fsm.Touch, Name: "x", Token: 9, Attempt: sema.Attempt{Client: clientID(4), LowestOpen: 7}}))
	return m
}

// snapshotFile encodes the message with the generated encoder, and adds a matching header and trailer.
func snapshotFile(t fataler, message *logv1.Snapshot) []byte {
	return sealedSnapshot(marshal(t, &logv1.Snapshot{State: message.State, Semaphores: message.Semaphores, Clients: message.Clients,
		Tickets: message.Tickets, MultiLocks: message.MultiLocks, Limits: message.Limits}))
}

// sealedSnapshot returns a snapshot of these records with a matching header and trailer.
func sealedSnapshot(records []byte) []byte {
	return sealedWithHeader("SEMASNAP\x00\x00\x00\x01", records)
}

func sealedWithHeader(header string, records []byte) []byte {
	file := append([]byte(header), records...)
	trailer := binary.LittleEndian.AppendUint64([]byte{0x7a, 14, 0x09}, uint64(len(file)))
	trailer = binary.LittleEndian.AppendUint32(append(trailer, 0x15), crc32.Checksum(file, castagnoli))
	return append(file, trailer...)
}

// The snapshot format must not change, because snapshots on disk must stay readable as long as their
// version is supported. Without queues, the bytes are those of the versions that predate queues.
func TestSnapshotFormat(t *testing.T) {
	golden(t, "testdata/snapshot-v1.golden", snapshotOf(t, withoutQueues(t)))
	golden(t, "testdata/snapshot-v1-lines.golden", snapshotOf(t, fullMachine(t)))
	golden(t, "testdata/snapshot-v1-multi.golden", snapshotOf(t, withMultiLocks(t).m))
}

// The entry format must not change either. Without waits, the bytes are those of the versions that
// predate waits.
func TestEntryFormat(t *testing.T) {
	second := acquire("ä/1", 2, 1000)
	second.Token = 300
	second.Deadline = 1 << 40
	golden(t, "testdata/entry-v1.golden", entryOf(t, at(time.Hour), acquire("a", 1, 1), second).Data)
	golden(t, "testdata/entry-v1-wait.golden", entryOf(t, at(time.Hour), waiting("a", 1, 1), cancel("ä/1", 2, 1000)).Data)
	multi := multiAcquire("owner", 1, parseParts("a/2 b c/4*2 d/shared")...)
	holdTimes(time.Second, time.Hour)(&multi)
	revoke := fsm.Command{Kind: fsm.Revoke, Name: "b", Token: 7, Timeout: time.Minute}
	golden(t, "testdata/entry-v1-multi.golden", entryOf(t, at(time.Hour), multi, revoke).Data)
}

func golden(t *testing.T, file string, got []byte) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s: the format has changed: it needs a new version\ngot  %x\nwant %x", file, got, want)
	}
}

// Every flipped bit and every truncation is detected, and leaves the machine unchanged.
func TestRestoreRejectsCorruptSnapshot(t *testing.T) {
	expensive(t)
	snapshot := snapshotOf(t, fullMachine(t))
	m, _ := withHolds(t, 3)
	before := snapshotOf(t, m)
	rejected := func(what string, i int, damaged []byte) {
		t.Helper()
		restoring := m.Restore(io.NopCloser(bytes.NewReader(damaged)))
		checking := fsm.CheckSnapshot(bytes.NewReader(damaged))
		if !errors.Is(restoring, fsm.ErrMalformed) || !errors.Is(checking, fsm.ErrMalformed) {
			t.Errorf("%s %d of %d: restored with %v, checked with %v", what, i, len(snapshot), restoring, checking)
		}
	}
	for i := range snapshot {
		rejected("truncated at", i, snapshot[:i])
		for n := range testutil.Scale(1, 8) { // all bits of each byte in the long tier
			bit := (i + n) % 8
			damaged := bytes.Clone(snapshot)
			damaged[i] ^= 1 << bit
			rejected("flipped a bit of", i, damaged)
		}
		for _, b := range []byte{0, 255} {
			if damaged := bytes.Clone(snapshot); damaged[i] != b {
				damaged[i] = b
				rejected("overwrote", i, damaged)
			}
		}
	}
	rejected("trailing byte", 1, append(bytes.Clone(snapshot), 0))
	rejected("twice", 1, append(bytes.Clone(snapshot), snapshot...))
	if !bytes.Equal(snapshotOf(t, m), before) {
		t.Error("a damaged snapshot changed the machine")
	}
	if err := errors.Join(m.Restore(io.NopCloser(bytes.NewReader(snapshot))), fsm.CheckSnapshot(bytes.NewReader(snapshot))); err != nil {
		t.Errorf("the snapshot itself: %v", err)
	}
}

// Snapshots with a valid checksum but impossible content are rejected.
func TestRestoreRejectsInvalidSnapshot(t *testing.T) {
	for name, change := range map[string]func(*logv1.Snapshot){
		"no state":                  func(s *logv1.Snapshot) { s.State = nil },
		"negative clock":            func(s *logv1.Snapshot) { s.State.Clock = -1 },
		"no rotation time":          func(s *logv1.Snapshot) { s.State.TurnAt = 0 },
		"rotation time in the past": func(s *logv1.Snapshot) { s.State.TurnAt -= int64(fsm.ClientRetention) },
		"a token above the last":    func(s *logv1.Snapshot) { s.State.LastToken = 1 },
		"fewer semaphores":          func(s *logv1.Snapshot) { s.State.SemaphoreCount-- },
		"more semaphores":           func(s *logv1.Snapshot) { s.State.SemaphoreCount++ },
		"more clients":              func(s *logv1.Snapshot) { s.State.ClientCount++ },
		"names out of order":        func(s *logv1.Snapshot) { s.Semaphores[0], s.Semaphores[1] = s.Semaphores[1], s.Semaphores[0] },
		"a name twice":              func(s *logv1.Snapshot) { s.Semaphores[1].Name = s.Semaphores[0].Name },
		"no name":                   func(s *logv1.Snapshot) { s.Semaphores[0].Name = "" },
		"a long name":               func(s *logv1.Snapshot) { s.Semaphores[2].Name = strings.Repeat("x", sema.MaxNameBytes+1) },
		"no permits":                func(s *logv1.Snapshot) { s.Semaphores[0].Permits = 0 },
		"two permits":               func(s *logv1.Snapshot) { s.Semaphores[0].Permits = 2 },
		"no holders":                func(s *logv1.Snapshot) { s.Semaphores[0].Holders = nil },
		"two exclusive holders": func(s *logv1.Snapshot) {
			s.Semaphores[0].Holders = append(s.Semaphores[0].Holders, s.Semaphores[1].Holders...)
		},
		"no token":                      func(s *logv1.Snapshot) { s.Semaphores[0].Holders[0].Token = 0 },
		"negative deadline":             func(s *logv1.Snapshot) { s.Semaphores[0].Holders[0].Deadline = -1 },
		"short client ID":               func(s *logv1.Snapshot) { s.Semaphores[0].Holders[0].Client = make([]byte, 8) },
		"clients out of order":          func(s *logv1.Snapshot) { s.Clients[0], s.Clients[1] = s.Clients[1], s.Clients[0] },
		"a client twice":                func(s *logv1.Snapshot) { s.Clients[1].Id = s.Clients[0].Id },
		"in both generations":           func(s *logv1.Snapshot) { s.Clients[2].Id = s.Clients[0].Id },
		"a client without id":           func(s *logv1.Snapshot) { s.Clients[0].Id = nil },
		"a client of id zero":           func(s *logv1.Snapshot) { s.Clients[0].Id = make([]byte, 16) },
		"generation 2":                  func(s *logv1.Snapshot) { s.Clients[3].Generation = 2 },
		"outcomes out of order":         func(s *logv1.Snapshot) { o := s.Clients[0].Outcomes; o[0], o[1] = o[1], o[0] },
		"an outcome twice":              func(s *logv1.Snapshot) { o := s.Clients[0].Outcomes; o[1].Seq = o[0].Seq },
		"a finished outcome":            func(s *logv1.Snapshot) { s.Clients[0].LowestOpen = 2 },
		"an outcome far ahead":          func(s *logv1.Snapshot) { s.Clients[0].Outcomes[2].Seq = sema.MaxOpenAttempts },
		"status 0":                      func(s *logv1.Snapshot) { s.Clients[0].Outcomes[0].Status = 0 },
		"status 5":                      func(s *logv1.Snapshot) { s.Clients[0].Outcomes[0].Status = 5 },
		"status 257":                    func(s *logv1.Snapshot) { s.Clients[0].Outcomes[1].Status = 257 },
		"ForcedReleased without a hold": func(s *logv1.Snapshot) { s.Clients[0].Outcomes[0].Ended = nil },
		"Acquired with an ended hold":   func(s *logv1.Snapshot) { s.Clients[0].Outcomes[1].Ended = &logv1.Hold{Token: 1} },
	} {
		message := decodeSnapshot(t, snapshotOf(t, fullMachine(t)))
		change(message)
		if err := fsm.CheckSnapshot(bytes.NewReader(snapshotFile(t, message))); !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The error for a snapshot of another format version names that version.
func TestRestoreRejectsOtherFormatVersion(t *testing.T) {
	valid := snapshotOf(t, fsm.New())
	records := valid[12 : len(valid)-trailerSize]
	for header, want := range map[string]string{
		"SEMASNAP\x00\x00\x00\x02": "version 2",
		"SEMASNAP\x00\x00\x00\x00": "version 0",
		"SEMASNAP\x01\x00\x00\x00": "version 16777216",
		"SEMASNAQ\x00\x00\x00\x01": `missing "SEMASNAP" header`,
	} {
		err := fsm.CheckSnapshot(bytes.NewReader(sealedWithHeader(header, records)))
		if !errors.Is(err, fsm.ErrMalformed) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", header, err)
		}
	}
}

// If the disk is full, writing a snapshot cancels the sink and returns the reason.
func TestPersistOnFullDisk(t *testing.T) {
	m := fullMachine(t)
	size := len(snapshotOf(t, m))
	for _, capacity := range []int{1, size - 1} {
		s := &sink{capacity: capacity}
		if err := capture(t, m).Persist(s); !errors.Is(err, errFull) || !s.cancelled || s.closed {
			t.Errorf("capacity of %d bytes: %v, cancelled %v, closed %v", capacity, err, s.cancelled, s.closed)
		}
	}
}

// A read error is not reported as a malformed snapshot, wherever it happens, and changes nothing.
func TestRestoreReturnsReadError(t *testing.T) {
	snapshot := snapshotOf(t, fullMachine(t))
	m := fsm.New()
	before := snapshotOf(t, m)
	errBroken := errors.New("input/output error")
	for i := range len(snapshot) + 1 {
		file := &closer{Reader: io.MultiReader(bytes.NewReader(snapshot[:i]), iotest.ErrReader(errBroken))}
		if err := m.Restore(file); !errors.Is(err, errBroken) || errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("broken after %d of %d bytes: %v", i, len(snapshot), err)
		}
		if !file.closed {
			t.Error("the file was left open")
		}
	}
	if !bytes.Equal(snapshotOf(t, m), before) {
		t.Error("half a snapshot changed the machine")
	}
}

type closer struct {
	io.Reader
	closed bool
}

func (c *closer) Close() error { c.closed = true; return nil }

// A restore removes all earlier state. A capture from before it still has the old state.
func TestRestoreReplacesTheState(t *testing.T) {
	snapshot := snapshotOf(t, fullMachine(t))
	m, _ := withHolds(t, 100)
	before := snapshotOf(t, m)
	captured := capture(t, m)
	file := &closer{Reader: iotest.OneByteReader(bytes.NewReader(snapshot))}
	if err := m.Restore(file); err != nil || !file.closed {
		t.Fatalf("%v, closed %v", err, file.closed)
	}
	if got := snapshotOf(t, m); !bytes.Equal(got, snapshot) {
		t.Errorf("restored\n%x, want\n%x", got, snapshot)
	}
	m.Apply(&raft.Log{Term: 1, Data: entryOf(t, at(2*fsm.ClientRetention), acquire("d", 5, 1)).Data})
	if got := persist(t, captured); !bytes.Equal(got, before) {
		t.Error("the restore changed an earlier capture")
	}
}
