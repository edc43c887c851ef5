package fsm_test

import (
	"fmt"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// BenchmarkMultiLockCycle measures an acquire and a release of several names, including encoding. With
// waiters, each release grants the names to the next one.
func BenchmarkMultiLockCycle(b *testing.B) {
	for _, names := range []int{1, 2, 4, sema.MaxParts} {
		for _, waiters := range []int{0, 1000} {
			b.Run(fmt.Sprintf("names=%d/waiters=%d", names, waiters), func(b *testing.B) {
				m := fsm.New()
				next := multiAcquire("owner", 0, parseParts(numberedNames(names))...)
				fill(b, m, waiters, func(i int) fsm.Command {
					c := next
					c.Attempt.Client = benchClient(i)
					return c
				})
				var results []fsm.Result
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					seq := uint64(i + 2)
					next.Attempt = sema.Attempt{Client: benchClient((waiters + i) % (waiters + 1)), Seq: seq, LowestOpen: seq}
					results = applyOwn(b, m, results, next, fsm.Command{Kind: fsm.Release, Name: next.Name, Token: uint64(i + 1)})
					if results[1].Ended == 0 {
						b.Fatalf("the release returned %+v", results[1])
					}
				}
			})
		}
	}
}
