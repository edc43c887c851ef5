package fsm_test

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// The model keeps queues as slices and searches them linearly.

// place finds the ticket of an attempt.
func (m *model) place(a sema.Attempt) (name string, i int) {
	for name, queue := range m.queues {
		for i, t := range queue {
			if t.Attempt.Client == a.Client && t.Attempt.Seq == a.Seq {
				return name, i
			}
		}
	}
	return "", -1
}

// waiting returns the result of an acquire whose attempt already has a ticket.
func (m *model) waiting(c fsm.Command) (r fsm.Result, waits bool) {
	name, i := m.place(c.Attempt)
	switch {
	case i < 0:
		return fsm.Result{}, false
	case name != c.Name:
		return fsm.Result{Err: sema.ErrInvalid}, true
	}
	r = m.taken(name)
	r.Ticket = m.queues[name][i].number
	return r, true
}

// wait appends an acquire to the queue.
func (m *model) wait(c fsm.Command) fsm.Result {
	if c.Attempt.Client.IsZero() {
		return fsm.Result{Err: sema.ErrInvalid}
	}
	m.ticket++
	m.queues[c.Name] = append(m.queues[c.Name], modelTicket{Command: c, number: m.ticket, since: m.wall(m.clock)})
	r, _ := m.waiting(c)
	return r
}

// leave removes a ticket from a queue and grants to the waiters that then fit.
func (m *model) leave(name string, i int) []*fsm.Grant {
	m.queues[name] = slices.Delete(m.queues[name], i, i+1)
	return m.serve(name)
}

// withLowestOpen raises a.LowestOpen to the lowest attempt that can be open together with a. It is for
// a client whose record may have been discarded during the wait.
func withLowestOpen(a sema.Attempt) sema.Attempt {
	if a.Seq >= sema.MaxOpenAttempts {
		a.LowestOpen = max(a.LowestOpen, a.Seq-(sema.MaxOpenAttempts-1))
	}
	return a
}

// end removes a hold and grants to the waiters that then fit.
func (m *model) end(name string, h *modelHold) fsm.Result {
	m.holds[name] = slices.DeleteFunc(m.holds[name], func(other *modelHold) bool { return other == h })
	if len(m.holds[name]) == 0 {
		delete(m.holds, name)
	}
	r := m.served(m.serve(name))
	r.Ended = h.token
	r.Held = m.ago(h.created)
	r.Finished = h.finished
	return r
}

// served returns a result that reports these grants.
func (m *model) served(grants []*fsm.Grant) (r fsm.Result) {
	for i, g := range grants {
		if i == 0 {
			r.Granted = g
		} else {
			m.more = append(m.more, fsm.Effect{Granted: g})
		}
	}
	return r
}

// endExtra ends a hold in addition to the command's own effect.
func (m *model) endExtra(name string, h *modelHold) {
	before := len(m.more)
	r := m.end(name, h)
	m.more = slices.Insert(m.more, before, fsm.Effect{Ended: r.Ended, Held: r.Held, Finished: r.Finished, Granted: r.Granted})
}

// serve grants to waiters in FIFO order for as long as they fit.
func (m *model) serve(name string) (grants []*fsm.Grant) {
	for len(m.queues[name]) > 0 && m.fits(terms(m.queues[name][0].Command), m.holds[name]) {
		head := m.queues[name][0]
		m.queues[name] = m.queues[name][1:]
		h := m.grant(head.Command)
		as := sema.Attempt{Client: head.Attempt.Client, Seq: head.Attempt.Seq}
		client := m.updateClient(withLowestOpen(as))
		if _, decided := client.outcomes[as.Seq]; !decided && as.Seq >= client.lowest {
			client.outcomes[as.Seq] = modelOutcome{status: sema.Acquired, token: h.token}
		}
		grants = append(grants, &fsm.Grant{Attempt: as, Info: m.held(sema.Acquired, name, h), Deadline: fsm.Time(h.deadline), Waited: m.ago(head.since)})
	}
	if len(m.queues[name]) == 0 {
		delete(m.queues, name)
	}
	return grants
}

// ago returns the time elapsed since then, or 0 if the wall clock was set back.
func (m *model) ago(then time.Time) time.Duration { return max(0, m.wall(m.clock).Sub(then)) }

// forced ends the hold and describes it.
func (m *model) forced(name string, h *modelHold) fsm.Result {
	ended := *h
	r := m.end(name, h)
	r.Info = m.info(sema.ForcedReleased, name, ended)
	r.Info.Waiting = len(m.queues[name])
	return r
}

// list returns what Machine.List returns without a limit.
func (m *model) list(prefix, after string) (infos []sema.Info) {
	for _, name := range slices.Sorted(maps.Keys(m.holds)) {
		if strings.HasPrefix(name, prefix) && name > after {
			infos = append(infos, m.held(sema.OwnedBySomeoneElse, name, m.oldest(name)))
		}
	}
	return infos
}

// shown returns the queue as clients see it.
func (m *model) shown(name string) (queue []sema.Ticket) {
	for i, t := range m.queues[name] {
		queue = append(queue, sema.Ticket{Position: i + 1, Owner: t.Owner, Since: t.since, Terms: termsOf(t.Terms)})
	}
	return queue
}

// places returns the tickets as a leader sees them.
func (m *model) places(name string) (queue []fsm.Place) {
	for i, t := range m.queues[name] {
		queue = append(queue, fsm.Place{Number: t.number, Name: name, Position: i + 1,
			Attempt: sema.Attempt{Client: t.Attempt.Client, Seq: t.Attempt.Seq}})
	}
	return queue
}
