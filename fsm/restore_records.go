package fsm

import (
	"bytes"
	"fmt"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/failpoint"
)

func (d *snapshotDecoder) semaphore(body []byte) error {
	s := &semaphore{changed: d.state.cow.newChange()}
	var permits uint64
	var read []*member
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.text(&s.name, sema.MaxNameBytes)
		case 2:
			f.uint(&permits)
		case 3:
			if len(read) == membersPerRecord || permits != 0 && len(read) == 1 {
				f.fail("too many holders for the permits or for one record")
				break
			}
			m := new(member)
			read = append(read, m)
			f.message(func(body []byte) error { return m.hold.decode(body, d.state.accounts, m) })
		default:
			f.unknown("semaphore")
		}
	}
	if f.err != nil {
		return f.err
	}
	if permits > 1 || len(read) == 0 {
		return malformed("semaphore %q has %d permits and %d holders", s.name, permits, len(read))
	}
	for _, m := range read {
		if m.token == 0 || m.token > d.state.lastToken && !failpoint.On(failpoint.TokenReset) {
			return malformed("semaphore %q has invalid token %d (last token %d)", s.name, m.token, d.state.lastToken)
		}
	}
	if permits == 0 {
		return d.members(s, read)
	}
	if s.name <= d.lastName {
		return malformed("semaphore %q is out of order after %q", s.name, d.lastName)
	}
	d.lastName, d.lastGroup = s.name, nil
	if s.exclusive = read[0].hold; read[0].terms != (sema.Terms{}) {
		return malformed("exclusive lock %q has lock options", s.name)
	}
	d.state.held++
	d.state.size += s.sizeOf(&s.exclusive)
	d.state.accounts.add(s.exclusive.account, 1, 0)
	if !d.countOnly {
		d.state.semaphores.append(s)
	}
	return nil
}

// members adds the holders of one record to their group, which continues that of the previous
// record if the names are equal.
func (d *snapshotDecoder) members(s *semaphore, read []*member) error {
	st := d.state
	switch {
	case s.name == d.lastName && d.lastGroup != nil:
		s = d.lastGroup
	case s.name <= d.lastName:
		return malformed("semaphore %q is out of order after %q", s.name, d.lastName)
	default:
		s.group = newGroup()
		d.lastName, d.lastGroup, d.lastMember = s.name, s, nil
		st.size += groupBytes + textBytes(s.name)
		if !d.countOnly {
			st.semaphores.append(s)
			d.groups = append(d.groups, s)
		}
	}
	for _, m := range read {
		m.account = st.accounts.account(m.account.name()) // an earlier holder in this record may have created it
		last := d.lastMember
		d.lastMember = m
		switch {
		case m.fence == "" && last != nil && last.sharesFence() && last.finished == m.finished:
			m.fenceID, m.fence = last.fenceID, last.fence
		case m.sharesFence():
			if !d.countOnly && s.group.fences.sharers(m) > 0 {
				return malformed("semaphore %q repeats the shared fence of token %d", s.name, m.token)
			}
			st.size += textBytes(m.fence)
		}
		st.held++
		st.size += m.size()
		st.accounts.add(m.account, 1, 0)
		if d.countOnly {
			continue
		}
		if last != nil && (last.finished && !m.finished || last.finished == m.finished && last.token >= m.token) {
			return malformed("semaphore %q has token %d out of order after %d", s.name, m.token, last.token)
		}
		if m.finished && s.group.find(m.token) != nil {
			return malformed("semaphore %q has duplicate token %d", s.name, m.token)
		}
		if err := m.check(s.group); err != nil {
			return fmt.Errorf("semaphore %q: %w", s.name, err)
		}
		st.addMember(s, m)
	}
	return nil
}

// decode reads a hold. as is nil for an ended hold, which has no account. The fields of a hold with
// lock options are stored in m.
func (h *hold) decode(body []byte, as accounts, m *member) error {
	var identity string
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.uint(&h.token)
		case 2:
			f.text(&h.owner, sema.MaxOwnerBytes)
		case 3:
			f.int((*int64)(&h.timeout))
		case 4:
			f.time(&h.deadline)
		case 5:
			f.int(&h.created)
		case 6:
			f.int(&h.updated)
		case 7:
			f.client(&h.client)
		case 8:
			f.uint(&h.seq)
		case 9:
			f.bool(&h.claimed)
		case 10:
			if f.text(&identity, maxIdentityBytes); as == nil {
				f.fail("ended hold has account %q", identity)
			}
		case 11:
			if f.repeated || m == nil {
				f.fail("field 11 is duplicated or set on an ended hold")
				break
			}
			f.message(m.decode)
		default:
			f.unknown("hold")
		}
	}
	h.account = as.account(identity)
	return f.err
}

// clientRow is a client's record in a snapshot.
type clientRow struct {
	id         sema.ClientID
	generation uint64 // 0 young, 1 old
	*client
}

func (d *snapshotDecoder) client(body []byte) error {
	row := clientRow{client: &client{changed: d.state.cow.newChange()}}
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.client(&row.id)
		case 2:
			f.uint(&row.generation)
		case 3:
			f.uint(&row.lowestOpen)
		case 4:
			if len(row.outcomes) == sema.MaxOpenAttempts {
				f.fail("more than %d outcomes", sema.MaxOpenAttempts)
				break
			}
			row.outcomes = append(row.outcomes, outcome{})
			f.message(row.outcomes[len(row.outcomes)-1].decode)
		default:
			f.unknown("client")
		}
	}
	if f.err != nil {
		return f.err
	}
	if err := row.check(d.lastClient); err != nil {
		return err
	}
	d.lastClient = row
	for i := range row.outcomes {
		row.endedBytes += row.outcomes[i].endedSize()
	}
	clients := &d.state.clients
	if d.countOnly {
		clients.youngSize += row.size()
		return nil
	}
	if row.generation == 0 {
		clients.youngSize += row.size()
		clients.young.append(row.id, row.client)
		return nil
	}
	d.indexYoung()
	if _, both := clients.young.get(row.id); both {
		return malformed("client %x is in both generations", row.id)
	}
	clients.oldSize += row.size()
	clients.old.append(row.id, row.client)
	return nil
}

// indexYoung builds the index of the young generation, once. Call it after the last young client.
func (d *snapshotDecoder) indexYoung() {
	if !d.youngIndexed {
		d.state.clients.young.buildIndex()
		d.youngIndexed = true
	}
}

// check verifies that r sorts after the previous client, and that its outcomes are ordered and
// complete.
func (r *clientRow) check(before clientRow) error {
	ordered := before.generation < r.generation ||
		before.generation == r.generation && bytes.Compare(before.id[:], r.id[:]) < 0
	if !ordered || r.id.IsZero() || r.generation > 1 {
		return malformed("client %x of generation %d is invalid or out of order after %x", r.id, r.generation, before.id)
	}
	for i, o := range r.outcomes {
		if !o.status.Valid() || o.seq < r.lowestOpen || o.seq-r.lowestOpen >= sema.MaxOpenAttempts || i > 0 && o.seq <= r.outcomes[i-1].seq {
			return malformed("client %x has invalid outcome %v for attempt %d (lowest open %d)", r.id, o.status, o.seq, r.lowestOpen)
		}
		if (o.status == sema.ForcedReleased) != (o.ended != nil) {
			return malformed("client %x has outcome %v with a missing or unexpected hold", r.id, o.status)
		}
	}
	return nil
}

func (o *outcome) decode(body []byte) error {
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.uint(&o.seq)
		case 2:
			f.uint8((*uint8)(&o.status))
		case 3:
			f.uint(&o.token)
		case 4:
			if f.repeated {
				f.fail("duplicate field 4")
				break
			}
			o.ended = new(hold)
			f.message(func(body []byte) error { return o.ended.decode(body, nil, nil) })
		default:
			f.unknown("outcome")
		}
	}
	return f.err
}

// ticket appends a ticket to its queue. Tickets are stored in order of number.
func (d *snapshotDecoder) ticket(body []byte) error {
	t := new(ticket)
	var identity string
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.uint(&t.number)
		case 2:
			f.text(&t.name, sema.MaxNameBytes)
		case 3:
			f.text(&t.owner, sema.MaxOwnerBytes)
		case 4:
			f.int((*int64)(&t.timeout))
		case 5:
			f.int(&t.since)
		case 6:
			f.client(&t.attempt.client)
		case 7:
			f.uint(&t.attempt.seq)
		case 8:
			f.text(&identity, maxIdentityBytes)
		case 9:
			f.terms(&t.terms)
		default:
			f.unknown("ticket")
		}
	}
	if f.err != nil {
		return f.err
	}
	st := d.state
	if t.number <= d.lastTicket || t.number > st.tickets.last {
		return malformed("ticket %d is out of order after %d (last ticket %d)", t.number, d.lastTicket, st.tickets.last)
	}
	d.lastTicket = t.number
	if d.countOnly {
		st.size += t.size()
		st.accounts.add(st.accounts.account(identity), 0, 1)
		return nil
	}
	if t.attempt.client.IsZero() || t.attempt.seq == 0 || st.tickets.byAttempt[t.attempt] != nil {
		return malformed("ticket %d has invalid or duplicate attempt %d of client %x", t.number, t.attempt.seq, t.attempt.client)
	}
	if t.timeout <= 0 {
		return malformed("ticket %d has invalid timeout %v", t.number, t.timeout)
	}
	s, held := st.semaphores.get(t.name)
	if !held || s.queue.len() >= MaxWaiting {
		return malformed("ticket %d waits for %q, which is free or has a full queue", t.number, t.name)
	}
	t.account = st.accounts.account(identity)
	t.name = s.name // share one string among all tickets of the queue
	st.enqueue(s, t)
	return nil
}
