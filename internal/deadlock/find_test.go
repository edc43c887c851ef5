package deadlock

import (
	"fmt"
	"testing"
)

// chain returns a view in which each of n jobs holds one name and waits for that of the next job.
func chain(n int, closed bool) (v View) {
	claims := func(i int) []Claim { return []Claim{{Name: fmt.Sprint(i), Weight: 1, Limit: 1}} }
	for i := range n {
		next := i + 1
		if closed {
			next %= n
		}
		v.Holds = append(v.Holds, Hold{Claims: claims(i)})
		v.Waiters = append(v.Waiters, Waiter{Ticket: uint64(i + 1), Claims: claims(next), Under: []int{i}})
	}
	return v
}

// A solver that is interrupted still considers waiters stuck that are not.
func TestFindReportsNothingFalseWithoutBudget(t *testing.T) {
	open := chain(5, false)
	closed := chain(5, true)
	for budget := 0; budget < 10_000; budget += 7 {
		if found := find(open, budget); len(found) > 0 {
			t.Fatalf("budget %d: found %v in an open chain", budget, found)
		}
		found := find(closed, budget)
		partial := len(found) == 1 && len(found[0].Members) != 5
		if len(found) > 1 || partial {
			t.Fatalf("budget %d: found %v, want the whole cycle or nothing", budget, found)
		}
	}
	if found := Find(closed); len(found) != 1 {
		t.Errorf("found %v, want one deadlock", found)
	}
}
