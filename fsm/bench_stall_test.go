package fsm_test

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// BenchmarkStall measures the longest Apply, with and without a concurrent snapshot of a million holds
// being written to disk. Entries have 512 commands, the most that a leader proposes, and arrive often
// enough to renew all holds every 30 s. The times include Snapshot itself and the garbage collector.
//
//	go test -run xxx -bench Stall -benchtime 3x ./fsm
func BenchmarkStall(b *testing.B) {
	for _, of := range []struct {
		name    string
		clients int
	}{{"clients=1", 1}, {"clients=1000000", benchMillion}} {
		b.Run(of.name, func(b *testing.B) {
			m := fsm.New()
			before := heap()
			holdMany(b, m, benchMillion, of.clients)
			perHold := float64(heap()-before) / benchMillion
			for _, load := range []string{"touch", "cycle"} {
				b.Run(load, func(b *testing.B) {
					s := stallBench{tb: b, m: m, clients: of.clients, cycles: load == "cycle"}
					var snapshot time.Duration
					var size int64
					var quiet, busy timings
					for b.Loop() {
						s.quiet(&quiet, 5*time.Second)
						took, bytes := s.duringSnapshot(&busy)
						snapshot += took
						size = bytes
					}
					quiet.report(b, "quiet")
					busy.report(b, "snapshot")
					b.ReportMetric(snapshot.Seconds()/float64(b.N), "snapshot-s")
					b.ReportMetric(float64(size)/1e6, "snapshot-MB")
					b.ReportMetric(perHold, "bytes/hold")
				})
			}
		})
	}
}

// BenchmarkRestore measures reading a snapshot of a million holds from disk.
func BenchmarkRestore(b *testing.B) {
	for _, clients := range []int{1, benchMillion} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
			m := fsm.New()
			holdMany(b, m, benchMillion, clients)
			store := snapshotStore(b)
			id, _ := saveTo(b, store, capture(b, m))
			for b.Loop() {
				_, file, err := store.Open(id)
				if err != nil {
					b.Fatal(err)
				}
				if err := fsm.New().Restore(file); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

const benchMillion = 1_000_000

// stallBench applies entries to a machine with a million holds, and measures each.
type stallBench struct {
	tb      testing.TB
	m       *fsm.Machine
	clients int
	cycles  bool
	next    int
	round   uint64
	results []fsm.Result
}

// stallBatch is the number of commands in an entry.
const stallBatch = fsm.MaxCommands / 2

// stallPace is the interval between entries.
const stallPace = 30 * time.Second * stallBatch / benchMillion

// quiet applies entries for a time, without a snapshot.
func (s *stallBench) quiet(into *timings, d time.Duration) {
	pace := time.NewTicker(stallPace)
	defer pace.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-pace.C {
		s.step(into)
	}
}

// duringSnapshot applies entries while a snapshot is taken and written to disk.
func (s *stallBench) duringSnapshot(into *timings) (took time.Duration, size int64) {
	store := snapshotStore(s.tb)
	first := s.entry()
	began := time.Now()
	var snapshot raft.FSMSnapshot
	into.time(func() { // the worst case: an entry that arrives when Snapshot begins
		snapshot = capture(s.tb, s.m)
		s.apply(first)
	})
	saved := make(chan int64)
	go func() {
		_, n := saveTo(s.tb, store, snapshot)
		saved <- n
	}()
	pace := time.NewTicker(stallPace)
	defer pace.Stop()
	for {
		select {
		case size = <-saved:
			return time.Since(began), size
		case <-pace.C:
			s.step(into)
		}
	}
}

// step applies one entry.
func (s *stallBench) step(into *timings) {
	entry := s.entry()
	into.time(func() { s.apply(entry) })
}

// timings holds the durations of entries, in wall-clock time and in CPU time of the applying thread.
// Other load on the machine does not affect the latter.
type timings struct{ wall, thread []time.Duration }

func (t *timings) time(do func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread := threadTime()
	wall := time.Now()
	do()
	t.wall = append(t.wall, time.Since(wall))
	t.thread = append(t.thread, threadTime()-thread)
}

func (t *timings) report(b *testing.B, name string) {
	slices.Sort(t.wall)
	slices.Sort(t.thread)
	n := len(t.wall)
	b.ReportMetric(t.wall[n/2].Seconds()*1000, name+"-p50-ms")
	b.ReportMetric(t.wall[n*99/100].Seconds()*1000, name+"-p99-ms")
	b.ReportMetric(t.wall[n-1].Seconds()*1000, name+"-max-ms")
	b.ReportMetric(t.thread[n/2].Seconds()*1000, name+"-p50-cpu-ms")
	b.ReportMetric(t.thread[n-1].Seconds()*1000, name+"-max-cpu-ms")
}

func (s *stallBench) apply(commands []fsm.Command) {
	results, ok := s.m.ApplyOwn(&raft.Log{Term: 1}, fsm.Batch{Stamp: fsm.Stamp{Term: 1}, Commands: commands}, s.results).([]fsm.Result)
	if !ok {
		s.tb.Fatal(s.m.Err())
	}
	for _, r := range results {
		if r.Err != nil {
			s.tb.Fatal(r.Err)
		}
	}
	s.results = results
}

// entry returns renewals of holds in random order or, with cycles, commands that release holds and
// acquire them again.
func (s *stallBench) entry() []fsm.Command {
	var commands []fsm.Command
	for len(commands) < stallBatch {
		s.next = (s.next + benchStep) % benchMillion
		name := benchName(s.next)
		by := sema.Attempt{Client: benchClient(s.next % s.clients)}
		if !s.cycles {
			commands = append(commands, fsm.Command{Kind: fsm.Touch, Name: name, Token: s.m.Look(name).Token, Attempt: by})
			continue
		}
		s.round++
		by.Seq = benchMillion + s.round
		by.LowestOpen = benchMillion + s.round
		commands = append(commands,
			fsm.Command{Kind: fsm.Release, Name: name, Token: s.m.Look(name).Token},
			fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "bench@host:1", Timeout: time.Hour, Attempt: by})
	}
	return commands
}

// holdMany acquires n holds for a number of clients.
func holdMany(tb testing.TB, m *fsm.Machine, n, clients int) {
	for from := 0; from < n; from += fsm.MaxCommands {
		var commands []fsm.Command
		for i := from; i < min(n, from+fsm.MaxCommands); i++ {
			seq := uint64(i/clients + 1)
			commands = append(commands, fsm.Command{Kind: fsm.Acquire, Name: benchName(i), Owner: "bench@host:1", Timeout: time.Hour,
				Attempt: sema.Attempt{Client: benchClient(i % clients), Seq: seq, LowestOpen: seq}})
		}
		apply(tb, m, entryOf(tb, fsm.Stamp{Term: 1}, commands...))
	}
}

func snapshotStore(tb testing.TB) *raft.FileSnapshotStore {
	store, err := raft.NewFileSnapshotStore(tb.TempDir(), 2, io.Discard)
	if err != nil {
		tb.Fatal(err)
	}
	return store
}

// saveTo writes a snapshot as raft does.
func saveTo(tb testing.TB, store *raft.FileSnapshotStore, snapshot raft.FSMSnapshot) (id string, size int64) {
	sink, err := store.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 0, nil)
	if err == nil {
		err = snapshot.Persist(sink)
	}
	snapshot.Release()
	if err != nil {
		tb.Error(err)
		return "", 0
	}
	all, err := store.List()
	if err != nil || len(all) == 0 {
		tb.Error(err, os.ErrNotExist)
		return "", 0
	}
	return sink.ID(), all[0].Size
}
