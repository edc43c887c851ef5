package oracle_test

import (
	"flag"
	"fmt"
	"testing"

	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/internal/testutil"
)

// withoutOrder removes the sequence numbers of events. Events at the same time then have no order.
func withoutOrder(h oracle.History) oracle.History {
	for i := range h.Ops {
		op := &h.Ops[i]
		op.StartSeq, op.EndSeq = 0, 0
		for j := range op.Places {
			op.Places[j].Seq = 0
		}
	}
	return h
}

// histories is how many random histories each test checks. Their seeds are 0, 1, 2 and so on, so a
// larger number includes those of a smaller one.
var histories = flag.Uint64("histories", testutil.Scale[uint64](150, 500), "how many random histories each test checks")

// No check reports a violation for a correct service, whichever requests and responses are lost.
func TestCorrectServicePasses(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	answered := 0
	for seed := range *histories {
		w := newWorld(seed, "", 2+int(seed%6), 1+int(seed%3), 60)
		w.mixed = seed%4 >= 2
		h := w.history()
		if seed%2 == 1 {
			h = withoutOrder(h)
		}
		r := oracle.Check(h, nil, oracle.Limits{MinOps: 10})
		if answered += r.Answered; !r.OK() {
			t.Fatalf("seed %d: %v", seed, r)
		}
	}
	t.Logf("%d responses in %d histories", answered, *histories)
}

// Each simulated bug is detected by the expected check.
func TestBrokenServiceIsFound(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	for f, by := range map[fault]string{
		earlyExpiry:      "linearizable",
		twoHolders:       "linearizable",
		staleGet:         "linearizable",
		tokenReset:       "tokens rise",
		lastFirst:        "first come, first served",
		ghost:            "linearizable",
		forgotten:        "nothing lost",
		wrongRelease:     "linearizable",
		lateNotification: "told in time",
		lostRenewal:      "nothing lost",
		overtaking:       "first come, first served",
		sameSlot:         "slots unique",
		noMinHoldTime:    "exclusion",
	} {
		t.Run(string(f), func(t *testing.T) {
			runs := testutil.Scale(4, 15)
			detected := map[string]int{}
			failed := 0
			for seed := range uint64(runs) {
				w := newWorld(seed, f, 6, 2, 400)
				w.mixed = f == overtaking || f == sameSlot || f == noMinHoldTime || seed%2 == 1
				names := failedVerdicts(oracle.Check(w.history(), nil, oracle.Limits{}))
				for _, name := range names {
					detected[name]++
				}
				if len(names) > 0 {
					failed++
				}
			}
			t.Logf("of %d histories, %d have violations: %v", runs, failed, detected)
			if failed < runs*9/10 || detected[by] < runs/2 {
				t.Errorf("only %d of %d histories have violations, %d of them of %q", failed, runs, detected[by], by)
			}
		})
	}
}

func BenchmarkLinearizable(b *testing.B) {
	for _, calls := range []int{300, 3_000, 30_000} {
		for _, bench := range []struct {
			name    string
			fault   fault
			unknown int
		}{{"correct", "", 8}, {"correct, half unknown", "", 50}, {"two holders", twoHolders, 8}, {"a ghost", ghost, 8}} {
			w := newWorld(7, bench.fault, 30, 1, calls)
			w.unknown = bench.unknown
			h := w.history()
			b.Run(fmt.Sprintf("%s/%d", bench.name, len(h.Ops)), func(b *testing.B) {
				for b.Loop() {
					r := oracle.Linearizable(h, nil, oracle.Limits{})
					if len(r.Undecided) > 0 || (len(r.Violations) == 0) != (bench.fault == "") {
						b.Fatal(r)
					}
				}
			})
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	h := newWorld(7, "", 30, 4, 12_000).history()
	for b.Loop() {
		if r := oracle.Check(h, nil, oracle.Limits{}); !r.OK() {
			b.Fatal(r)
		}
	}
	b.ReportMetric(float64(len(h.Ops)), "calls")
}
