package storetest

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/semanode/sema"
)

// The violations that a resource can commit.
const (
	ValidRejected      = "it rejected a valid holder"
	LateAfterLater     = "it accepted a late write after a write by a holder that acquired the lock after that grant ended"
	LateAfterExclusive = "it accepted a late write after a write by a later exclusive holder"
	LateAfterID        = "it accepted a late write after a write by a holder that acquired the lock after that fence ID was retired"
	LateTooMany        = "it accepted a late write that took the number of writers above the permit limit"
)

// maxConcurrent is the number of concurrent holders that a real cluster lists in a fence. Some
// histories use fewer.
const maxConcurrent = 100

// Writer is a current or former holder that writes to the resource.
type Writer struct {
	Fence     string
	Token     uint64
	Exclusive bool
}

// Histories runs random histories, each on a new resource from newResource, and fails on any violation
// that is not allowed. It runs n with the cluster's fence length. It runs n more with fences of at most
// three numbers, so that holders share fence IDs and some late writes are accepted. Those switch from
// the rule of feature level 3 to the current one at a random token.
func Histories(t *testing.T, n int, newResource func() func(Writer) bool, allowed ...string) {
	t.Helper()
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range 2 * n {
		listed := maxConcurrent
		allowed := allowed
		if i%2 == 1 {
			listed = 2
			allowed = append([]string{LateAfterLater, LateTooMany}, allowed...)
		}
		for violation, trace := range History(random, listed, newResource()) {
			if !slices.Contains(allowed, violation) {
				t.Fatalf("seed %d: %s:\n%s", seed, violation, trace)
			}
		}
	}
}

// LargePool replaces the holders of a pool that is too large for one fence, oldest first. It checks
// that write accepts the current holders, and rejects each past holder two turnovers after its grant.
func LargePool(t *testing.T, write func(Writer) bool) {
	t.Helper()
	const size = 110
	s := semaphore{listed: maxConcurrent}
	check := func(i int, want bool) {
		t.Helper()
		if h := s.all[max(0, i)]; write(Writer{Fence: h.fence(), Token: h.token}) != want {
			t.Fatalf("after grant %d, the write of holder %d with fence %s: accepted is %v, want %v",
				s.last, h.token, h.fence(), !want, want)
		}
	}
	for i := range 3 * size {
		if i >= size {
			s.end(s.all[i-size])
		}
		s.acquire(sema.Terms{Permits: size})
		check(i, true)
		check(i-size+1, true)
		if i >= 2*size {
			check(i-2*size, false)
		}
	}
}

// History runs one random history in which clients acquire a semaphore, lose it and write to one
// resource. Clients also write after they have lost the lock, as they would after a pause. History
// returns each violation with the trace that led to it.
func History(random *rand.Rand, listed int, write func(Writer) bool) (found map[string]string) {
	s := semaphore{listed: listed, terms: optionSets[random.IntN(len(optionSets))], upgrade: random.Uint64N(10)}
	var trace []string
	record := func(h *holder, event string) { trace = append(trace, fmt.Sprintf("%s %s", h.fence(), event)) }
	found = map[string]string{}
	for range 30 {
		if random.IntN(5) < 2 {
			if h := s.acquire(s.terms[random.IntN(len(s.terms))]); h != nil {
				record(h, fmt.Sprintf("acquires with %+v", h.terms))
			}
		}
		if len(s.all) == 0 {
			continue
		}
		h := s.all[max(0, len(s.all)-1-random.IntN(7))]
		if random.IntN(3) == 0 {
			if h.active() {
				s.end(h)
				h.finished = random.IntN(3) == 0
				record(h, "ends")
			}
			continue
		}
		_, permits := h.weightAndPermits()
		accepted := write(Writer{h.fence(), h.token, permits == 1})
		record(h, map[bool]string{true: "writes", false: "is rejected"}[accepted])
		for _, what := range s.violations(h, accepted) {
			if found[what] == "" {
				found[what] = strings.Join(trace, "\n")
			}
		}
		h.written = h.written || accepted
	}
	return found
}

// optionSets lists combinations of lock options. All clients of one history choose from the same set.
var optionSets = [][]sema.Terms{
	{{}},
	{{Permits: 3}},
	{{Permits: 3}, {}},
	{{Permits: 2}, {Permits: 3}, {Permits: 4}},
	{{Permits: 4}, {Permits: 4, Weight: 2}, {Permits: 4, Weight: 3}},
	{{Shared: true}, {Shared: true}, {Shared: true}, {}},
	{{}, {Permits: 2}, {Permits: 4}, {Permits: 8, Weight: 3}, {Shared: true}, {Shared: true}, {Shared: true}},
}

// semaphore models a counting semaphore without a queue.
type semaphore struct {
	terms  []sema.Terms
	listed int
	last   uint64 // last token granted
	all    []*holder

	upgrade uint64 // the last token that is granted at feature level 3
}

type holder struct {
	terms    sema.Terms
	token    uint64
	numbers  []uint64 // the holder's fence
	ended    uint64   // the last token when the grant ended; 0 while it is active
	retired  uint64   // the last token when its fence ID went out of use, or 0
	finished bool     // ended, but still occupies its permits
	written  bool
}

func (h *holder) active() bool { return h.ended == 0 }
func (h *holder) fence() string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(h.numbers), " ", ","), "[]")
}

func (h *holder) weightAndPermits() (weight, permits int) {
	if h.terms.Shared {
		return 1, 1 << 30
	}
	return max(1, h.terms.Weight), max(1, h.terms.Permits)
}

// fits reports whether the holders can hold the semaphore concurrently.
func fits(holders ...*holder) bool {
	sum := 0
	limit := 1 << 30
	for _, h := range holders {
		weight, permits := h.weightAndPermits()
		sum += weight
		limit = min(limit, permits)
	}
	return sum <= limit
}

func (s *semaphore) acquire(terms sema.Terms) *holder {
	h := &holder{terms: terms}
	together := []*holder{h}
	var others []uint64
	activeCount := 0
	for _, other := range s.all {
		if other.active() {
			activeCount++
			others = append(others, other.numbers[0])
		}
		if other.active() || other.finished {
			together = append(together, other)
		}
	}
	if !fits(together...) {
		return nil
	}
	s.last++
	h.token = s.last
	slices.Sort(others)
	switch h.numbers = slices.Compact(others); {
	case h.token <= s.upgrade && activeCount > s.listed:
		h.numbers = h.numbers[:1]
	case len(h.numbers) <= s.listed:
		h.numbers = append(h.numbers, h.token)
	}
	slices.Reverse(h.numbers)
	s.all = append(s.all, h)
	return h
}

// end ends a grant, and retires its fence ID if no other holder has it.
func (s *semaphore) end(h *holder) {
	h.ended = s.last
	same := slices.DeleteFunc(slices.Clone(s.all), func(other *holder) bool { return other.numbers[0] != h.numbers[0] })
	if !slices.ContainsFunc(same, (*holder).active) {
		for _, other := range same {
			other.retired = s.last
		}
	}
}

// violations returns the violations that result from accepting or rejecting a write by h.
func (s *semaphore) violations(h *holder, accepted bool) (violations []string) {
	if h.active() && !accepted {
		return []string{ValidRejected}
	}
	if h.active() || !accepted {
		return nil
	}
	together := []*holder{h}
	for _, other := range s.all {
		if other.written && other.active() {
			together = append(together, other)
		}
		if other.written && h.retired != 0 && other.token > max(h.retired, s.upgrade) {
			violations = append(violations, LateAfterID)
		}
		if other.written && other.token > h.ended {
			violations = append(violations, LateAfterLater)
			if _, permits := other.weightAndPermits(); permits == 1 {
				violations = append(violations, LateAfterExclusive)
			}
		}
	}
	if !fits(together...) {
		violations = append(violations, LateTooMany)
	}
	return violations
}

// Concurrent makes several workers write concurrently, using the grants of one random history. do must
// request admission for a fence and call inside while it is admitted. The test fails if a holder is
// admitted together with one whose grant ended before its own began.
func Concurrent(t *testing.T, holds int, do func(fence string, inside func())) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	s := semaphore{listed: maxConcurrent}
	for len(s.all) < holds {
		if h := s.all; len(h) > 0 && random.IntN(2) == 0 {
			h[max(0, len(h)-1-random.IntN(4))].ended = s.last
		}
		s.acquire([]sema.Terms{{Permits: 3}, {Permits: 3}, {Permits: 3}, {}}[random.IntN(4)])
	}
	var mu sync.Mutex
	var together []*holder
	change := func(add, remove *holder) {
		mu.Lock()
		defer mu.Unlock()
		if remove != nil {
			i := slices.Index(together, remove)
			together = slices.Delete(together, i, i+1)
			return
		}
		together = append(together, add)
		for _, older := range together {
			for _, newer := range together {
				if older.token < newer.token && !slices.Contains(newer.numbers, older.token) {
					t.Errorf("%s was admitted concurrently with %s", older.fence(), newer.fence())
				}
			}
		}
	}
	var workers sync.WaitGroup
	for worker := range 4 {
		workers.Go(func() {
			random := rand.New(rand.NewPCG(seed, 1+uint64(worker)))
			for i := range s.all {
				h := s.all[max(0, i-random.IntN(6))]
				do(h.fence(), func() {
					change(h, nil)
					runtime.Gosched()
					change(nil, h)
				})
			}
		})
	}
	workers.Wait()
}
