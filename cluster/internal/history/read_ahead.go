package history

import (
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

const (
	// A scan keeps the keys of minReadAhead locks, which take 3 MB, or more if reading all locks would otherwise take
	// more than maxScans.
	minReadAhead = 1 << 16
	maxScans     = 8

	maxReadAheads = 4                // queries that are between two pages
	readAheadAge  = 30 * time.Second // for which a query may be between two pages
)

// A readAhead lists the locks that a scan of the machine found for the following pages of a query. It only saves
// time: each lock is read again for its page, and a query without a readAhead scans again.
type readAhead struct {
	query    sema.HistoryQuery // for the next page, without a limit
	within   []string
	locks    []keyed[string] // their names, highest key first
	complete bool            // no other lock followed at the time of the scan
	expiry   *time.Timer
}

// fill adds the current state of the next locks to top. It returns false if that is not enough for the page.
func (a *readAhead) fill(top *newest[item], m *fsm.Machine, f *filter, now int64) bool {
	add := f.ifMatches(now, func(l *fsm.Lock) { addLive(top, f, l) })
	enough := a.complete
	for _, next := range a.locks {
		if top.full() && next.less(top.items[0].key) {
			enough = true
			break
		}
		m.Lock(fsm.Hold{Name: *next.value, Token: next.token}, add)
	}
	if top.cursor.end != stillHeld {
		return enough
	}
	// Held locks may have expired since the scan, which moves them to later pages. So the held locks end with a new scan.
	return enough && top.full() && top.items[0].end == stillHeld
}

// continuing returns the readAhead for q, which requests the page after the given key.
func (a *readAhead) continuing(q sema.HistoryQuery, after key) *readAhead {
	rest := a.locks
	for len(rest) > 0 && !rest[0].less(after) {
		rest = rest[1:]
	}
	q.Limit = 0
	return &readAhead{query: q, within: a.within, locks: rest, complete: a.complete}
}

// readAheads stores the most recent readAheads. It is safe for concurrent use.
type readAheads struct {
	mu  sync.Mutex
	all []*readAhead // oldest first
}

func (r *readAheads) put(a *readAhead) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.all) == maxReadAheads {
		r.removeLocked(r.all[0])
	}
	r.all = append(r.all, a)
	a.expiry = time.AfterFunc(readAheadAge, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.removeLocked(a)
	})
}

// take removes and returns the readAhead for a page. It returns nil if there is none.
func (r *readAheads) take(q sema.HistoryQuery, within []string) *readAhead {
	r.mu.Lock()
	defer r.mu.Unlock()
	q.Limit = 0
	for _, a := range r.all {
		if sameQuery(a.query, q) && slices.Equal(a.within, within) {
			r.removeLocked(a)
			return a
		}
	}
	return nil
}

func (r *readAheads) removeLocked(a *readAhead) {
	a.expiry.Stop()
	r.all = slices.DeleteFunc(r.all, func(other *readAhead) bool { return other == a })
}

// sameQuery is like ==, but ignores the locations of the times.
func sameQuery(a, b sema.HistoryQuery) bool {
	a.Since = a.Since.UTC()
	a.Until = a.Until.UTC()
	b.Since = b.Since.UTC()
	b.Until = b.Until.UTC()
	return a == b
}
