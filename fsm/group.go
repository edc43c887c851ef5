package fsm

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/tidwall/btree"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/failpoint"
)

// group are the holders of a semaphore that hold on terms: beside each other, or for a least time. It is never
// empty. Every operation costs O(log n) with n holders, unless it says more.
type group struct {
	load
	working  tree[uint64, *member]  // by token, which is the order of their grants
	finished tree[uint64, *member]  // likewise: released, and kept until their deadline
	byEnd    *btree.BTreeG[*member] // all: the finished ones first, each in the order of their deadlines
	slots    slotSet
	fences   fences
}

// member is a hold on terms. It is never changed, but replaced by a changed copy: snapshots share it.
type member struct {
	hold                // its deadline is the end of its least duration once it is finished
	terms    sema.Terms // canonical
	until    Time       // the end of its least duration
	finished bool       // it was released before that
	slots    []uint16   // ascending, as many as it weighs; none if it is shared
	fenceID  uint64     // the first number of fence
	fence    string     // see [fences.next]
}

func newGroup() *group {
	byToken := func(a, b entry[uint64, *member]) bool { return a.key < b.key }
	return &group{working: newTree(byToken), finished: newTree(byToken), byEnd: btree.NewBTreeGOptions(endsBefore, btree.Options{NoLocks: true})}
}

func endsBefore(a, b *member) bool {
	if a.finished != b.finished {
		return a.finished
	}
	return cmp.Or(cmp.Compare(a.deadline, b.deadline), cmp.Compare(a.token, b.token)) < 0
}

func (g *group) len() int { return g.byEnd.Len() }

func (g *group) find(token uint64) *member {
	key := entry[uint64, *member]{key: token}
	if e, ok := g.working.Get(key); ok {
		return e.value
	}
	e, _ := g.finished.Get(key)
	return e.value
}

// oldest returns the first working member, or the first finished one if nobody works.
func (g *group) oldest() *member {
	if e, ok := g.working.Min(); ok {
		return e.value
	}
	e, _ := g.finished.Min()
	return e.value
}

// ascend visits the members from behind a token on, in the order of their grants, until visit returns false.
func (g *group) ascend(after uint64, visit func(*member) bool) {
	if after == math.MaxUint64 {
		return
	}
	from := entry[uint64, *member]{key: after + 1}
	working, finished := g.working.Iter(), g.finished.Iter()
	inWorking, inFinished := working.Seek(from), finished.Seek(from)
	for more := true; more && (inWorking || inFinished); {
		if !inFinished || inWorking && working.Item().key < finished.Item().key {
			more = visit(working.Item().value)
			inWorking = working.Next()
		} else {
			more = visit(finished.Item().value)
			inFinished = finished.Next()
		}
	}
}

// add inserts a member whose slots and fence are already assigned.
func (g *group) add(m *member) {
	g.load.add(m.terms)
	g.slots.set(m.slots)
	g.fences.add(m)
	g.byEnd.Set(m)
	if m.finished {
		g.finished.Set(entry[uint64, *member]{m.token, m})
		return
	}
	g.working.Set(entry[uint64, *member]{m.token, m})
}

// remove removes and returns the member with this token, which must exist.
func (g *group) remove(token uint64) *member {
	key := entry[uint64, *member]{key: token}
	e, working := g.working.Delete(key)
	if !working {
		e, _ = g.finished.Delete(key)
	}
	m := e.value
	g.load.remove(m.terms)
	g.slots.clear(m.slots)
	g.fences.remove(m)
	g.byEnd.Delete(m)
	return m
}

// over returns a finished member whose time is over, or nil.
func (g *group) over(now Time) *member {
	if m, ok := g.byEnd.Min(); ok && m.finished && m.overdue(now) {
		return m
	}
	return nil
}

// at returns the load without the finished members whose time is over. known is false if there are more of them than an
// entry ends. Then it is not worth looking at them all: the log has to decide, and ends some of them first.
func (g *group) at(now Time) (rest load, known bool) {
	if g.over(now) == nil {
		return g.load, true
	}
	rest = g.load.clone()
	n := 0
	for m := range g.ending(true, now) {
		if n++; n > MaxEffects {
			return load{}, false
		}
		rest.remove(m.terms)
	}
	return rest, true
}

// inTheWay returns the overdue holds that have to end so that somebody on these terms gets in: no more than it takes,
// those that are overdue for the longest first, and none if that is not enough, or if none has to end. There are limit
// at most, and then it takes more. Finished members whose time is over do not count.
func (g *group) inTheWay(t sema.Terms, now Time, limit int) (out []*member) {
	rest, known := g.at(now)
	if !known || rest.fits(t) || !g.enough(t, now) {
		return nil
	}
	rest = rest.clone()
	for m := range g.ending(false, now) {
		rest.remove(m.terms)
		if out = append(out, m); len(out) == limit || rest.fits(t) {
			break
		}
	}
	return out
}

// ending ranges over the finished members, or the others, whose deadline has passed, in the order of deadlines.
func (g *group) ending(finished bool, now Time) func(func(*member) bool) {
	return func(yield func(*member) bool) {
		g.byEnd.Ascend(&member{finished: finished}, func(m *member) bool {
			return m.finished == finished && m.overdue(now) && yield(m)
		})
	}
}

// enough reports whether somebody on these terms would get in if all ended whose deadline has passed. It looks at those
// who stay, until they take more than there is. If anybody tolerates a certain number, there are no more than that.
func (g *group) enough(t sema.Terms, now Time) bool {
	weight, permits := int64(weightOf(t)), permitsOf(t)
	for _, finished := range []bool{false, true} {
		last := &member{hold: hold{deadline: math.MaxInt64, token: math.MaxUint64}, finished: finished}
		g.byEnd.Descend(last, func(m *member) bool {
			if m.finished != finished || m.overdue(now) {
				return false
			}
			weight, permits = weight+int64(weightOf(m.terms)), min(permits, permitsOf(m.terms))
			return weight <= permits
		})
	}
	return weight <= permits
}

// load is how much is taken, and how much is tolerated by those who take it.
type load struct {
	weight  int64       // also on machines where an int has 32 bits: all replicas decide alike
	permits []tolerance // ascending, of those who do not tolerate any number
}

type tolerance struct {
	permits int64
	holders int
}

// anyNumber is more than all weights together can be.
const anyNumber = math.MaxInt64

func permitsOf(t sema.Terms) int64 {
	if t.Shared {
		return anyNumber
	}
	return int64(max(1, t.Permits))
}

func weightOf(t sema.Terms) int { return max(1, t.Weight) }

func (l *load) clone() load { return load{l.weight, slices.Clone(l.permits)} }

func (l *load) fits(t sema.Terms) bool {
	most := permitsOf(t)
	if len(l.permits) > 0 {
		most = min(most, l.permits[0].permits)
	}
	if failpoint.On(failpoint.ExtraPermit) && most != anyNumber {
		most++
	}
	return l.weight+int64(weightOf(t)) <= most
}

func (l *load) find(t sema.Terms) (i int, found bool) {
	return slices.BinarySearchFunc(l.permits, permitsOf(t), func(a tolerance, permits int64) int { return cmp.Compare(a.permits, permits) })
}

func (l *load) add(t sema.Terms) {
	l.weight += int64(weightOf(t))
	if t.Shared {
		return
	}
	i, found := l.find(t)
	if !found {
		l.permits = slices.Insert(l.permits, i, tolerance{permits: permitsOf(t)})
	}
	l.permits[i].holders++
}

func (l *load) remove(t sema.Terms) {
	l.weight -= int64(weightOf(t))
	if t.Shared {
		return
	}
	i, _ := l.find(t)
	if l.permits[i].holders--; l.permits[i].holders == 0 {
		l.permits = slices.Delete(l.permits, i, i+1)
	}
}

// slotSet has a bit for each number that a member has.
type slotSet []uint64

// lowest returns the lowest n numbers that nobody has.
func (s slotSet) lowest(n int) []uint16 {
	slots := make([]uint16, 0, n)
	for word := 0; len(slots) < n; word++ {
		free := ^uint64(0)
		if word < len(s) {
			free = ^s[word]
		}
		for ; free != 0 && len(slots) < n; free &= free - 1 {
			slots = append(slots, uint16(word*64+bits.TrailingZeros64(free)))
		}
	}
	return slots
}

func (s *slotSet) set(slots []uint16) {
	for _, slot := range slots {
		for len(*s) <= int(slot)/64 {
			*s = append(*s, 0)
		}
		(*s)[slot/64] |= 1 << (slot % 64)
	}
}

func (s slotSet) clear(slots []uint16) {
	for _, slot := range slots {
		s[slot/64] &^= 1 << (slot % 64)
	}
}
