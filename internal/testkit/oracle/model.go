package oracle

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/anishathalye/porcupine"

	"github.com/semanode/sema"
)

// state is the state of a semaphore in the model: its holds, and the highest token that was granted.
type state struct {
	held    []heldLock
	highest uint64
}

type heldLock struct {
	token uint64
	terms sema.Terms
}

// step is a state change, or a response that makes a claim about the state.
type step struct {
	kind  stepKind
	token uint64
	after uint64     // stepGrant: the token that was granted before, or zero
	terms sema.Terms // stepGrant, stepFits
}

type stepKind int

const (
	stepGrant stepKind = iota
	stepEnd
	stepHeld
	stepNotHeld
	stepFits
	stepExisted
)

// take returns the state after a step, or false if the step is impossible in this state.
func (s state) take(st step) (state, bool) {
	at := slices.IndexFunc(s.held, func(h heldLock) bool { return h.token == st.token })
	switch st.kind {
	case stepGrant:
		return state{append(slices.Clone(s.held), heldLock{st.token, st.terms}), st.token}, s.fits(st.terms) && s.highest == st.after
	case stepEnd:
		if at < 0 {
			return s, false
		}
		return state{slices.Delete(slices.Clone(s.held), at, at+1), s.highest}, true
	case stepHeld:
		return s, at >= 0
	case stepNotHeld:
		return s, at < 0
	case stepFits:
		return s, s.fits(st.terms)
	}
	return s, s.highest >= st.token
}

func (s state) fits(t sema.Terms) bool {
	all := []sema.Terms{t}
	for _, h := range s.held {
		all = append(all, h.terms)
	}
	return fit(all...)
}

func (s state) equal(other state) bool {
	return s.highest == other.highest && slices.Equal(s.held, other.held)
}

func (s state) hash() uint64 {
	sum := s.highest
	for _, h := range s.held {
		sum = sum*31 + h.token
	}
	return sum
}

// String returns the text for the state in a drawing.
func (s state) String() string {
	if len(s.held) == 0 {
		return fmt.Sprintf("free; highest token %d", s.highest)
	}
	var tokens []string
	for _, h := range s.held {
		tokens = append(tokens, strconv.FormatUint(h.token, 10))
	}
	return "held with token " + strings.Join(tokens, " and ")
}

// drawn is a step in a drawing, with its range of timeline positions.
type drawn struct {
	from, to     int
	client, text string
	step
}

// budget limits the number of steps in a search. A time limit would not work in a testing/synctest
// bubble, where the clock does not advance during the search. Once the budget is exhausted, every step
// fails, which ends the search.
type budget struct{ left atomic.Int64 }

func model(first state, b *budget) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return first },
		Step: func(s, input, _ any) (bool, any) {
			if b.left.Add(-1) < 0 {
				return false, s
			}
			next, ok := s.(state).take(input.(drawn).step)
			return ok, next
		},
		Equal:             func(a, b any) bool { return a.(state).equal(b.(state)) },
		Hash:              func(s any) uint64 { return s.(state).hash() },
		DescribeOperation: func(input, _ any) string { return input.(drawn).text },
		DescribeState:     func(s any) string { return s.(state).String() },
	}
}
