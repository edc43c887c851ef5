package sema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
)

// Limits of a multi-lock. Both include its first name.
const (
	MaxParts      = 32      // maximum number of names
	MaxPartsBytes = 2 << 10 // maximum combined length of the names, in bytes
)

// Part is one name of a multi-lock, with the mode in which it is acquired. Permits, Weight and Shared
// have the same meaning as in [Terms]. By default the name is locked exclusively.
type Part struct {
	Name    string
	Permits int
	Weight  int
	Shared  bool
}

// Terms returns the part's mode as canonical lock options.
func (p Part) Terms() Terms {
	return Terms{Permits: p.Permits, Weight: p.Weight, Shared: p.Shared}.Canonical()
}

// Parts is an immutable list of [Part] values. Unlike a slice, it can be compared with ==, which keeps
// [Terms] and [Info] comparable. The zero value is the empty list.
type Parts struct {
	// encoded holds the number of parts, and then for each the length of its name, its permit limit, its
	// weight, its shared flag and its name. The numbers are varints.
	encoded string
}

// NewParts returns a list of the given parts. It replaces a Permits or Weight of 1 by the equivalent 0,
// and leaves validation to [Terms.Validate].
func NewParts(parts ...Part) Parts {
	if len(parts) == 0 {
		return Parts{}
	}
	b := binary.AppendVarint(make([]byte, 0, 128), int64(len(parts)))
	for _, p := range parts {
		mode := p.Terms()
		shared := 0
		if p.Shared {
			shared = 1
		}
		for _, n := range [...]int{len(p.Name), mode.Permits, mode.Weight, shared} {
			b = binary.AppendVarint(b, int64(n))
		}
		b = append(b, p.Name...)
	}
	return Parts{string(b)}
}

// Len returns the number of parts.
func (ps Parts) Len() int {
	if ps.encoded == "" {
		return 0
	}
	return ps.number()
}

// All iterates over the parts in order.
func (ps Parts) All() iter.Seq[Part] {
	return func(yield func(Part) bool) {
		if ps.encoded == "" {
			return
		}
		rest := ps
		for range rest.number() {
			length := rest.number()
			p := Part{Permits: rest.number(), Weight: rest.number(), Shared: rest.number() == 1}
			p.Name = rest.encoded[:length]
			rest.encoded = rest.encoded[length:]
			if !yield(p) {
				return
			}
		}
	}
}

// number removes and returns the first varint.
func (ps *Parts) number() int {
	var b [binary.MaxVarintLen64]byte
	n, size := binary.Varint(b[:copy(b[:], ps.encoded)])
	ps.encoded = ps.encoded[size:]
	return int(n)
}

// String formats the parts like a slice.
func (ps Parts) String() string {
	var parts []string
	for p := range ps.All() {
		parts = append(parts, fmt.Sprintf("%+v", p))
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// ValidateFor is like [Terms.Validate], but also applies the limits of a multi-lock to name, its first
// name. It does not validate name itself.
func (t Terms) ValidateFor(name string) error {
	errs := t.validateMode(nil, "")
	errs = t.validateTimes(errs)
	if t.Also != (Parts{}) {
		errs = t.validateAlso(errs, name)
	}
	return errors.Join(errs...)
}

// validateAlso appends the errors of t.Also to errs. first is the first name, or empty if it is unknown.
func (t Terms) validateAlso(errs []error, first string) []error {
	if n := 1 + t.Also.Len(); n > MaxParts {
		return append(errs, &InvalidError{Field: "also", Value: fmt.Sprintf("%d names", n), Limit: "at most 32 names in one request"})
	}
	var buf [MaxParts]string
	names := append(buf[:0], first)
	bytes := len(first)
	slots := t.slots()
	for p := range t.Also.All() {
		if err := validateText("also", p.Name, MaxNameBytes); err != nil {
			errs = append(errs, err)
			continue
		}
		for _, earlier := range names {
			if earlier == p.Name {
				errs = append(errs, &InvalidError{Field: "also", Value: clip(p.Name), Limit: "each name only once in a request"})
				break
			}
		}
		errs = p.Terms().validateMode(errs, p.Name)
		names = append(names, p.Name)
		bytes += len(p.Name)
		slots += p.Terms().slots()
	}
	if bytes > MaxPartsBytes {
		errs = append(errs, &InvalidError{Field: "also", Value: fmt.Sprintf("%d bytes", bytes),
			Limit: "at most 2048 bytes for all names of a request"})
	}
	if slots > MaxPermits && len(errs) == 0 { // a grant lists every slot, and must fit in one message
		errs = append(errs, &InvalidError{Field: "weight", Value: strconv.Itoa(slots),
			Limit: "at most 10000 for all names of a request that are not shared"})
	}
	return errs
}

// slots returns the number of slots that the first name takes.
func (t Terms) slots() int {
	if t.Shared {
		return 0
	}
	return max(1, t.Weight)
}

// HeldPart describes one name of a lock.
type HeldPart struct {
	Part
	Slots []int  // see [Info.Slots]
	Fence string // see [Info.Fence]
}

// Parts describes all names of the lock: Name first, and then the other names of a multi-lock in the
// order of the request. Only the result of an acquire or renewal has the slots and fences of other
// names that are not exclusive.
func (i Info) Parts() []HeldPart {
	s := i.Sharing()
	parts := []HeldPart{{Part{i.Name, s.Permits, s.Weight, s.Shared}, i.Slots(), i.Fence()}}
	slots := s.AlsoSlots
	fences := s.AlsoFences
	for p := range s.Also.All() {
		held := HeldPart{Part: p}
		switch {
		case s.AlsoFences != "":
			var own string
			own, slots, _ = strings.Cut(slots, ";")
			held.Slots = parseSlots(own)
			held.Fence, fences, _ = strings.Cut(fences, ";")
		case i.Token != 0 && p.Terms().Exclusive():
			held.Slots = []int{0}
			held.Fence = strconv.FormatUint(i.Token, 10)
		}
		parts = append(parts, held)
	}
	return parts
}

// Part returns the element of [Info.Parts] with the given name, and whether there is one.
func (i Info) Part(name string) (HeldPart, bool) {
	for _, p := range i.Parts() {
		if p.Name == name {
			return p, true
		}
	}
	return HeldPart{}, false
}
