package testcluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster/internal/journal"
)

// entries parses a list such as "3.1 4.1 5.2", in which each word is the index and term of a command
// entry. A trailing "-" makes the entry a no-op.
func entries(t *testing.T, text string) []*raft.Log {
	t.Helper()
	var list []*raft.Log
	for word := range strings.FieldsSeq(text) {
		e := &raft.Log{Type: raft.LogCommand}
		if _, err := fmt.Sscanf(word, "%d.%d", &e.Index, &e.Term); err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(word, "-") {
			e.Type = raft.LogNoop
		} else {
			var err error
			if e.Data, err = fsm.AppendBatch(nil, fsm.Batch{Stamp: fsm.Stamp{Term: e.Term}}); err != nil {
				t.Fatal(err)
			}
		}
		list = append(list, e)
	}
	return list
}

func TestCommittedEntriesAreThoseOfAMajority(t *testing.T) {
	for _, c := range []struct {
		name   string
		writes []string // what each disk stores: "node: entries"
		upTo   uint64
		want   string // expected journal, or error
	}{
		{"nothing", nil, 0, ""},
		{"all nodes agree", []string{"n1: 1.1 2.1", "n2: 1.1 2.1", "n3: 1.1 2.1"}, 2, "1.1 2.1"},
		{"later entries are excluded", []string{"n1: 1.1 2.1 3.1", "n2: 1.1 2.1"}, 2, "1.1 2.1"},
		{"no-op entries are excluded", []string{"n1: 1.1- 2.1 3.2- 4.2", "n2: 1.1- 2.1 3.2- 4.2"}, 4, "2.1 4.2"},
		{"a minority lags", []string{"n1: 1.1 2.1 3.1", "n2: 1.1 2.1 3.1", "n3: 1.1"}, 3, "1.1 2.1 3.1"},
		{"overwritten on the old leader", []string{"n1: 1.1 2.1 3.1", "n2: 1.1", "n3: 1.1", "n2: 2.2", "n3: 2.2", "n1: 2.2"}, 2, "1.1 2.2"},
		{"overwritten except on the old leader", []string{"n1: 1.1 2.1", "n2: 1.1 2.2", "n3: 1.1 2.2"}, 2, "1.1 2.2"},
		{"an old entry replaces a newer one", []string{"n1: 1.1 2.1", "n2: 1.1 2.3", "n3: 1.1", "n2: 2.1", "n3: 2.1"}, 2, "1.1 2.1"},
		{"stored on a majority but never committed", []string{"n1: 1.2", "n2: 1.2", "n3: 1.2", "n5: 1.3", "n1: 1.3", "n2: 1.3", "n3: 1.3"}, 1, "1.3"},
		{"three of five against two newer ones", []string{"n1: 1.1", "n2: 1.1", "n3: 1.1", "n4: 1.2", "n5: 1.2"}, 1, "1.1"},
		{"one node skipped entries through a snapshot", []string{"n1: 1.1 2.1 3.1", "n2: 1.1 2.1 3.1", "n3: 3.1"}, 3, "1.1 2.1 3.1"},
		{"one node skipped a single entry", []string{"n1: 1.1 2.1 3.1", "n2: 1.1 2.1 3.1", "n3: 1.1 3.1"}, 3, "1.1 2.1 3.1"},
		{"stored twice", []string{"n1: 1.1 1.1", "n1: 1.1", "n2: 1.1"}, 1, "1.1"},
		{"never stored", []string{"n1: 1.1 3.1", "n2: 1.1 3.1"}, 3, "error: entry 2 of 3 was never stored on any disk"},
		{"beyond the end", []string{"n1: 1.1"}, 2, "error: entry 2 of 2 was never stored on any disk"},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := journal.New()
			for _, write := range c.writes {
				node, list, _ := strings.Cut(write, ": ")
				j.Record(node, entries(t, list))
			}
			log, err := j.Committed(c.upTo)
			var got []string
			for _, e := range log {
				got = append(got, fmt.Sprintf("%d.%d", e.Index, e.Term))
				if e.Batch.Term != e.Term {
					t.Errorf("entry %d of term %d has a batch of term %d", e.Index, e.Term, e.Batch.Term)
				}
			}
			if err != nil {
				got = []string{"error:", err.Error()}
			}
			if text := strings.Join(got, " "); text != c.want {
				t.Errorf("committed: %s, want %s", text, c.want)
			}
		})
	}
}

func TestJournalReportsUndecodableEntry(t *testing.T) {
	j := journal.New()
	j.Record("n1", []*raft.Log{{Index: 1, Term: 7, Type: raft.LogCommand, Data: []byte("no batch")}})
	if _, err := j.Committed(1); err == nil || !strings.Contains(err.Error(), "entry 1, term 7") {
		t.Errorf("error %v", err)
	}
}

// An entry's time is when any disk first stored it.
func TestJournalTimesAreThoseOfTheFirstCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := journal.New()
		for i, node := range []string{"n1", "n2", "n1"} {
			<-time.After(time.Second)
			j.Record(node, entries(t, "1.1"))
			if log, err := j.Committed(1); err != nil || log[0].At != time.Second {
				t.Errorf("stored %d times: %+v, error %v", i+1, log, err)
			}
		}
	})
}

func TestJournalIncludesCompactedEntries(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	opts := ChaosOptions{}
	full, err := opts.withDefaults() // the defaults make nodes take snapshots often
	if err != nil {
		t.Fatal(err)
	}
	Run(t, Options{Tune: full.Tune}, func(t *testing.T, c *Cluster) {
		cl := c.Client()
		away := c.others(c.Leader().ID())[1]
		c.Kill(away)
		for range 200 {
			if _, err := cl.Acquire(t.Context(), s, "owner", time.Minute); err != nil {
				t.Fatal(err)
			}
			if err := cl.Release(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(time.Minute) // long enough for a snapshot
		c.Start(away)
		applied, err := c.settle()
		if err != nil {
			t.Fatal(err)
		}
		log, err := c.journal.Committed(applied)
		if err != nil {
			t.Fatal(err)
		}
		if n := c.journal.StoredOn(away); n >= int(applied) {
			t.Errorf("the restarted node stored all %d entries, want it to install a snapshot", n)
		}
		if err := c.compareReplicas(log); err != nil {
			t.Error(err)
		}
	})
}
