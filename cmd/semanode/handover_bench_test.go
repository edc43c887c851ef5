package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// BenchmarkHandOver passes one lock among many waiters of one client, on three nodes. One operation is
// an unlock, the grant to the first waiter, and the previous holder rejoining the queue. It also
// reports the leader's memory per waiter.
func BenchmarkHandOver(b *testing.B) {
	for _, waiters := range []int{10, 1_000, 10_000} {
		b.Run(fmt.Sprintf("waiters=%d", waiters), func(b *testing.B) { handOver(b, waiters) })
	}
}

func handOver(b *testing.B, waiters int) {
	nodes := startNodes(b, 3)
	c := nodes.client()
	ctx, cancel := context.WithCancel(context.Background())
	lock, err := c.Lock(ctx, "a", client.LockOptions{})
	if err != nil {
		b.Fatal(err)
	}
	leader := nodes.processes[nodes.leader(c)].cmd.Process.Pid
	before := resident(b, leader)
	granted := make(chan *client.Lock)
	var wg sync.WaitGroup
	for range waiters {
		wg.Go(func() {
			for {
				lock, err := c.Lock(ctx, "a", client.LockOptions{})
				if err != nil {
					if ctx.Err() == nil {
						b.Error(err)
					}
					return
				}
				granted <- lock
			}
		})
	}
	full := func(n int) func() bool {
		return func() bool {
			info, err := c.Get(testContext(b), "a")
			return err == nil && info.Waiting >= n
		}
	}
	testutil.Until(b, "all waiters are queued", full(waiters))
	each := float64(resident(b, leader)-before) / float64(waiters)

	for b.Loop() {
		if err := lock.Unlock(ctx); err != nil {
			b.Fatal(err)
		}
		lock = <-granted
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "hand-overs/s")
	if waiters >= 1000 {
		b.ReportMetric(each, "leader-B/waiter")
	}
	began := time.Now()
	cancel()
	go func() { // unblocks waiters that were granted the lock at the last moment
		for range granted {
		}
	}()
	wg.Wait()
	close(granted)
	b.ReportMetric(time.Since(began).Seconds(), "s-to-cancel-all")
	if info, err := c.Get(testContext(b), "a"); err != nil || info.Waiting != 0 {
		b.Errorf("waiters remain after cancellation: %+v, %v", info, err)
	}
}

// resident returns the resident memory of a process in bytes.
func resident(b *testing.B, pid int) int {
	b.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		b.Skip(err)
	}
	match := regexp.MustCompile(`VmRSS:\s+(\d+) kB`).FindSubmatch(status)
	if match == nil {
		b.Skip("no VmRSS")
	}
	kb, _ := strconv.Atoi(string(match[1]))
	return kb << 10
}
