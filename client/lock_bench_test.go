package client_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/client"
)

// BenchmarkKeepAlive renews the locks of one client against a fake node. One operation is one heartbeat,
// which a client sends every third of the TTL.
func BenchmarkKeepAlive(b *testing.B) {
	endpoints := []string{serve(b, nil).addr}
	for _, locks := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprintf("locks=%d", locks), func(b *testing.B) {
			c, err := client.New(client.Config{Endpoints: endpoints})
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()
			held := lockMany(b, c, locks)
			for b.Loop() {
				if !c.Heartbeat() {
					b.Fatal("a heartbeat failed")
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(locks), "ns/lock")
			for _, l := range held {
				if err := l.Context().Err(); err != nil {
					b.Fatal(err)
				}
			}
			forEach(held, func(l *client.Lock) {
				if err := l.Unlock(context.Background()); err != nil {
					b.Error(err)
				}
			})
		})
	}
}

func lockMany(b *testing.B, c *client.Client, n int) []*client.Lock {
	b.Helper()
	held := make([]*client.Lock, n)
	index := make([]int, n)
	for i := range index {
		index[i] = i
	}
	forEach(index, func(i int) {
		var err error
		if held[i], err = c.Lock(context.Background(), fmt.Sprintf("keep-%d", i), client.LockOptions{Timeout: 10 * time.Minute}); err != nil {
			b.Error(err)
		}
	})
	if b.Failed() {
		b.FailNow()
	}
	return held
}

// forEach calls do for all values, a few hundred at a time.
func forEach[T any](all []T, do func(T)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 256)
	for _, one := range all {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			do(one)
		})
	}
	wg.Wait()
}
