package history

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host/files"
)

func (n *node) benchmarkQueries(b *testing.B, name string, token uint64) {
	at := epoch.Add(n.now().Sub(epoch) / 2)
	for _, c := range []struct {
		name string
		q    sema.HistoryQuery
	}{
		{"newest", sema.HistoryQuery{}},
		{"name", sema.HistoryQuery{Prefix: name, Exact: true}},
		{"prefix", sema.HistoryQuery{Prefix: name[:len(name)-1]}},
		{"token", sema.HistoryQuery{Token: token}},
		{"time", sema.HistoryQuery{Since: at, Until: at}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				if page, err := n.History(b.Context(), c.q, nil); err != nil || len(page.Records) == 0 {
					b.Fatal(len(page.Records), err)
				}
			}
		})
	}
	b.Run("rank", func(b *testing.B) {
		for b.Loop() {
			_, err := n.Rank(b.Context(), sema.HistoryQuery{}, nil, sema.ByHeld)
			n.check(err)
		}
	})
}

// BenchmarkQuery fills both streams. The queries by name and prefix match one record, so they read every block.
func BenchmarkQuery(b *testing.B) {
	for _, size := range []int64{128e6, 12.8e6} {
		b.Run(fmt.Sprint(float64(size)/1e6, "MB"), func(b *testing.B) {
			n := newNode(b, func(c *Config) {
				c.Dir = files.Dir(b.TempDir())
				c.MaxBytes = size
			})
			for i := 0; n.Stats.Bytes.Load() < size*95/100; i++ {
				n.pass(50 * time.Millisecond)
				if n.inject(fmt.Sprint("jobs/tenant-", i%900), time.Second, sema.EndReleased); i%3 == 0 {
					n.inject("pool", time.Second, sema.EndReleased)
				}
			}
			n.inject("jobs/tenant-rare", time.Second, sema.EndReleased)
			n.benchmarkQueries(b, "jobs/tenant-rare", n.token/2)
		})
	}
}

func BenchmarkQueryMillionHeld(b *testing.B) {
	n := newNode(b)
	batch := fsm.Batch{Stamp: n.stamp(), Commands: make([]fsm.Command, 1000)}
	for entry := range 1000 {
		for i := range batch.Commands {
			batch.Commands[i] = fsm.Command{Kind: fsm.Acquire, Name: fmt.Sprintf("lock-%07d", entry*1000+i),
				Owner: "o", Timeout: time.Hour}
		}
		n.config.Machine.ApplyOwn(&raft.Log{Index: uint64(entry + 1), Term: 1}, batch, nil)
	}
	n.benchmarkQueries(b, "lock-0500000", 500_000)
}

// BenchmarkApply measures one acquire and release. With -cpu 1 the result includes the writer's work.
func BenchmarkApply(b *testing.B) {
	const locks = 64 // per entry
	for _, names := range []int{locks, 100_000} {
		for _, observed := range []bool{false, true} {
			b.Run(fmt.Sprintf("names=%d/history=%v", names, observed), func(b *testing.B) {
				n := newNode(b, func(c *Config) {
					if c.Dir = nil; observed {
						c.Dir = files.Dir(b.TempDir())
					}
				})
				all := make([]string, names)
				for i := range all {
					all[i] = fmt.Sprint("bench/", i)
				}
				batch := fsm.Batch{Commands: make([]fsm.Command, 2*locks)}
				entry := raft.Log{Term: 1}
				results := make([]fsm.Result, 2*locks)
				b.ReportAllocs()
				b.ResetTimer()
				for token := 0; token < b.N; {
					for i := range locks {
						token++
						batch.Commands[i] = fsm.Command{Kind: fsm.Acquire, Name: all[token%names], Owner: "owner", Timeout: time.Minute}
						batch.Commands[locks+i] = fsm.Command{Kind: fsm.Release, Name: all[token%names], Token: uint64(token)}
					}
					n.pass(time.Millisecond)
					batch.Stamp = n.stamp()
					entry.Index++
					n.config.Machine.ApplyOwn(&entry, batch, results)
					runtime.Gosched() // as a node does while it waits for the next entry
				}
				n.sync()
				if dropped := n.Stats.Dropped.Load(); dropped > 0 {
					b.Errorf("%d locks were dropped", dropped)
				}
			})
		}
	}
}
