package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema/fsm"
)

// entry is a log entry that this node proposes, with everything that is needed to answer its callers. Entries are
// reused, to save memory, see [entry.release].
type entry struct {
	batch      []*proposal   // proposals, in the order of their commands
	expiries   []*proposal   // those that are appended to batch at the end, see nextEntry
	commands   []fsm.Command // of the whole batch, in order
	bulk       bool          // the entry belongs to a bulk renewal
	stamp      fsm.Stamp
	encoded    []byte
	data       []byte // a copy of encoded, which raft keeps
	future     raft.ApplyFuture
	err        error         // why it could not be proposed
	proposedAt time.Duration // by the host's monotonic clock
	took       time.Duration // from proposedAt to its answer
	span       trace.Span    // nil: none of its calls is traced
	results    []fsm.Result  // of the commands, once it is applied
}

var entryPool = sync.Pool{New: func() any { return new(entry) }}

func newEntry(batch ...*proposal) *entry {
	e := entryPool.Get().(*entry)
	e.batch = append(e.batch, batch...)
	return e
}

// release gives the memory back for the next entry. Nobody may use any of it any more.
func (e *entry) release() {
	clear(e.batch)
	clear(e.expiries)
	*e = entry{batch: e.batch[:0], expiries: e.expiries[:0], commands: e.commands[:0], encoded: e.encoded[:0], results: e.results[:0]}
	entryPool.Put(e)
}

// singleCommands returns how many commands came alone, each from a caller of its own.
func (e *entry) singleCommands() (n int) {
	for _, p := range e.batch {
		if len(p.commands) == 1 {
			n++
		}
	}
	return n
}

// ownEntries are the entries that this node has proposed and that are not answered yet. Raft hands the state machine
// the same bytes that it was given, so the entry is found by their address. Then the entry need not be decoded again,
// and the state machine writes the answers where the callers find them.
type ownEntries struct {
	mu      sync.Mutex
	entries []*entry // a few
}

func (ps *ownEntries) add(e *entry) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.entries = append(ps.entries, e)
}

func (ps *ownEntries) remove(e *entry) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	i := slices.Index(ps.entries, e)
	ps.entries = slices.Delete(ps.entries, i, i+1)
}

// find returns the entry with these bytes, or nil if another node has proposed it, or nobody waits for it any more.
func (ps *ownEntries) find(data []byte) *entry {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, e := range ps.entries {
		if len(data) > 0 && len(e.data) == len(data) && &e.data[0] == &data[0] {
			return e
		}
	}
	return nil
}
