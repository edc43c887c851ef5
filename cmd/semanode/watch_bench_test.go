package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema/internal/testkit/load"
	"github.com/semanode/sema/internal/wire/semav1"
)

// BenchmarkWatched measures acquire and release cycles at a fixed rate on three nodes, without watchers
// and with 1,000 clients that watch all names on the leader. The two cases alternate so that background
// load affects both equally. It reports the median p50 of each, and the median of their ratio.
func BenchmarkWatched(b *testing.B) {
	for _, rate := range []int{1000, 5000} {
		b.Run(fmt.Sprint("rate=", rate), func(b *testing.B) {
			nodes := startNodes(b, 3)
			leader := nodes.grpc[nodes.leader(nodes.client())]
			var alone, watched, times []float64
			for b.Loop() {
				alone = append(alone, cyclesP50(b, nodes, rate))
				stop := watchAll(b, leader, 1000)
				watched = append(watched, cyclesP50(b, nodes, rate))
				stop()
				times = append(times, watched[len(watched)-1]/alone[len(alone)-1])
			}
			for unit, all := range map[string][]float64{"ms-alone": alone, "ms-watched": watched, "times": times} {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2], unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// cyclesP50 returns the median cycle latency in milliseconds at the given rate.
func cyclesP50(b *testing.B, nodes *nodes, rate int) float64 {
	b.Helper()
	r := semanode(b, "bench", "-q", "-o", "json", "--rate", fmt.Sprint(rate), "--warmup", "1s", "--duration", "3s", "--endpoints", nodes.endpoints())
	var got load.Result
	if err := json.Unmarshal([]byte(r.stdout), &got); err != nil || got.Errors > 0 {
		b.Fatalf("%v: %+v", err, r)
	}
	if got.CyclesPerSecond < 0.98*float64(rate) {
		b.Logf("reached only %.0f cycles per second", got.CyclesPerSecond)
	}
	return got.P50Ms
}

// watchAll starts clients that watch all names on a node until stop is called. Each has its own
// connection.
func watchAll(b *testing.B, node string, clients int) (stop func()) {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context())
	var synced, running sync.WaitGroup
	for range clients {
		conn, err := grpc.NewClient(node, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithStaticStreamWindowSize(1<<20), grpc.WithStaticConnWindowSize(1<<20)) // as package caller does
		if err != nil {
			b.Fatal(err)
		}
		synced.Add(1)
		running.Go(func() {
			defer conn.Close()
			synced := sync.OnceFunc(synced.Done)
			defer synced()
			changes, err := semav1.NewWatcherClient(conn).Watch(ctx, &semav1.WatchRequest{})
			for err == nil {
				var m *semav1.WatchResponse
				if m, err = changes.Recv(); m.GetSynced() {
					synced()
				}
			}
			if ctx.Err() == nil {
				b.Error(err)
			}
		})
	}
	synced.Wait()
	return func() { cancel(); running.Wait() }
}
