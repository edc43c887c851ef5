package feature

import (
	"fmt"
	"math/bits"
	"strings"
)

// Pairs is a set of unordered pairs of different features. The zero value is empty.
type Pairs [count]Set // for each feature, the later ones that it is paired with

// Within returns all pairs of the features in s.
func Within(s Set) (p Pairs) {
	p.add(s, s)
	return p
}

// add adds all pairs of a feature of a and a feature of b.
func (p *Pairs) add(a, b Set) {
	for f := range (a | b).Each() {
		p[f.index()] |= (b.If(a.Has(f)) | a.If(b.Has(f))) &^ (f<<1 - 1)
	}
}

// Union returns the pairs that are in p or other.
func (p Pairs) Union(other Pairs) Pairs {
	for i := range p {
		p[i] |= other[i]
	}
	return p
}

// Without returns the pairs of p that are not in other.
func (p Pairs) Without(other Pairs) Pairs {
	for i := range p {
		p[i] &^= other[i]
	}
	return p
}

// Len returns the number of pairs.
func (p Pairs) Len() (n int) {
	for _, s := range p {
		n += bits.OnesCount32(uint32(s))
	}
	return n
}

// String lists the pairs, such as "shared + HTTP, HTTP + quotas".
func (p Pairs) String() string {
	var all []string
	for f := range All.Each() {
		for g := range p[f.index()].Each() {
			all = append(all, fmt.Sprintf("%v + %v", f, g))
		}
	}
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(all, ", ")
}

// combinable contains the pairs that one request can have. The others, such as two protocols, can meet
// only through two requests for the same name.
var combinable = func() Pairs {
	apart := Within(Protocols)
	apart.add(Redis, Options|Wait)
	apart.add(Permits, Shared)
	return Within(All).Without(apart)
}()
