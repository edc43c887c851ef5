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

// Histories plays n random histories, each at a new resource, which is what place returns. Only the faults that are
// allowed may happen. It plays as many of holders with more beside them than a fence names, as if a cluster named two:
// such a hold is let in for as long as the oldest of them would be, so some late writes get in.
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

// History lets holders come, go and write at random, also after their holds have ended, as after a pause. All hold the same
// semaphore, and write lets them write to one resource. It returns what went wrong, with the story up to there.
func History(random *rand.Rand, named int, write func(Writer) bool) (wrong map[string]string) {
	s := semaphore{named: named, terms: worlds[random.IntN(len(worlds))]}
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
				h.ended, h.finished = s.last, random.IntN(3) == 0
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
}

type holder struct {
	terms    sema.Terms
	token    uint64
	numbers  []uint64 // its fence
	ended    uint64   // the last token when it ended; 0 while it works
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
	if working > s.named {
		h.numbers = []uint64{slices.Min(beside)}
	} else {
		h.numbers = append(beside, h.token)
		slices.Sort(h.numbers)
		slices.Reverse(h.numbers)
		h.numbers = slices.Compact(h.numbers)
	}
	s.all = append(s.all, h)
	return h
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
