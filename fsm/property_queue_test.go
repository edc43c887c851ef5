package fsm_test

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// growQueue adds several waiters for the same name.
func (r *replicas) growQueue(t *rapid.T) {
	batch := fsm.Batch{Stamp: r.stamp(t)}
	name := r.name(t)
	above := rapid.OneOf(rapid.Uint64Range(1, 100), rapid.Uint64Range(sema.MaxOpenAttempts-5, sema.MaxOpenAttempts-1))
	for range rapid.IntRange(2, 6).Draw(t, "waiters") {
		a := sema.Attempt{Client: clientID(rapid.SampledFrom([]byte{1, 2, 3}).Draw(t, "client"))}
		if c := r.model.clients[a.Client]; c != nil {
			a.LowestOpen = c.lowest
		}
		a.Seq = a.LowestOpen + above.Draw(t, "above lowest")
		batch.Commands = append(batch.Commands, fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "x", Timeout: 10 * time.Second, Attempt: a, Wait: true, Terms: r.terms(t)})
	}
	r.apply(t, batch)
}

// shrinkQueue ends successive holds of one name in different ways.
func (r *replicas) shrinkQueue(t *rapid.T) {
	batch := fsm.Batch{Stamp: r.stamp(t)}
	name := r.name(t)
	h := r.model.oldest(name)
	if h == nil {
		return
	}
	kinds := rapid.SampledFrom([]fsm.Kind{fsm.Release, fsm.ForceRelease, fsm.Expire, fsm.Acquire})
	for i := range rapid.Uint64Range(1, 3).Draw(t, "end") {
		c := fsm.Command{Kind: kinds.Draw(t, "kind"), Name: name, Token: h.token, Deadline: fsm.Time(h.deadline), Owner: "y", Timeout: time.Minute}
		if i > 0 {
			c.Token = r.model.token + i // the next hold's token, if each earlier command ended a hold
			c.Deadline = batch.Clock.Add(10 * time.Second)
		}
		batch.Commands = append(batch.Commands, c)
	}
	r.apply(t, batch)
}

// drawTicketCommand sometimes turns c into a retry or cancellation of an existing ticket, sent by its
// client or by a leader that has only the attempt.
func (r *replicas) drawTicketCommand(t *rapid.T, c *fsm.Command) bool {
	otherKind := c.Kind != fsm.Acquire && c.Kind != fsm.Release && c.Kind != fsm.Cancel
	if otherKind || len(r.model.queues) == 0 || rapid.IntRange(0, 2).Draw(t, "of a ticket") > 0 {
		return false
	}
	name := rapid.SampledFrom(slices.Sorted(maps.Keys(r.model.queues))).Draw(t, "line")
	ticket := rapid.SampledFrom(r.model.queues[name]).Draw(t, "ticket")
	if rapid.IntRange(0, 9).Draw(t, "by its name") > 0 {
		c.Name = name
	}
	c.Attempt = ticket.Attempt
	if rapid.Bool().Draw(t, "by the leader") {
		c.Attempt.LowestOpen = 0
	}
	if c.Kind == fsm.Acquire {
		c.Owner = ticket.Owner
		c.Timeout = ticket.Timeout
		c.Wait = rapid.Bool().Draw(t, "wait")
		c.Terms = ticket.Terms
		if h := r.model.oldest(name); rapid.Bool().Draw(t, "overdue") {
			c.Token = h.token
			c.Deadline = fsm.Time(h.deadline)
		}
	}
	return true
}

// queues reconstructs the queues from the results of commands alone.
type queues map[string][]place

type place struct {
	ticket  uint64
	attempt sema.Attempt
}

func (q queues) find(name string, a sema.Attempt) int {
	return slices.IndexFunc(q[name], func(p place) bool { return p.attempt.Client == a.Client && p.attempt.Seq == a.Seq })
}

// notOvertaken checks that an acquire is granted immediately only if the queue is empty.
func (q queues) notOvertaken(t *rapid.T, c fsm.Command) {
	if len(q[c.Name]) > 0 {
		t.Fatalf("%+v overtook %+v", c, q[c.Name])
	}
}

// follow updates the queues with a result. It checks that ticket numbers increase, that a retry keeps
// its ticket, and that grants go to the first waiter.
func (q queues) follow(t *rapid.T, c fsm.Command, r fsm.Result) {
	i := q.find(c.Name, c.Attempt)
	if c.Kind == fsm.Cancel && (r.Ticket != 0) != (i >= 0) {
		t.Fatalf("%+v removed ticket %d, but the queue is %+v", c, r.Ticket, q[c.Name])
	}
	switch {
	case r.Ticket != 0 && i < 0:
		for name, queue := range q {
			if len(queue) > 0 && queue[len(queue)-1].ticket >= r.Ticket {
				t.Fatalf("ticket %d of %q after %+v of %q", r.Ticket, c.Name, queue, name)
			}
		}
		q[c.Name] = append(q[c.Name], place{r.Ticket, c.Attempt})
	case r.Ticket != 0 && q[c.Name][i].ticket != r.Ticket:
		t.Fatalf("%+v had ticket %d, and now %d", c, q[c.Name][i].ticket, r.Ticket)
	case c.Kind == fsm.Release && c.Token == 0 && i >= 0 && r.Err == nil, c.Kind == fsm.Cancel && i >= 0:
		q[c.Name] = slices.Delete(q[c.Name], i, i+1)
	}
	q.granted(t, c, r.Granted)
}

// granted checks that a grant goes to the first waiter.
func (q queues) granted(t *rapid.T, c fsm.Command, g *fsm.Grant) {
	if g == nil {
		return
	}
	if i := q.find(c.Name, g.Attempt); i != 0 || g.Info.Name != c.Name {
		t.Fatalf("%+v was granted to index %d of %+v", g, i, q[c.Name])
	}
	q[c.Name] = q[c.Name][1:]
}

// checkQueues compares the queues with those of the model, and checks that no free semaphore has
// waiters.
func (r *replicas) checkQueues(t *rapid.T, m *fsm.Machine) {
	listed := m.List("", "", 1000, 1000).Lines
	var tickets []fsm.Place
	m.Tickets(0, 1000, func(p fsm.Place) { tickets = append(tickets, p) })
	var all []fsm.Place
	for name, queue := range r.model.queues {
		if !m.Look(name).Held {
			t.Fatalf("%q is free but has the queue %+v", name, queue)
		}
		if got := listed[name]; !reflect.DeepEqual(got, r.model.shown(name)) {
			t.Fatalf("queue of %q\ngot  %+v\nwant %+v", name, got, r.model.shown(name))
		}
		var places []fsm.Place
		m.Line(name, fsm.Place{}, 1000, func(p fsm.Place) { places = append(places, p) })
		if !reflect.DeepEqual(places, r.model.places(name)) {
			t.Fatalf("places of %q\ngot  %+v\nwant %+v", name, places, r.model.places(name))
		}
		all = append(all, places...)
	}
	slices.SortFunc(all, func(a, b fsm.Place) int { return int(a.Number) - int(b.Number) })
	for i := range all {
		all[i].Position = 0
	}
	if len(listed) != len(r.model.queues) || !slices.Equal(tickets, all) {
		t.Fatalf("%d queues, want %d; tickets\ngot  %+v\nwant %+v", len(listed), len(r.model.queues), tickets, all)
	}
}
