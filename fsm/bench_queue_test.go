package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

var benchQueueLengths = []int{10, 1_000, 10_000}

// benchQueue is a semaphore with a queue, and the state of its clients.
type benchQueue struct {
	m       *fsm.Machine
	name    string
	token   uint64   // token of the hold
	turn    int      // the client that holds the lock
	attempt []uint64 // last attempt of each client
}

// withQueue returns a semaphore that is held and has n waiters.
func withQueue(tb testing.TB, n int) *benchQueue {
	tb.Helper()
	m := fsm.New()
	l := &benchQueue{m: m, name: "line", token: 1, attempt: make([]uint64, n+1)}
	for from := 0; from <= n; from += benchBatch {
		var commands []fsm.Command
		for i := from; i <= min(n, from+benchBatch-1); i++ {
			commands = append(commands, l.join(i))
		}
		apply(tb, m, entryOf(tb, fsm.Stamp{Term: 1}, commands...))
	}
	if got := m.Look(l.name); got.Token != l.token || got.Info.Waiting != n {
		tb.Fatalf("%d waiters behind token %d, want %d behind %d", got.Info.Waiting, got.Token, n, l.token)
	}
	return l
}

// join returns client i's next acquire, which acknowledges all of its earlier attempts.
func (l *benchQueue) join(i int) fsm.Command {
	l.attempt[i]++
	return fsm.Command{Kind: fsm.Acquire, Name: l.name, Owner: "bench@host:1", Timeout: 30 * time.Second, Wait: true,
		Attempt: sema.Attempt{Client: benchClient(i), Seq: l.attempt[i], LowestOpen: l.attempt[i]}}
}

// handoff returns the holder's release, which grants to the first waiter, and the holder's next
// acquire.
func (l *benchQueue) handoff() []fsm.Command {
	holder := l.turn
	release := fsm.Command{Kind: fsm.Release, Name: l.name, Token: l.token, Attempt: sema.Attempt{Client: benchClient(holder), LowestOpen: l.attempt[holder] + 1}}
	l.token++
	l.turn = (l.turn + 1) % len(l.attempt)
	return []fsm.Command{release, l.join(holder)}
}

// rejoin returns commands with which the waiting client i leaves the queue and joins it again.
func (l *benchQueue) rejoin(i int) []fsm.Command {
	attempt := sema.Attempt{Client: benchClient(i), Seq: l.attempt[i], LowestOpen: l.attempt[i]}
	return []fsm.Command{{Kind: fsm.Release, Name: l.name, Attempt: attempt}, l.join(i)}
}

// BenchmarkQueueHandoff measures a semaphore that many clients use in turn: each holder releases the
// lock and rejoins the queue. One long queue costs no more than the same number of tickets spread over
// many queues.
//
//	go test -run '^$' -bench Queue -benchmem ./fsm
func BenchmarkQueueHandoff(b *testing.B) {
	for _, waiting := range benchQueueLengths {
		b.Run(fmt.Sprintf("waiting=%d", waiting), func(b *testing.B) {
			l := withQueue(b, waiting)
			benchmarkQueue(b, l, l.handoff)
		})
	}
}

// BenchmarkQueueCancel measures clients that leave the queue from a random position and join it again.
func BenchmarkQueueCancel(b *testing.B) {
	for _, waiting := range benchQueueLengths {
		b.Run(fmt.Sprintf("waiting=%d", waiting), func(b *testing.B) {
			l := withQueue(b, waiting)
			random := rand.New(rand.NewPCG(1, 2))
			benchmarkQueue(b, l, func() []fsm.Command { return l.rejoin(1 + random.IntN(waiting)) }) // client 0 is the holder
		})
	}
}

// benchmarkQueue applies pairs of commands that do not change the length of the queue.
func benchmarkQueue(b *testing.B, l *benchQueue, pair func() []fsm.Command) {
	waiting := l.m.Look(l.name).Info.Waiting
	benchmarkEntries(b, l.m, func() []*raft.Log { return pairs(b, benchRound, pair) })
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*benchBatch/2), "ns/pair")
	if got := l.m.Look(l.name).Info.Waiting; got != waiting {
		b.Fatalf("the queue length changed to %d from %d, which invalidates the benchmark", got, waiting)
	}
}

// pairs returns n entries that consist of pairs of commands.
func pairs(tb testing.TB, n int, pair func() []fsm.Command) []*raft.Log {
	entries := make([]*raft.Log, n)
	for e := range entries {
		var commands []fsm.Command
		for len(commands) < benchBatch {
			commands = append(commands, pair()...)
		}
		entries[e] = entryOf(tb, fsm.Stamp{Term: 1}, commands...)
	}
	return entries
}

// BenchmarkQueueMemory measures the size of a ticket in memory and in a snapshot, and the memory of its
// client's record.
func BenchmarkQueueMemory(b *testing.B) {
	for _, waiting := range []int{10_000, 100_000} {
		b.Run(fmt.Sprintf("waiting=%d", waiting), func(b *testing.B) {
			per := func(more, less uint64) float64 { return (float64(more) - float64(less)) / float64(waiting) }
			var ticket, client, stored float64
			for range b.N {
				empty := heap()
				known := withQueue(b, 0)
				addClients(b, known.m, waiting)
				clients := heap()
				queued := withQueue(b, waiting)
				client = per(clients, empty)
				ticket = per(heap(), clients) - client
				stored = per(uint64(len(snapshotOf(b, queued.m))), uint64(len(snapshotOf(b, known.m))))
				runtime.KeepAlive(known)
				runtime.KeepAlive(queued)
			}
			b.ReportMetric(ticket, "bytes/ticket")
			b.ReportMetric(client, "bytes/client")
			b.ReportMetric(stored, "snapshot-bytes/ticket")
		})
	}
}

// addClients creates records for n clients.
func addClients(tb testing.TB, m *fsm.Machine, n int) {
	for from := 0; from < n; from += benchBatch {
		var touches []fsm.Command
		for i := from; i < min(n, from+benchBatch); i++ {
			touches = append(touches, fsm.Command{Kind: fsm.Touch, Name: "none", Attempt: sema.Attempt{Client: benchClient(i), LowestOpen: 2}})
		}
		apply(tb, m, entryOf(tb, fsm.Stamp{Term: 1}, touches...))
	}
}
