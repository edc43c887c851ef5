package wire

import (
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/protoenc"
	"github.com/semanode/sema/transport/semav1"
)

// A request with lock options carries its TTL inside the terms and omits the usual timeout field. A
// node that is too old to support terms then rejects the request as invalid. Otherwise it would ignore
// the terms, and grant an exclusive lock to a reader.

// ErrTimeoutBesideTerms rejects a request that has both terms and the usual timeout field, because an
// old node would grant it as an exclusive lock.
var ErrTimeoutBesideTerms = &sema.InvalidError{Field: "terms", Value: "set together with timeout", Limit: "the timeout only inside terms"}

// termsToWire returns either the TTL of an acquire or its terms, which then contain the TTL.
func termsToWire(c *Call) (*durationpb.Duration, *semav1.Terms) {
	if c.Terms == nil {
		return durationpb.New(c.Timeout), nil
	}
	m := termsMessage(*c.Terms)
	if c.Timeout != 0 {
		m.Timeout = durationpb.New(c.Timeout)
	}
	return nil, m
}

func termsMessage(t sema.Terms) *semav1.Terms {
	m := &semav1.Terms{Permits: uint32(t.Permits), Weight: uint32(t.Weight), Shared: t.Shared}
	if t.AtLeast != 0 {
		m.AtLeast = durationpb.New(t.AtLeast)
	}
	return m
}

func termsFromWire(m *semav1.Terms) sema.Terms {
	return sema.Terms{Permits: countFromWire(uint64(m.GetPermits())), Weight: countFromWire(uint64(m.GetWeight())),
		Shared: m.GetShared(), AtLeast: m.GetAtLeast().AsDuration()}
}

// countFromWire truncates a varint to 32 bits, as protobuf does, and limits it to the range of an int
// on every platform. A value that is reduced is still too large to be valid.
func countFromWire(bits uint64) int { return int(min(uint64(uint32(bits)), math.MaxInt32)) }

func appendTerms(b []byte, num protowire.Number, t *sema.Terms, timeout time.Duration) []byte {
	if t == nil {
		return b
	}
	b, at := protoenc.Begin(b, num)
	if timeout != 0 {
		b = appendDuration(b, 1, timeout)
	}
	b = protoenc.Uint(b, 2, uint64(uint32(t.Permits)))
	b = protoenc.Uint(b, 3, uint64(uint32(t.Weight)))
	b = protoenc.Bool(b, 4, t.Shared)
	if t.AtLeast != 0 {
		b = appendDuration(b, 5, t.AtLeast)
	}
	return protoenc.End(b, at)
}

func readTerms(outer *fields, t *sema.Terms) (timeout time.Duration) {
	f := outer.embedded()
	for f.next() {
		switch {
		case f.is(1, bytesType):
			timeout = f.duration()
		case f.is(2, varintType):
			t.Permits = countFromWire(f.bits)
		case f.is(3, varintType):
			t.Weight = countFromWire(f.bits)
		case f.is(4, varintType):
			t.Shared = f.bits != 0
		case f.is(5, bytesType):
			t.AtLeast = f.duration()
		}
	}
	outer.leave(&f)
	return timeout
}

func sharingToWire(info *sema.Info) *semav1.Sharing {
	if !info.HasTerms() {
		return nil
	}
	s := info.Sharing()
	inUse, limit := info.PermitUsage()
	return &semav1.Sharing{Terms: termsMessage(s.Terms), Holders: uint32(s.Holders), Finished: s.Finished, Slots: s.Slots, Fence: s.Fence,
		PermitsInUse: uint32(inUse), PermitLimit: uint32(limit)}
}

func sharingFromWire(m *semav1.Sharing, info *sema.Info) {
	info.SetSharing(sema.Sharing{Terms: termsFromWire(m.GetTerms()), Holders: countFromWire(uint64(m.GetHolders())),
		Finished: m.GetFinished(), Slots: m.GetSlots(), Fence: m.GetFence()})
	info.SetPermitUsage(countFromWire(uint64(m.GetPermitsInUse())), countFromWire(uint64(m.GetPermitLimit())))
}

func appendSharing(b []byte, num protowire.Number, info *sema.Info) []byte {
	s := info.Sharing()
	inUse, limit := info.PermitUsage()
	b, at := protoenc.Begin(b, num)
	b = appendTerms(b, 1, &s.Terms, 0)
	b = protoenc.Uint(b, 2, uint64(uint32(s.Holders)))
	b = protoenc.Bool(b, 3, s.Finished)
	b = protoenc.String(b, 4, s.Slots)
	b = protoenc.String(b, 5, s.Fence)
	b = protoenc.Uint(b, 6, uint64(inUse))
	b = protoenc.Uint(b, 7, uint64(limit))
	return protoenc.End(b, at)
}

// readSharing decodes the sema.v1.Sharing in the current field.
func readSharing(f *fields, info *sema.Info) {
	var s sema.Sharing
	var inUse, limit int
	in := f.embedded()
	for in.next() {
		switch {
		case in.is(1, bytesType):
			readTerms(&in, &s.Terms)
		case in.is(2, varintType):
			s.Holders = countFromWire(in.bits)
		case in.is(3, varintType):
			s.Finished = in.bits != 0
		case in.is(4, bytesType):
			s.Slots = in.text()
		case in.is(5, bytesType):
			s.Fence = in.text()
		case in.is(6, varintType):
			inUse = countFromWire(in.bits)
		case in.is(7, varintType):
			limit = countFromWire(in.bits)
		}
	}
	f.leave(&in)
	info.SetSharing(s)
	info.SetPermitUsage(inUse, limit)
}

// ExplainError translates a node's error for the caller. A node that does not support terms rejects
// such a request for its missing timeout, and ExplainError converts that error to
// [sema.ErrUpgrading]. It returns other errors unchanged.
func (c *Call) ExplainError(node string, err error) error {
	var invalid *sema.InvalidError
	if c.Terms == nil || !errors.As(err, &invalid) || invalid.Field != "timeout" || sema.ValidateTimeout(c.Timeout) != nil {
		return err
	}
	return fmt.Errorf("%w: %s or its leader does not support permits, shared locks or a minimum hold time", sema.ErrUpgrading, node)
}
