package load

import (
	"context"
	"testing"
	"time"
)

// instantService is a service that responds immediately.
type instantService struct{}

func (instantService) TryAcquire(context.Context, string) (bool, error) { return true, nil }
func (instantService) Touch(context.Context, string) error              { return nil }
func (instantService) Release(context.Context, string) error            { return nil }
func (instantService) Lock(context.Context, string) error               { return nil }
func (instantService) Get(context.Context, string) error                { return nil }
func (instantService) Close() error                                     { return nil }

// BenchmarkUnit measures what the load generator itself costs per unit.
func BenchmarkUnit(b *testing.B) {
	r := newRun(Config{Mode: Cycle, Workers: 1, Duration: time.Hour})
	r.unitCtx = context.Background()
	r.windowEnd.Store(int64(time.Hour))
	w := &worker{run: r, locker: instantService{}, units: units[Cycle], rec: r.recorders[0]}
	b.ReportAllocs()
	for b.Loop() {
		w.doUnit(r.now())
	}
}

// BenchmarkRate measures how late units begin when no worker is busy, at a rate at which the
// process is idle in between.
func BenchmarkRate(b *testing.B) {
	precise := newSleeper
	newSleeper = preciseSleeper
	defer func() { newSleeper = precise }()
	for b.Loop() {
		res, err := Run(b.Context(), Config{Mode: Touch, Workers: 4, Duration: 2 * time.Second, Rate: 500},
			func(int) (Locker, error) { return instantService{}, nil })
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(res.P50Ms*1000, "µs-p50")
		b.ReportMetric(res.P99Ms*1000, "µs-p99")
	}
}
