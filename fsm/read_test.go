package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// held returns a machine on which these names are held, with tokens in this order.
func held(t *testing.T, names ...string) *fsm.Machine {
	t.Helper()
	m := fsm.New()
	for i, name := range names {
		apply(t, m, entryOf(t, at(0), acquire(name, 1, uint64(i+1))))
	}
	return m
}

func TestList(t *testing.T) {
	m := held(t, "b/2", "a", "b/10", "b/1", "b", "c", "b0")
	for _, test := range []struct {
		prefix, after string
		limit         int
		want          []string
		more          bool
	}{
		{"", "", 100, []string{"a", "b", "b/1", "b/10", "b/2", "b0", "c"}, false},
		{"", "", 7, []string{"a", "b", "b/1", "b/10", "b/2", "b0", "c"}, false},
		{"", "", 6, []string{"a", "b", "b/1", "b/10", "b/2", "b0"}, true},
		{"", "b/10", 2, []string{"b/2", "b0"}, true},
		{"", "b/11", 2, []string{"b/2", "b0"}, true}, // a name that is no longer held
		{"b/", "", 2, []string{"b/1", "b/10"}, true},
		{"b/", "b/10", 2, []string{"b/2"}, false},
		{"b/", "b/2", 2, nil, false},
		{"b/", "a", 1, []string{"b/1"}, true}, // "after" sorts before the prefix
		{"b/", "c", 1, nil, false},            // and after it
		{"b/1", "b/1", 5, []string{"b/10"}, false},
		{"d", "", 5, nil, false},
		{"", "", 0, nil, true},
	} {
		t.Run(fmt.Sprintf("%s after %s up to %d", test.prefix, test.after, test.limit), func(t *testing.T) {
			page := m.List(test.prefix, test.after, test.limit, 5)
			var got []string
			for _, info := range page.Infos {
				got = append(got, info.Name)
			}
			if !slices.Equal(got, test.want) || page.More != test.more || page.Lines != nil {
				t.Errorf("got %q and queues %v, more %v; want %q, more %v", got, page.Lines, page.More, test.want, test.more)
			}
		})
	}
}

func TestDeadlines(t *testing.T) {
	m := held(t, "c", "a", "b")
	for _, limit := range []int{1, 2, 3, 4} {
		var got []string
		for next, more := "", true; more; more = next != "" {
			next = m.Deadlines(next, limit, func(d fsm.Deadline) { got = append(got, fmt.Sprint(d.Name, d.Token)) })
		}
		if !slices.Equal(got, []string{"a2", "b3", "c1"}) {
			t.Errorf("%d at a time: got %v", limit, got)
		}
	}
}

func TestDeadlineOf(t *testing.T) {
	m := held(t, "a")
	if d, exists := m.DeadlineOf("a", 1); !exists || d != (fsm.Deadline{Name: "a", Token: 1, At: 10e9}) {
		t.Errorf("got %+v %v, want 10s", d, exists)
	}
	if _, exists := m.DeadlineOf("a", 2); exists {
		t.Error("DeadlineOf found a hold with the wrong token")
	}
	if _, exists := m.DeadlineOf("b", 1); exists {
		t.Error("DeadlineOf found a hold of a free semaphore")
	}
	if view := m.Look("b"); view != (fsm.View{}) {
		t.Errorf("Look of a free semaphore = %+v, want the zero View", view)
	}
}

// heavyLocks returns the commands that acquire n locks with all slots each.
func heavyLocks(n int) (commands []fsm.Command) {
	for i := range n {
		commands = append(commands, withTerms(sema.Terms{Permits: sema.MaxPermits, Weight: sema.MaxPermits}, fmt.Sprint("heavy/", i), i, false))
	}
	return commands
}

func TestListDoesNotAllocateForAHugeLimit(t *testing.T) {
	names := make([]string, 2*sema.DefaultPageSize)
	for i := range names {
		names[i] = fmt.Sprint(i)
	}
	infos := held(t, names...).List("", "", 100*sema.MaxPageSize, 0).Infos
	if len(infos) != len(names) || cap(infos) > 2*sema.MaxPageSize {
		t.Errorf("got %d locks and space for %d, want %d and space for one page", len(infos), cap(infos), len(names))
	}
}

func TestSlotsLimitPages(t *testing.T) {
	m := fsm.New()
	apply(t, m, entryOf(t, at(0), heavyLocks(50)...))
	if page := m.List("", "", 1000, 0); !page.More || page.Slots != fsm.MaxPageSlots || len(page.Infos)*sema.MaxPermits != page.Slots {
		t.Errorf("a list has %d names with %d slots, more: %v", len(page.Infos), page.Slots, page.More)
	}
	if page, more := m.SemaphoresWithPrefix("", ""); !more || len(page) > 5 {
		t.Errorf("a page for watchers has %d names, more: %v", len(page), more)
	}
}

func TestSlotsOfEndedHoldsCountTowardWatchBuffer(t *testing.T) {
	expensive(t)
	m := fsm.New()
	var releases []fsm.Command
	for _, r := range apply(t, m, entryOf(t, at(0), heavyLocks(200)...)) { // 10 MB of slots
		releases = append(releases, fsm.Command{Kind: fsm.ForceRelease, Name: r.Info.Name, Token: r.Info.Token})
	}
	w := m.Watch()
	apply(t, m, entryOf(t, at(0), releases...))
	if changes := w.Take(); !changes.Lost {
		t.Errorf("the watch buffered %d ended holds", len(changes.Ended))
	}
}
