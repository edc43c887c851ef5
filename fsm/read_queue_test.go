package fsm_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// withWaiters returns a machine on which a, b and c are held, with tokens 1 to 3. Clients 11 to 14
// wait for a, and 15 for c, with tickets in the order 11 15 12 13 14. Owners are named after their
// clients.
func withWaiters(t *testing.T) *fsm.Machine {
	t.Helper()
	m := held(t, "a", "b", "c")
	for i, w := range []struct {
		name   string
		client byte
	}{{"a", 11}, {"c", 15}, {"a", 12}, {"a", 13}, {"a", 14}} {
		c := waiting(w.name, w.client, 1)
		c.Owner = fmt.Sprint(w.client)
		apply(t, m, entryOf(t, at(time.Duration(i)*time.Second), c))
	}
	return m
}

// queueText formats each waiter as its position, its owner and the time at which it joined.
func queueText(queue []sema.Ticket) (texts []string) {
	for _, ticket := range queue {
		texts = append(texts, fmt.Sprintf("%d:%s@%v", ticket.Position, ticket.Owner, ticket.Since.Sub(startTime)))
	}
	return texts
}

func TestShow(t *testing.T) {
	m := withWaiters(t)
	for _, test := range []struct {
		name  string
		limit int
		token uint64
		count int
		queue []string
	}{
		{"a", 100, 1, 4, []string{"1:11@0s", "2:12@2s", "3:13@3s", "4:14@4s"}},
		{"a", 4, 1, 4, []string{"1:11@0s", "2:12@2s", "3:13@3s", "4:14@4s"}},
		{"a", 2, 1, 4, []string{"1:11@0s", "2:12@2s"}},
		{"a", 0, 1, 4, nil},
		{"b", 9, 2, 0, nil},
		{"c", 9, 3, 1, []string{"1:15@1s"}},
		{"d", 9, 0, 0, nil},
	} {
		info, queue, held := m.Show(test.name, test.limit)
		if held != (test.token != 0) || info.Token != test.token || info.Waiting != test.count || !slices.Equal(queueText(queue), test.queue) {
			t.Errorf("%s up to %d: got %+v, queue %v, held %v", test.name, test.limit, info, queueText(queue), held)
		}
		if view := m.Look(test.name); view.Info != info {
			t.Errorf("%s: Show returns %+v, but Look returns %+v", test.name, info, view.Info)
		}
	}
}

// Holds and tickets share the limit of a list.
func TestListWithQueues(t *testing.T) {
	m := withWaiters(t)
	for _, test := range []struct {
		after        string
		limit, queue int
		want         []string
		more         bool
	}{
		{"", 100, 100, []string{"a", "1:11@0s", "2:12@2s", "3:13@3s", "4:14@4s", "b", "c", "1:15@1s"}, false},
		{"", 8, 100, []string{"a", "1:11@0s", "2:12@2s", "3:13@3s", "4:14@4s", "b", "c", "1:15@1s"}, false},
		{"", 7, 100, []string{"a", "1:11@0s", "2:12@2s", "3:13@3s", "4:14@4s", "b", "c"}, false},
		{"", 6, 100, []string{"a", "1:11@0s", "2:12@2s", "3:13@3s", "4:14@4s", "b"}, true},
		{"", 5, 100, []string{"a", "1:11@0s", "2:12@2s", "3:13@3s", "4:14@4s"}, true},
		{"", 3, 100, []string{"a", "1:11@0s", "2:12@2s"}, true},
		{"", 1, 100, []string{"a"}, true},
		{"", 0, 100, nil, true},
		{"", 5, 2, []string{"a", "1:11@0s", "2:12@2s", "b", "c"}, false},
		{"", 3, 0, []string{"a", "b", "c"}, false},
		{"a", 3, 9, []string{"b", "c", "1:15@1s"}, false},
	} {
		page := m.List("", test.after, test.limit, test.queue)
		var got []string
		for _, info := range page.Infos {
			got = append(append(got, info.Name), queueText(page.Lines[info.Name])...)
		}
		if !slices.Equal(got, test.want) || page.More != test.more {
			t.Errorf("after %q up to %d, waiters up to %d: got %v, more %v; want %v, more %v",
				test.after, test.limit, test.queue, got, page.More, test.want, test.more)
		}
	}
}

// Tickets returns all tickets by number, in pages, even if queues change between pages.
func TestTickets(t *testing.T) {
	want := []string{"1 a 11/1", "2 c 15/1", "3 a 12/1", "4 a 13/1", "5 a 14/1"}
	m := withWaiters(t)
	pages := func(limit int, between func()) (got []string) {
		for next, more := uint64(0), true; more; more = next != 0 {
			next = m.Tickets(next, limit, func(p fsm.Place) {
				got = append(got, fmt.Sprintf("%d %s %d/%d", p.Number, p.Name, p.Attempt.Client[0], p.Attempt.Seq))
				if p.Position != 0 || p.Attempt.LowestOpen != 0 {
					t.Errorf("got %+v, want Position and LowestOpen unset", p)
				}
			})
			between()
		}
		return got
	}
	for limit := 1; limit <= 6; limit++ {
		if got := pages(limit, func() {}); !slices.Equal(got, want) {
			t.Errorf("%d at a time: got %v", limit, got)
		}
	}
	served := pages(2, func() { apply(t, m, entryOf(t, at(0), cancel("c", 15, 1), cancel("a", 12, 1))) })
	if want := append(want[:2:2], want[3:]...); !slices.Equal(served, want) {
		t.Errorf("with tickets 2 and 3 cancelled after the first page: got %v", served)
	}
	if next := held(t, "a").Tickets(0, 5, func(p fsm.Place) { t.Errorf("visited %+v, but there are no waiters", p) }); next != 0 {
		t.Errorf("without waiters, next = %d, want 0", next)
	}
}

func TestLinePagesThroughQueue(t *testing.T) {
	for limit := 1; limit <= 5; limit++ {
		m := withWaiters(t)
		var got []string
		var last fsm.Place
		for more := true; more; {
			var holder sema.Info
			holder, last, more = m.Line("a", last, limit, func(p fsm.Place) {
				got = append(got, fmt.Sprintf("%d: %d %s %d", p.Position, p.Number, p.Name, p.Attempt.Client[0]))
			})
			if holder != m.Look("a").Info {
				t.Errorf("got holder %+v, want the one that Look returns", holder)
			}
		}
		if !slices.Equal(got, []string{"1: 1 a 11", "2: 3 a 12", "3: 4 a 13", "4: 5 a 14"}) {
			t.Errorf("%d at a time: got %v", limit, got)
		}
	}
}

// A page cannot continue after a ticket that has left the queue.
func TestLineStopsAtRemovedTicket(t *testing.T) {
	m := withWaiters(t)
	_, first, more := m.Line("a", fsm.Place{}, 1, func(fsm.Place) {})
	if first.Number != 1 || !more {
		t.Fatalf("the head is %+v, more %v", first, more)
	}
	apply(t, m, entryOf(t, at(0), cancel("a", 12, 1)))
	var got []uint64
	if _, _, more := m.Line("a", first, 9, func(p fsm.Place) { got = append(got, p.Number) }); more || !slices.Equal(got, []uint64{4, 5}) {
		t.Errorf("after the first waiter, with the second removed: %v, more %v", got, more)
	}
	apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Release, Name: "a", Token: 1}))
	visit := func(p fsm.Place) { t.Errorf("%+v was visited", p) }
	if _, last, more := m.Line("a", first, 9, visit); more || last != (fsm.Place{}) {
		t.Errorf("after a granted ticket: %+v, more %v", last, more)
	}
	// The same attempt waits again, but its new ticket does not match the cursor.
	apply(t, m, entryOf(t, at(6*fsm.ClientRetention), fsm.Command{Kind: fsm.Release, Name: "a", Token: 4}, waiting("a", 11, 1)))
	if _, last, more := m.Line("a", first, 9, visit); more || last != (fsm.Place{}) {
		t.Errorf("after an attempt's previous ticket: %+v, more %v", last, more)
	}
	for _, name := range []string{"b", "d"} {
		if _, last, more := m.Line(name, fsm.Place{}, 9, visit); more || last != (fsm.Place{}) {
			t.Errorf("the queue of %q: %+v, more %v", name, last, more)
		}
	}
}

// Deadlines reports whether a hold has waiters, because only then does the leader reclaim it at its
// deadline.
func TestDeadlinesReportWaiters(t *testing.T) {
	m := withWaiters(t)
	apply(t, m, entryOf(t, at(0), cancel("c", 15, 1)))
	want := map[string]bool{"a": true, "b": false, "c": false}
	m.Deadlines("", 9, func(d fsm.Deadline) {
		of, exists := m.DeadlineOf(d.Name, d.Token)
		if d.Waiting != want[d.Name] || of != d || !exists {
			t.Errorf("Deadlines returns %+v, and DeadlineOf returns %+v", d, of)
		}
		delete(want, d.Name)
	})
	if len(want) > 0 {
		t.Errorf("no deadlines of %v", want)
	}
}
