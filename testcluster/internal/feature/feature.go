// Package feature names the features that a chaos run can combine, and determines which pairs of them
// took effect together.
package feature

import (
	"iter"
	"math/bits"
	"math/rand/v2"
	"strings"

	"github.com/semanode/sema"
)

// Set is a set of features.
type Set uint32

// The features. The first ones are the fields of [sema.Terms].
const (
	Permits Set = 1 << iota
	Weight
	Shared
	AtLeast
	AtMost
	Also
	Wait
	Revoke
	Force
	Stream
	Unary
	HTTP
	Redis
	Quotas
	Upgrade
	Limits

	count = iota
)

// Groups of features.
const (
	All       Set = 1<<count - 1
	Options       = Permits | Weight | Shared | AtLeast | AtMost | Also
	Protocols     = Stream | Unary | HTTP | Redis
)

var names = [count]string{"permits", "weight", "shared", "minimum hold time", "maximum hold time", "multi-lock",
	"waiting", "revocation", "forced release", "stream", "unary", "HTTP", "Redis", "quotas", "upgrade", "limits"}

// Has reports whether s includes all features of other.
func (s Set) Has(other Set) bool { return s&other == other }

// Each iterates over the features of s.
func (s Set) Each() iter.Seq[Set] {
	return func(yield func(Set) bool) {
		for rest := s; rest != 0 && yield(rest&-rest); {
			rest &= rest - 1
		}
	}
}

// index returns the position of the first feature of s.
func (s Set) index() int { return bits.TrailingZeros32(uint32(s)) }

// String lists the names of the features.
func (s Set) String() string {
	var all []string
	for f := range s.Each() {
		all = append(all, names[f.index()])
	}
	return strings.Join(all, ", ")
}

// If returns s if the condition holds, and otherwise the empty set.
func (s Set) If(condition bool) Set {
	if condition {
		return s
	}
	return 0
}

// Of returns the features that lock options use, on any of their names.
func Of(t sema.Terms) Set {
	s := Permits.If(t.Permits > 1) | Weight.If(t.Weight > 1) | Shared.If(t.Shared) |
		AtLeast.If(t.AtLeast > 0) | AtMost.If(t.AtMost > 0)
	for p := range t.Also.All() {
		s |= Also | Of(p.Terms())
	}
	return s
}

// Draw returns a random set that includes required. Each other feature but Limits has a probability of two thirds.
// The set has at least one protocol, and a weight comes with a mode that allows it.
func Draw(chance *rand.Rand, required Set) Set {
	for {
		s := required
		for f := range (All &^ Limits).Each() {
			s |= f.If(chance.IntN(3) > 0)
		}
		if s&Protocols != 0 && (!s.Has(Weight) || s&(Permits|Shared) != 0) {
			return s
		}
	}
}
