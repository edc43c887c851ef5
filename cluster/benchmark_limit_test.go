package cluster_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// BenchmarkCycleWithLimits reports how much more an uncontended cycle costs a node with 1,000 limits than one without
// any. That must stay below 3%. It measures the worst case: every name is new, and no client or network adds to the cost.
// The nodes take turns, and the result is the median of the turns, so that other load cancels out.
//
//	go test -run '^$' -bench CycleWithLimits -benchtime 500x -cpu 1 ./cluster
func BenchmarkCycleWithLimits(b *testing.B) {
	plain := startRealHarness(b, 1, benchmarkConfig).leader().Backend()
	limited := startRealHarness(b, 1, benchmarkConfig).leader().Backend()
	permits := 5
	for i := range sema.MaxLimits {
		_, err := limited.SetLimit(b.Context(), wire.LimitRequest{Name: fmt.Sprint("limited/", i), Owner: "operator", Permits: &permits})
		testutil.Must(b, err)
	}
	backends := [2]wire.Backend{plain, limited}
	var ratios []float64
	for turn := 0; b.Loop(); turn++ {
		var took [2]time.Duration
		for _, i := range []int{turn % 2, 1 - turn%2} {
			took[i] = timeCycles(b, backends[i], turn)
		}
		ratios = append(ratios, float64(took[1])/float64(took[0]))
	}
	slices.Sort(ratios)
	b.ReportMetric(100*(ratios[len(ratios)/2]-1), "%-more")
}

// timeCycles acquires and releases 128 names concurrently.
func timeCycles(b *testing.B, backend wire.Backend, turn int) time.Duration {
	began := time.Now()
	var workers sync.WaitGroup
	for i := range 128 {
		workers.Go(func() {
			name := fmt.Sprint("job/", turn, "/", i)
			info, err := backend.Acquire(b.Context(), wire.AcquireRequest{Name: name, Owner: "owner", Timeout: time.Minute})
			if err == nil {
				_, err = backend.Release(b.Context(), wire.ReleaseRequest{Name: name, Token: info.Token})
			}
			if err != nil {
				b.Error(err)
			}
		})
	}
	workers.Wait()
	return time.Since(began)
}
