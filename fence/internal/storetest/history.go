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

// What a resource can do wrong.
const (
	GoodRefused    = "it rejected a valid holder"
	LateAfterLater = "it accepted a late write after a write by a holder that acquired the lock after that grant ended"
	LateAfterAlone = "it accepted a late write after a write by a later exclusive holder"
	LateAfterID    = "it accepted a late write after a write by a holder that acquired the lock after all grants with that fence ID ended"
	LateTooMany    = "it accepted a late write that took the number of writers above the permit limit"
)

// allNamed is how many holders beside it a fence names in a cluster. In some histories it is fewer.
const allNamed = 100

// Writer is a holder that writes, or one that was.
type Writer struct {
	Fence     string
	Token     uint64
	Exclusive bool
}

// Histories plays random histories, each on a new resource that place returns, and fails on any
// error that is not allowed. It plays n with the cluster's fence length. It plays n more with fences
// of at most three numbers, so that holders share fence IDs and some late writes are accepted. Those
// switch from the rule of feature level 3 to the current one at a random token.
func Histories(t *testing.T, n int, place func() func(Writer) bool, allowed ...string) {
	t.Helper()
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range 2 * n {
		named, allowed := allNamed, allowed
		if i%2 == 1 {
			named, allowed = 2, append([]string{LateAfterLater, LateTooMany}, allowed...)
		}
		for fault, story := range History(random, named, place()) {
			if !slices.Contains(allowed, fault) {
				t.Fatalf("seed %d: %s:\n%s", seed, fault, story)
			}
		}
	}
}

// LargePool replaces the holders of a pool that is too large for one fence, oldest first. It checks
// that write accepts the current holders, and rejects each past holder two turnovers after its grant.
func LargePool(t *testing.T, write func(Writer) bool) {
	t.Helper()
	const size = 110
	s := semaphore{named: allNamed}
	check := func(i int, want bool) {
		t.Helper()
		if h := s.all[max(0, i)]; write(Writer{Fence: h.fence(), Token: h.token}) != want {
			t.Fatalf("after grant %d, the write of holder %d with fence %s: accepted is %v, want %v", s.last, h.token, h.fence(), !want, want)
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

// History lets holders come, go and write at random, also after their holds have ended, as after a pause. All hold the same
// semaphore, and write lets them write to one resource. It returns what went wrong, with the story up to there.
func History(random *rand.Rand, named int, write func(Writer) bool) (wrong map[string]string) {
	s := semaphore{named: named, terms: worlds[random.IntN(len(worlds))], upgrade: random.Uint64N(10)}
	var story []string
	tell := func(h *holder, does string) { story = append(story, fmt.Sprintf("%s %s", h.fence(), does)) }
	wrong = map[string]string{}
	for range 30 {
		if random.IntN(5) < 2 {
			if h := s.acquire(s.terms[random.IntN(len(s.terms))]); h != nil {
				tell(h, fmt.Sprintf("gets in with %+v", h.terms))
			}
		}
		if len(s.all) == 0 {
			continue
		}
		h := s.all[max(0, len(s.all)-1-random.IntN(7))]
		if random.IntN(3) == 0 {
			if h.works() {
				s.end(h)
				h.finished = random.IntN(3) == 0
				tell(h, "ends")
			}
			continue
		}
		_, permits := h.takesAndTolerates()
		in := write(Writer{h.fence(), h.token, permits == 1})
		tell(h, map[bool]string{true: "writes", false: "is refused"}[in])
		for _, what := range s.faults(h, in) {
			if wrong[what] == "" {
				wrong[what] = strings.Join(story, "\n")
			}
		}
		h.written = h.written || in
	}
	return wrong
}

// worlds are what holders of one semaphore ask for.
var worlds = [][]sema.Terms{
	{{}},
	{{Permits: 3}},
	{{Permits: 3}, {}},
	{{Permits: 2}, {Permits: 3}, {Permits: 4}},
	{{Permits: 4}, {Permits: 4, Weight: 2}, {Permits: 4, Weight: 3}},
	{{Shared: true}, {Shared: true}, {Shared: true}, {}},
	{{}, {Permits: 2}, {Permits: 4}, {Permits: 8, Weight: 3}, {Shared: true}, {Shared: true}, {Shared: true}},
}

// semaphore is a model of one that several may hold, without a line.
type semaphore struct {
	terms []sema.Terms
	named int
	last  uint64 // token
	all   []*holder

	upgrade uint64 // the last token that is granted at feature level 3
}

type holder struct {
	terms    sema.Terms
	token    uint64
	numbers  []uint64 // its fence
	ended    uint64   // the last token when it ended; 0 while it works
	retired  uint64   // the last token when its fence ID went out of use, or 0
	finished bool     // it has ended, and still takes its permits
	written  bool
}

func (h *holder) works() bool { return h.ended == 0 }
func (h *holder) fence() string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(h.numbers), " ", ","), "[]")
}

func (h *holder) takesAndTolerates() (weight, permits int) {
	if h.terms.Shared {
		return 1, 1 << 30
	}
	return max(1, h.terms.Weight), max(1, h.terms.Permits)
}

// fits reports whether these holders may hold at the same time.
func fits(holders ...*holder) bool {
	sum, most := 0, 1<<30
	for _, h := range holders {
		weight, permits := h.takesAndTolerates()
		sum, most = sum+weight, min(most, permits)
	}
	return sum <= most
}

func (s *semaphore) acquire(terms sema.Terms) *holder {
	h := &holder{terms: terms}
	together := []*holder{h}
	var beside []uint64
	working := 0
	for _, other := range s.all {
		if other.works() {
			working++
			beside = append(beside, other.numbers[0])
		}
		if other.works() || other.finished {
			together = append(together, other)
		}
	}
	if !fits(together...) {
		return nil
	}
	s.last++
	h.token = s.last
	slices.Sort(beside)
	switch h.numbers = slices.Compact(beside); {
	case h.token <= s.upgrade && working > s.named:
		h.numbers = h.numbers[:1]
	case len(h.numbers) <= s.named:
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
	if !slices.ContainsFunc(same, (*holder).works) {
		for _, other := range same {
			other.retired = s.last
		}
	}
}

// faults judges that a write of this holder was let in, or was not.
func (s *semaphore) faults(h *holder, in bool) (faults []string) {
	if h.works() && !in {
		return []string{GoodRefused}
	}
	if h.works() || !in {
		return nil
	}
	together := []*holder{h}
	for _, other := range s.all {
		if other.written && other.works() {
			together = append(together, other)
		}
		if other.written && h.retired != 0 && other.token > max(h.retired, s.upgrade) {
			faults = append(faults, LateAfterID)
		}
		if other.written && other.token > h.ended {
			faults = append(faults, LateAfterLater)
			if _, permits := other.takesAndTolerates(); permits == 1 {
				faults = append(faults, LateAfterAlone)
			}
		}
	}
	if !fits(together...) {
		faults = append(faults, LateTooMany)
	}
	return faults
}

// AtOnce lets several workers write at the same time, under the holds of one random history. do asks the resource to
// let a holder in, and calls inside while it is. It is an error if one of them is inside beside another whose hold had
// ended before its own began.
func AtOnce(t *testing.T, holds int, do func(fence string, inside func())) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	s := semaphore{named: allNamed}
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
					t.Errorf("%s is inside concurrently with %s", older.fence(), newer.fence())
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
