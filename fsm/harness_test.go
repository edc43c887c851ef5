package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

// startTime is the wall-clock time at cluster time 0 in these tests.
var startTime = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// at returns a stamp of term 1 with the given cluster time and the matching wall-clock time.
func at(clock time.Duration) fsm.Stamp {
	return fsm.Stamp{Term: 1, Clock: fsm.Time(clock), Wall: startTime.Add(clock).UnixNano()}
}

// entryOf returns a log entry of the stamp's term with these commands.
func entryOf(tb testing.TB, stamp fsm.Stamp, commands ...fsm.Command) *raft.Log {
	tb.Helper()
	data, err := fsm.AppendBatch(nil, fsm.Batch{Stamp: stamp, Commands: commands})
	if err != nil {
		tb.Fatal(err)
	}
	return &raft.Log{Term: stamp.Term, Data: data}
}

// apply applies an entry, which must be valid.
func apply(tb testing.TB, m *fsm.Machine, entry *raft.Log) []fsm.Result {
	tb.Helper()
	results, ok := m.Apply(entry).([]fsm.Result)
	if !ok {
		tb.Fatalf("the machine stopped: %v", m.Err())
	}
	return results
}

func acquire(name string, client byte, seq uint64) fsm.Command {
	return fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "owner", Timeout: 10 * time.Second,
		Attempt: sema.Attempt{Client: clientID(client), Seq: seq, LowestOpen: 1}}
}

// waiting returns an acquire that waits in the queue.
func waiting(name string, client byte, seq uint64) fsm.Command {
	c := acquire(name, client, seq)
	c.Wait = true
	return c
}

// withTerms returns the first acquire of the given client, with lock options.
func withTerms(terms sema.Terms, name string, client int, wait bool) fsm.Command {
	return fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "owner", Timeout: time.Minute, Wait: wait, Terms: &terms,
		Attempt: sema.Attempt{Client: benchClient(client), Seq: 1, LowestOpen: 1}}
}

// cancel returns the release that removes an attempt from its queue, as a leader sends it for a
// canceled call.
func cancel(name string, client byte, seq uint64) fsm.Command {
	return fsm.Command{Kind: fsm.Release, Name: name, Attempt: sema.Attempt{Client: clientID(client), Seq: seq}}
}

// clientID returns the ID of client n, or the zero ID if n is 0.
func clientID(n byte) (id sema.ClientID) {
	if n != 0 {
		id = sema.ClientID(bytes.Repeat([]byte{n}, len(id)))
	}
	return id
}

// sink writes a snapshot to memory. If capacity is not zero, writes beyond it fail.
type sink struct {
	bytes.Buffer
	capacity          int
	closed, cancelled bool
}

var errFull = errors.New("no space left on device")

func (s *sink) Write(p []byte) (int, error) {
	if s.capacity != 0 && s.Len()+len(p) > s.capacity {
		return 0, errFull
	}
	return s.Buffer.Write(p)
}

func (s *sink) ID() string    { return "sink" }
func (s *sink) Close() error  { s.closed = true; return nil }
func (s *sink) Cancel() error { s.cancelled = true; return nil }

// capture takes a snapshot without writing it.
func capture(tb testing.TB, m *fsm.Machine) raft.FSMSnapshot {
	tb.Helper()
	captured, err := m.Snapshot()
	if err != nil {
		tb.Fatal(err)
	}
	return captured
}

func persist(tb testing.TB, captured raft.FSMSnapshot) []byte {
	tb.Helper()
	var s sink
	if err := captured.Persist(&s); err != nil || !s.closed || s.cancelled {
		tb.Fatalf("persist: %v, closed %v, cancelled %v", err, s.closed, s.cancelled)
	}
	captured.Release()
	return s.Bytes()
}

func snapshotOf(tb testing.TB, m *fsm.Machine) []byte {
	tb.Helper()
	return persist(tb, capture(tb, m))
}

// restore returns a machine with the state of the snapshot.
func restore(tb testing.TB, snapshot []byte) *fsm.Machine {
	tb.Helper()
	m := fsm.New()
	if err := m.Restore(io.NopCloser(bytes.NewReader(snapshot))); err != nil {
		tb.Fatal(err)
	}
	return m
}

// decodeSnapshot decodes a snapshot with the generated decoder.
func decodeSnapshot(tb testing.TB, snapshot []byte) *logv1.Snapshot {
	tb.Helper()
	var s logv1.Snapshot
	if err := proto.Unmarshal(snapshot[12:], &s); err != nil {
		tb.Fatal(err)
	}
	return &s
}

// fill applies n commands in large batches.
func fill(tb testing.TB, m *fsm.Machine, n int, command func(i int) fsm.Command) {
	tb.Helper()
	var commands []fsm.Command
	for i := range n {
		if commands = append(commands, command(i)); len(commands) == fsm.MaxCommands/2 || i == n-1 {
			apply(tb, m, entryOf(tb, at(0), commands...))
			commands = commands[:0]
		}
	}
}

func readCloser(data []byte) io.ReadCloser { return io.NopCloser(bytes.NewReader(data)) }
