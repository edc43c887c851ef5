package history

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// maxSummaries is the number of summaries in a block beyond which names are summarized by prefix. Beyond twice
// as many, they are summarized under the empty prefix.
const maxSummaries = 2048

// pending holds the items that are not in a block yet.
type pending struct {
	payloads  [streams][]byte
	bounds    [streams]bounds
	summaries []*summary
	bySubject map[subject]*summary
	scratch   []byte
}

// A subject identifies a pending summary.
type subject struct {
	name          string
	prefix, waits bool
}

func newPending() pending {
	return pending{bounds: [streams]bounds{noBounds, noBounds}, bySubject: map[subject]*summary{}}
}

func (p *pending) size() int { return len(p.payloads[quiet]) + len(p.payloads[busy]) }

func appendItem(payload, item []byte) []byte {
	return append(binary.AppendUvarint(payload, uint64(len(item))), item...)
}

func (p *pending) record(stream int, l *fsm.Lock, parts []sema.Part) {
	p.scratch = appendRecord(p.scratch[:0], l, parts)
	p.payloads[stream] = appendItem(p.payloads[stream], p.scratch)
	p.bounds[stream].include(boundsOf(l))
}

// summarize adds a lock or a failed wait to the summary for its name with the given index.
func (p *pending) summarize(l *fsm.Lock, index int, name string, v verdict) {
	switch v {
	case summarizeFamily:
		name, _ = familyOf(name)
	case summarizeRest:
		name = ""
	}
	of := subject{name, v != summarizeName, isWait(l)}
	s := p.bySubject[of]
	switch {
	case s == nil && v != summarizeRest && len(p.summaries) >= maxSummaries*int(1+v-summarizeName):
		p.summarize(l, index, name, v+1)
		return
	case s == nil:
		s = &summary{Usage: sema.Usage{Name: name, Prefix: of.prefix}, bounds: noBounds,
			key: key{l.Ended, l.Token, uint64(index)}}
		p.bySubject[of] = s
		p.summaries = append(p.summaries, s)
	case s.added == l.Token && !of.waits: // a multi-lock with several names under the prefix
		return
	}
	s.added = l.Token
	s.include(boundsOf(l))
	addUsage(&s.Usage, usageOf(l))
	if !s.moreOwners && !slices.Contains(s.owners, l.Owner) {
		if s.moreOwners = len(s.owners) == maxOwners; !s.moreOwners {
			s.owners = append(s.owners, l.Owner)
		}
	}
}

func usageOf(l *fsm.Lock) sema.Usage {
	if isWait(l) {
		return sema.Usage{Waiting: bit(l.End == sema.StillHeld), FailedWaits: bit(l.End != sema.StillHeld), Waited: time.Duration(l.Ended - l.Granted)}
	}
	return sema.Usage{Locks: 1, Expired: bit(l.End == sema.EndExpired), Waited: l.Waited, Held: time.Duration(l.Ended - l.Granted)}
}

// addUsage adds totals. Durations saturate: 10,000 holders reach the 292 years of a Duration in 11 days.
func addUsage(to *sema.Usage, u sema.Usage) {
	to.Locks += u.Locks
	to.Expired += u.Expired
	to.FailedWaits += u.FailedWaits
	to.Waiting += u.Waiting
	to.Waited += min(u.Waited, math.MaxInt64-to.Waited)
	to.Held += min(u.Held, math.MaxInt64-to.Held)
}

// blocks returns the items as one block per stream, or nil for a stream without items. Later changes to p do
// not affect them.
func (p *pending) blocks(index uint64) (blocks [streams]*block) {
	for stream, payload := range p.payloads {
		b := &block{index: index, bounds: p.bounds[stream], payload: slices.Clip(payload)}
		if stream == busy {
			for _, s := range p.summaries {
				p.scratch = s.append(p.scratch[:0])
				b.payload = appendItem(b.payload, p.scratch)
				b.include(s.bounds)
			}
		}
		if len(b.payload) > 0 {
			blocks[stream] = b
		}
	}
	return blocks
}
