package testcluster_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

var nearbyNodes = testcluster.Options{MinLatency: 10 * time.Microsecond, MaxLatency: 10 * time.Microsecond}

func TestOnlyPunctualRenewalsWait(t *testing.T) {
	testcluster.Run(t, nearbyNodes, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader()
		time.Sleep(10 * time.Second) // the first entries of the term would end a wait
		for ttl, limit := range map[time.Duration]time.Duration{4 * time.Second: 20 * time.Millisecond, 20 * time.Second: 50 * time.Millisecond} {
			name := ttl.String()
			_, err := leader.Acquire(t.Context(), name, "holder", ttl)
			testutil.Must(t, err)
			renewAfter := func(percent time.Duration) time.Duration {
				time.Sleep(ttl * percent / 100)
				began := time.Now()
				_, err := leader.Touch(t.Context(), name)
				testutil.Must(t, err)
				return time.Since(began)
			}
			commit := renewAfter(0) + 5*time.Millisecond
			for percent, delay := range map[time.Duration]time.Duration{10: 0, 24: 0, 26: limit, 33: limit, 39: limit, 41: 0, 95: 0} {
				if took := renewAfter(percent); took < delay || took > delay+commit {
					t.Errorf("a renewal after %d%% of %v took %v, want a delay of %v", percent, ttl, took, delay)
				}
			}
			var acquire sync.WaitGroup
			acquire.Go(func() {
				time.Sleep(ttl*33/100 + time.Millisecond)
				began := time.Now()
				if _, err := leader.Acquire(t.Context(), name+"/other", "other", time.Hour); err != nil || time.Since(began) > commit {
					t.Errorf("an acquire behind a renewal took %v: %v", time.Since(began), err)
				}
			})
			if took := renewAfter(33); took > commit+time.Millisecond {
				t.Errorf("a renewal took %v although an acquire followed it", took)
			}
			acquire.Wait()
			testutil.Must(t, leader.Release(t.Context(), name))
		}
	})
}

func TestPunctualRenewalsShareEntries(t *testing.T) {
	testcluster.Run(t, nearbyNodes, func(t *testing.T, c *testcluster.Cluster) {
		const holders = 100
		leader := c.Leader()
		renewedAt := make([]int64, holders)
		var all sync.WaitGroup
		for i := range holders {
			time.Sleep(10 * time.Millisecond)
			all.Go(func() {
				_, errAcquire := leader.Acquire(t.Context(), fmt.Sprint(i), "holder", 30*time.Second)
				time.Sleep(10 * time.Second)
				info, err := leader.Touch(t.Context(), fmt.Sprint(i))
				if renewedAt[i] = info.UpdatedAt.UnixNano(); errAcquire != nil || err != nil {
					t.Error(errAcquire, err)
				}
			})
		}
		all.Wait()
		entries := map[int64]bool{} // the commands of an entry have the same time
		for _, at := range renewedAt {
			entries[at] = true
		}
		if n := len(entries); n < holders/10 || n > holders*3/10 {
			t.Errorf("%d renewals took %d entries, want 10 to 30", holders, n)
		}
	})
}
