package fsm_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/fsm/internal/logv1"
)

// A full queue rejects an acquire without recording an outcome, so a retry joins the queue once there
// is space. A snapshot with a full queue is valid, and one with a longer queue is not.
func TestFullQueueRejectsWaiter(t *testing.T) {
	expensive(t)
	m := held(t, "a", "b")
	const name = "a"
	waiter := func(i int) fsm.Command { // a thousand per client
		c := acquire(name, byte(10+i/1000), uint64(1+i%1000))
		c.Wait = true
		return c
	}
	fill(t, m, fsm.MaxWaiting, waiter)
	// Use up one ticket number, for the extra ticket in the overfull snapshot below.
	const spare = fsm.MaxWaiting + 1
	apply(t, m, entryOf(t, at(0), waiting("b", 2, 1), cancel("b", 2, 1)))
	full := snapshotOf(t, m)

	for _, m := range []*fsm.Machine{m, restore(t, full)} {
		run := func(c fsm.Command) fsm.Result { return apply(t, m, entryOf(t, at(0), c))[0] }
		r := run(waiter(fsm.MaxWaiting))
		if n := m.Look(name).Info.Waiting; !errors.Is(r.Err, sema.ErrOverloaded) || r.Ticket != 0 || n != fsm.MaxWaiting {
			t.Fatalf("with %d waiters, another gets %+v, want ErrOverloaded", n, r)
		}
		if r := run(waiter(5)); r.Ticket != 6 {
			t.Fatalf("retry in a full queue: got %+v, want ticket 6", r)
		}
		if r := run(fsm.Command{Kind: fsm.Release, Name: name, Token: 1}); r.Granted == nil {
			t.Fatalf("release: got %+v, want a grant", r)
		}
		if r := run(waiter(fsm.MaxWaiting)); r.Ticket != spare+1 || r.Info.Waiting != fsm.MaxWaiting {
			t.Fatalf("acquire after the release: got %+v, want a ticket", r)
		}
	}

	client := clientID(3)
	extra := record(4, marshal(t, &logv1.Ticket{Number: spare, Name: name, Timeout: 1, Client: client[:], Seq: 1}))
	overfull := sealedSnapshot(slices.Concat(full[12:len(full)-trailerSize], extra))
	if err := fsm.CheckSnapshot(bytes.NewReader(overfull)); !errors.Is(err, fsm.ErrMalformed) || !strings.Contains(err.Error(), "full queue") {
		t.Errorf("snapshot with an overfull queue: got %v, want ErrMalformed", err)
	}
}

// The remaining waiters keep their order, whichever waiters leave and in whichever order.
func TestQueueKeepsOrderWhenWaitersLeave(t *testing.T) {
	clients := []byte{11, 12, 13, 14}
	var leave func(gone []byte)
	leave = func(gone []byte) {
		m := withWaiters(t)
		want := slices.Clone(clients)
		for _, client := range gone {
			apply(t, m, entryOf(t, at(0), cancel("a", client, 1)))
			want = slices.DeleteFunc(want, func(c byte) bool { return c == client })
			var got []byte
			m.Line("a", fsm.Place{}, 9, func(p fsm.Place) { got = append(got, p.Attempt.Client[0]) })
			if !slices.Equal(got, want) {
				t.Fatalf("after %v left, the queue is %v, want %v", gone, got, want)
			}
		}
		var served []byte
		for m.Look("a").Held {
			r := apply(t, m, entryOf(t, at(0), fsm.Command{Kind: fsm.Release, Name: "a", Token: m.Look("a").Token}))[0]
			if r.Granted != nil {
				served = append(served, r.Granted.Attempt.Client[0])
			}
		}
		if !slices.Equal(served, want) {
			t.Fatalf("after %v left, the grants went to %v, want %v", gone, served, want)
		}
		for _, client := range want {
			leave(append(slices.Clone(gone), client))
		}
	}
	leave(nil)
}

// Snapshots with a valid checksum but impossible tickets are rejected.
func TestRestoreRejectsInvalidTickets(t *testing.T) {
	for name, change := range map[string]func(*logv1.Snapshot){
		"numbers out of order":    func(s *logv1.Snapshot) { s.Tickets[0], s.Tickets[1] = s.Tickets[1], s.Tickets[0] },
		"a number twice":          func(s *logv1.Snapshot) { s.Tickets[1].Number = s.Tickets[0].Number },
		"no number":               func(s *logv1.Snapshot) { s.Tickets[0].Number = 0 },
		"a number above the last": func(s *logv1.Snapshot) { s.State.LastTicket = s.Tickets[2].Number - 1 },
		"no last number":          func(s *logv1.Snapshot) { s.State.LastTicket = 0 },
		"fewer tickets":           func(s *logv1.Snapshot) { s.State.TicketCount++ },
		"more tickets":            func(s *logv1.Snapshot) { s.State.TicketCount-- },
		"tickets not counted":     func(s *logv1.Snapshot) { s.State.TicketCount = 0 },
		"the last ticket is lost": func(s *logv1.Snapshot) { s.Tickets = s.Tickets[:2] },
		"no tickets at all":       func(s *logv1.Snapshot) { s.Tickets = nil },
		"ticket for a free name": func(s *logv1.Snapshot) {
			s.Tickets[1].Name = "free"
		},
		"a ticket for no name":     func(s *logv1.Snapshot) { s.Tickets[1].Name = "" },
		"a ticket for a long name": func(s *logv1.Snapshot) { s.Tickets[1].Name = strings.Repeat("x", sema.MaxNameBytes+1) },
		"a holder is lost": func(s *logv1.Snapshot) {
			s.Semaphores = s.Semaphores[1:]
			s.State.SemaphoreCount--
		},
		"a long owner":      func(s *logv1.Snapshot) { s.Tickets[2].Owner = strings.Repeat("x", sema.MaxOwnerBytes+1) },
		"no timeout":        func(s *logv1.Snapshot) { s.Tickets[0].Timeout = 0 },
		"negative timeout":  func(s *logv1.Snapshot) { s.Tickets[0].Timeout = -1 },
		"no client":         func(s *logv1.Snapshot) { s.Tickets[0].Client = nil },
		"a client of zeros": func(s *logv1.Snapshot) { s.Tickets[0].Client = make([]byte, 16) },
		"half a client":     func(s *logv1.Snapshot) { s.Tickets[0].Client = s.Tickets[0].Client[:8] },
		"attempt 0":         func(s *logv1.Snapshot) { s.Tickets[0].Seq = 0 },
		"an attempt twice": func(s *logv1.Snapshot) {
			s.Tickets[2].Client = s.Tickets[0].Client
			s.Tickets[2].Seq = s.Tickets[0].Seq
		},
	} {
		message := decodeSnapshot(t, snapshotOf(t, fullMachine(t)))
		if len(message.Tickets) != 3 {
			t.Fatalf("%d tickets", len(message.Tickets))
		}
		change(message)
		if err := fsm.CheckSnapshot(bytes.NewReader(snapshotFile(t, message))); !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A ticket has only one valid encoding and one valid position in the file.
func TestTicketsHaveOneEncoding(t *testing.T) {
	message := decodeSnapshot(t, snapshotOf(t, fullMachine(t)))
	ticket := marshal(t, message.Tickets[0])
	message.Tickets = nil
	message.State.TicketCount = 1
	before := snapshotFile(t, message)
	before = before[12 : len(before)-trailerSize]
	field := func(num protowire.Number, bits uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(nil, num, protowire.VarintType), bits)
	}
	whole := record(4, ticket)
	for name, c := range map[string]struct {
		records []byte
		good    bool
	}{
		"valid":               {append(bytes.Clone(before), whole...), true},
		"unknown field":       {append(bytes.Clone(before), record(4, append(bytes.Clone(ticket), field(8, 1)...))...), false},
		"a field twice":       {append(bytes.Clone(before), record(4, append(bytes.Clone(ticket), field(7, 4)...))...), false},
		"fields out of order": {append(bytes.Clone(before), record(4, append(bytes.Clone(ticket), field(1, 1)...))...), false},
		"a zero":              {append(bytes.Clone(before), record(4, append(field(1, 0), ticket...))...), false},
		"a name that is a number": {append(bytes.Clone(before), record(4, append(field(1, 1), append(field(2, 1),
			ticket[2:]...)...))...), false},
		"nothing":                 {append(bytes.Clone(before), record(4, nil)...), false},
		"before its holder":       {append(bytes.Clone(whole), before...), false},
		"another record next":     {append(append(bytes.Clone(before), whole...), record(5, nil)...), false},
		"client after the ticket": {append(append(bytes.Clone(before), whole...), record(3, bytes.Repeat([]byte{9}, 16))...), false},
		"twice":                   {append(append(bytes.Clone(before), whole...), whole...), false},
	} {
		err := fsm.CheckSnapshot(bytes.NewReader(sealedSnapshot(c.records)))
		unexpectedError := c.good && err != nil
		wrongError := !c.good && !errors.Is(err, fsm.ErrMalformed)
		if unexpectedError || wrongError {
			t.Errorf("%s: %v", name, err)
		}
	}
	for i := range ticket {
		cut := append(bytes.Clone(before), record(4, ticket[:i])...)
		if err := fsm.CheckSnapshot(bytes.NewReader(sealedSnapshot(cut))); !errors.Is(err, fsm.ErrMalformed) {
			t.Errorf("ticket truncated to %d of %d bytes: got %v, want ErrMalformed", i, len(ticket), err)
		}
	}
}
