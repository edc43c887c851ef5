package cluster_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/wire"
)

// BenchmarkBlockingCycle acquires and releases through the blocking methods of a single node, with 64 goroutines per
// CPU. Set TMPDIR to a RAM disk to measure the leader's CPU cost instead of the disk.
func BenchmarkBlockingCycle(b *testing.B) {
	backend := startRealHarness(b, 1, benchmarkConfig).leader().Backend()
	ctx := b.Context()
	var workers atomic.Uint32
	b.SetParallelism(64)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		id := workers.Add(1)
		req := wire.AcquireRequest{Name: fmt.Sprint("job/", id), Owner: "owner", Timeout: time.Minute}
		req.Attempt.Client = sema.ClientID{1, byte(id), byte(id >> 8)}
		for pb.Next() {
			req.Attempt.Seq++
			req.Attempt.LowestOpen = req.Attempt.Seq
			info, err := backend.Acquire(ctx, req)
			if err == nil {
				_, err = backend.Release(ctx, wire.ReleaseRequest{Name: req.Name, Token: info.Token})
			}
			if err != nil {
				b.Error(err)
				return
			}
		}
	})
}

// BenchmarkRejectionFromMemory polls a busy lock with a new attempt each time.
func BenchmarkRejectionFromMemory(b *testing.B) {
	leader := startRealHarness(b, 1, benchmarkConfig).leader()
	acquire(b, leader, "job", "holder", time.Hour)
	backend := leader.Backend()
	ctx := b.Context()
	req := wire.AcquireRequest{Name: "job", Owner: "owner", Timeout: time.Minute}
	req.Attempt.Client = sema.ClientID{1}
	b.ReportAllocs()
	for b.Loop() {
		req.Attempt.Seq++
		req.Attempt.LowestOpen = req.Attempt.Seq
		if info, err := backend.Acquire(ctx, req); err != nil || info.Status != sema.OwnedBySomeoneElse {
			b.Fatal(info.Status, err)
		}
	}
}

// benchmarkConfig restores the default segment size, which the harness reduces.
func benchmarkConfig(cfg *cluster.Config) {
	cfg.LogSegmentSize = 0
	cfg.ElectionTimeout = 50 * time.Millisecond
}
