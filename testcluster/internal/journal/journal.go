// Package journal records what the disks of a test cluster store, reconstructs the committed log
// from that, and checks the log and the replicas against it.
package journal

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// Journal records every log entry that any disk has stored, including entries that were later
// overwritten or compacted. It is safe for concurrent use.
type Journal struct {
	began time.Time

	mu         sync.Mutex
	entries    map[entryID]storedEntry
	latest     map[string]map[uint64]uint64 // term of the most recently stored entry, by node and index
	newest     map[string]Newest            // by node
	loaded     map[uint64]bool              // the indexes of the snapshots that nodes have loaded
	mismatches []string                     // describes entries that have the same index and term but differ
}

type entryID struct{ index, term uint64 }

// Newest describes the entry that a node stored last.
type Newest struct {
	Term    uint64
	Created time.Time // when any node first stored it
}

type storedEntry struct {
	kind raft.LogType
	data []byte
	at   time.Duration // when it was first stored
	on   string        // the node that stored it first
}

// New returns an empty journal whose times count from now.
func New() *Journal {
	return &Journal{began: time.Now(), entries: map[entryID]storedEntry{}, latest: map[string]map[uint64]uint64{},
		newest: map[string]Newest{}, loaded: map[uint64]bool{}}
}

// Record records that a node's disk has stored entries.
func (j *Journal) Record(node string, entries []*raft.Log) {
	j.mu.Lock()
	defer j.mu.Unlock()
	latest := j.latest[node]
	if latest == nil {
		latest = map[uint64]uint64{}
		j.latest[node] = latest
	}
	for _, e := range entries {
		latest[e.Index] = e.Term
		id := entryID{e.Index, e.Term}
		first, known := j.entries[id]
		if !known {
			j.entries[id] = storedEntry{e.Type, e.Data, time.Since(j.began), node}
		} else if e.Type != first.kind || !bytes.Equal(e.Data, first.data) {
			j.mismatches = append(j.mismatches, fmt.Sprintf("entry %d of term %d is a %s of %d bytes on %s, as stored at %s, "+
				"and a %s of %d bytes on %s, as stored at %s",
				e.Index, e.Term, first.kind, len(first.data), first.on, first.at, e.Type, len(e.Data), node, time.Since(j.began)))
		}
		j.newest[node] = Newest{e.Term, j.began.Add(j.entries[id].at)}
	}
}

// RecordLoad records that a node has loaded the snapshot with the given index from its disk.
func (j *Journal) RecordLoad(index uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.loaded[index] = true
}

// Began returns the time from which the times of entries count.
func (j *Journal) Began() time.Time { return j.began }

// StoredOn returns the number of indexes at which a node has stored an entry.
func (j *Journal) StoredOn(node string) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.latest[node])
}

// NewestOn returns the entry that a node stored last.
func (j *Journal) NewestOn(node string) Newest {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.newest[node]
}

// LatestTerm returns the highest term among the entries that a node has stored and not overwritten.
func (j *Journal) LatestTerm(node string) (latest uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, term := range j.latest[node] {
		latest = max(latest, term)
	}
	return latest
}

// CheckMatching checks Raft's log matching property (Ongaro and Ousterhout, 2014, section 5.3): entries with the same
// index and term are the same on every disk.
func (j *Journal) CheckMatching() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.mismatches) == 0 {
		return nil
	}
	return errors.New(strings.Join(j.mismatches, "; "))
}

// Committed returns the log up to an index that is known to be committed. A committed entry is stored
// on a majority of disks and is never overwritten there, so it is the entry that most nodes stored last
// at its index.
func (j *Journal) Committed(upTo uint64) (oracle.Journal, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var log oracle.Journal
	for index := uint64(1); index <= upTo; index++ {
		term, ok := j.storedByMost(index)
		if !ok {
			return nil, fmt.Errorf("entry %d of %d was never stored on any disk", index, upTo)
		}
		e := j.entries[entryID{index, term}]
		if e.kind != raft.LogCommand {
			continue
		}
		batch, err := fsm.DecodeBatch(e.data)
		if err != nil {
			return nil, fmt.Errorf("entry %d, term %d: %w", index, term, err)
		}
		batch.Commands = slices.Clone(batch.Commands)
		log = append(log, oracle.Entry{Index: index, Term: term, At: e.at, Batch: batch, Loaded: j.loaded[index]})
	}
	return log, nil
}

// terms returns the time at which the first entry of each term was stored. A leader writes that entry
// as soon as it is elected.
func (j *Journal) terms() map[uint64]time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	terms := map[uint64]time.Duration{}
	for id, e := range j.entries {
		if at, known := terms[id.term]; !known || e.at < at {
			terms[id.term] = e.at
		}
	}
	return terms
}

// storedByMost returns the term of the entry that most nodes stored last at an index. The higher term
// wins a tie.
func (j *Journal) storedByMost(index uint64) (term uint64, ok bool) {
	votes := map[uint64]int{}
	for _, latest := range j.latest {
		if t, took := latest[index]; took {
			votes[t]++
			ok = true
			winsTie := votes[t] == votes[term] && t > term
			if votes[t] > votes[term] || winsTie {
				term = t
			}
		}
	}
	return term, ok
}
