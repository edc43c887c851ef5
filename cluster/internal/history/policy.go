package history

import (
	"hash/maphash"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// A rate allows burst events at once, and then one per interval of cluster time.
type rate struct {
	burst    fsm.Time
	interval fsm.Time
}

var (
	nameRate     = rate{100, fsm.Time(5 * time.Second)}        // locks of one name
	newNameRate  = rate{1000, fsm.Time(time.Second)}           // new names in one family
	familyRate   = rate{1000, fsm.Time(time.Second)}           // new families
	notableRate  = rate{5000, fsm.Time(50 * time.Millisecond)} // long locks, or abnormal ends, of a busy name or family
	summaryRules = []string{
		"A name gets a record for each of 100 locks at once, and then for one lock every 5s. " +
			"While it is locked more often, and for up to 9m afterwards, it is busy and its locks are summarized.",
		"Similar names with a common prefix get records for 1,000 new names at once, and then for one per second. " +
			"While new names appear faster, and for up to 17m afterwards, their locks are summarized by prefix. " +
			"The same limit applies to new prefixes. Names that were recorded before are not affected.",
		"Locks that last 1s or longer, and locks that are not released normally, are summarized only beyond " +
			"5,000 at once and then 20 per second, for each busy name or prefix.",
	}
)

const (
	longLock = time.Second
	// maxSources is the size of one generation of [sources].
	maxSources = 1 << 15
)

// A bucket is a token bucket, stored as the time at which it is full again.
type bucket fsm.Time

// take reports whether the rate allows another event.
func (b *bucket) take(r rate, now fsm.Time) bool {
	next := max(fsm.Time(*b), now) + r.interval
	if next > now+r.burst*r.interval {
		return false
	}
	*b = bucket(next)
	return true
}

// charge is like take, but also counts rejected events, up to a second burst. A source that stays above its
// rate therefore gets nothing, instead of a steady share that would displace the records of others.
func (b *bucket) charge(r rate, now fsm.Time) bool {
	*b = bucket(min(max(fsm.Time(*b), now)+r.interval, now+2*r.burst*r.interval))
	return !b.overdrawn(r, now)
}

func (b bucket) overdrawn(r rate, now fsm.Time) bool { return fsm.Time(b) > now+r.burst*r.interval }

// A source is a name, or a family of new names.
type source struct {
	allowance, long, abnormal bucket
	// since is when a name was first seen, or when the current run of new names in a family began.
	since  fsm.Time
	family *source // of a name; nil if the name was loaded from the files
}

// keepsNotable reports whether a lock beyond the source's allowance still gets a record.
func (s *source) keepsNotable(l *fsm.Lock) bool {
	if l.End != sema.EndReleased {
		return s.abnormal.take(notableRate, l.Clock)
	}
	return l.Ended-l.Granted >= int64(longLock) && s.long.take(notableRate, l.Clock)
}

// sources holds the recently used sources by hash, in two generations.
type sources struct{ recent, old map[uint64]*source }

func (t *sources) get(hash uint64) *source {
	s := t.recent[hash]
	if s == nil {
		if s = t.old[hash]; s != nil {
			t.add(hash, s)
		}
	}
	return s
}

func (t *sources) add(hash uint64, s *source) {
	if t.recent == nil || len(t.recent) >= maxSources {
		t.old = t.recent
		t.recent = map[uint64]*source{}
	}
	t.recent[hash] = s
}

// A verdict is what becomes of a lock. For a multi-lock, the lowest verdict of its names applies.
type verdict int

const (
	recordQuiet verdict = iota
	recordBusy
	summarizeName
	summarizeFamily
	summarizeRest // under the empty prefix
)

// policy decides which locks get a record.
type policy struct {
	seed            maphash.Seed
	names, families sources
	rest            source // the families that are not tracked
}

// remember marks a name as known.
func (p *policy) remember(name []byte) {
	if hash := maphash.Bytes(p.seed, name); p.names.get(hash) == nil {
		p.names.add(hash, new(source))
	}
}

// judge charges a lock to one of its names.
func (p *policy) judge(name string, l *fsm.Lock) verdict {
	now := l.Clock
	hash := maphash.String(p.seed, name)
	s := p.names.get(hash)
	if s == nil {
		family, otherwise := p.family(name, now)
		if otherwise == summarizeRest || !family.allowance.charge(newNameRate, now) {
			if family.keepsNotable(l) {
				return recordBusy
			}
			return otherwise
		}
		s = &source{since: now, family: family}
		p.names.add(hash, s)
	}
	if !s.allowance.charge(nameRate, now) {
		if s.keepsNotable(l) {
			return recordBusy
		}
		return summarizeName
	}
	if f := s.family; f != nil && s.since >= f.since && f.allowance.overdrawn(newNameRate, now) {
		return recordBusy // one of the first names of a flood that continues
	}
	return recordQuiet
}

// family returns the source of a new name, and the verdict for the locks that exceed its allowance.
func (p *policy) family(name string, now fsm.Time) (*source, verdict) {
	prefix, numbered := familyOf(name)
	hash := maphash.String(p.seed, prefix) + bit(numbered)
	f := p.families.get(hash)
	if f == nil {
		if !p.rest.allowance.charge(familyRate, now) {
			return &p.rest, summarizeRest
		}
		f = new(source)
		p.families.add(hash, f)
	}
	if fsm.Time(f.allowance) <= now {
		f.since = now
	}
	return f, summarizeFamily
}

// familyOf guesses the constant part of a generated name: everything up to the last separator before the first
// digit. numbered keeps "jobs/backup" apart from a flood of names like "jobs/4711".
func familyOf(name string) (prefix string, numbered bool) {
	const shortestWord = 4 // fewer letters are probably the start of a hexadecimal number
	end := 0
	for i := range len(name) {
		switch c := name[i]; {
		case '0' <= c && c <= '9':
			if end == 0 && i >= shortestWord {
				end = i
			}
			return name[:end], true
		case c == '/' || c == ':' || c == '-' || c == '_' || c == '.':
			end = i + 1
		}
	}
	return name[:end], false
}
