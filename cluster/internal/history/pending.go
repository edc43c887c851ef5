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
	payloads        [streams][]byte
	bounds          [streams]bounds
	summaries       []*summary
	names, prefixes map[string]*summary
	scratch         []byte
}

func newPending() pending {
	return pending{bounds: [streams]bounds{noBounds, noBounds}, names: map[string]*summary{}, prefixes: map[string]*summary{}}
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

// summarize adds a lock to the summary for its name with the given index.
func (p *pending) summarize(l *fsm.Lock, index int, name string, v verdict) {
	table := p.prefixes
	switch v {
	case summarizeName:
		table = p.names
	case summarizeFamily:
		name, _ = familyOf(name)
	default:
		name = ""
	}
	s := table[name]
	switch {
	case s == nil && v != summarizeRest && len(p.summaries) >= maxSummaries*int(1+v-summarizeName):
		p.summarize(l, index, name, v+1)
		return
	case s == nil:
		s = &summary{Usage: sema.Usage{Name: name, Prefix: v != summarizeName}, bounds: noBounds,
			key: key{l.Ended, l.Token, uint64(index)}}
		table[name], p.summaries = s, append(p.summaries, s)
	case s.added == l.Token: // a multi-lock with several names under the prefix
		return
	}
	s.added = l.Token
	s.include(boundsOf(l))
	addUsage(&s.Usage, usageOf(l.End, l.Waited, l.Ended-l.Granted))
	if !s.moreOwners && !slices.Contains(s.owners, l.Owner) {
		if s.moreOwners = len(s.owners) == maxOwners; !s.moreOwners {
			s.owners = append(s.owners, l.Owner)
		}
	}
}

func usageOf(end sema.EndCause, waited time.Duration, held int64) sema.Usage {
	return sema.Usage{Locks: 1, Expired: bit(end == sema.EndExpired), Waited: waited, Held: time.Duration(held)}
}

// addUsage adds totals. Durations saturate: 10,000 holders reach the 292 years of a Duration in 11 days.
func addUsage(to *sema.Usage, u sema.Usage) {
	to.Locks, to.Expired = to.Locks+u.Locks, to.Expired+u.Expired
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
