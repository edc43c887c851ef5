package memnet

import (
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// window is the maximum number of bytes in flight in one direction of a connection.
const window = 256 << 10

// stream is the data in flight in one direction of a connection.
type stream struct {
	from, to           *Host
	readable, writable chan struct{} // wake-up signals, with a buffer of one

	mu           sync.Mutex
	packets      []packet  // delivered in order
	size         int       // bytes in flight
	abandoned    bool      // the receiver has closed its end
	closeArrives time.Time // when the sender learns of that
	senderReset  bool      // the sender's machine was restarted
	broken       error     // what both ends return
}

type packet struct {
	data   []byte
	end    bool // the sender has closed
	due    time.Time
	heldBy *Rule // the rule that last blocked it and has counted it
}

func newStream(from, to *Host) *stream {
	return &stream{from: from, to: to, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
}

func (s *stream) wake() {
	wakeup.Signal(s.readable)
	wakeup.Signal(s.writable)
}

// put sends as much of p as fits in the window. After the receiver closes its end, writes keep filling
// the window until the close reaches the sender, and then fail with EPIPE. due is when the close
// arrives, if that is known and in the future, and zero otherwise.
func (s *stream) put(p []byte) (n int, due time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return 0, due, s.broken
	}
	if s.abandoned {
		if now := time.Now(); now.Before(s.closeArrives) {
			due = s.closeArrives
		} else if s.connected() {
			return 0, due, syscall.EPIPE
		}
	}
	if n = min(len(p), window-s.size); n > 0 && !s.abandoned {
		s.send(packet{data: append([]byte(nil), p[:n]...)})
	}
	s.size += n
	return n, due, nil
}

// connected reports whether data passes in both directions.
func (s *stream) connected() bool {
	n := s.from.net
	from := s.from.name
	to := s.to.name
	return !s.from.down.Load() && !s.to.down.Load() && n.blocked(from, to) == nil && n.blocked(to, from) == nil
}

// send queues a packet. The caller must hold mu.
func (s *stream) send(p packet) {
	p.due = time.Now().Add(s.from.net.delay(s.from.name, s.to.name, len(p.data)))
	s.packets = append(s.packets, p)
	wakeup.Signal(s.readable)
}

// take reads the data that has arrived. If there is none, due is when the next packet arrives, or zero
// if none is in flight.
func (s *stream) take(p []byte) (n int, due time.Time, err error) {
	rule := s.from.net.blocked(s.from.name, s.to.name)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.broken != nil:
		return 0, due, s.broken
	case rule != nil:
		s.countHeld(rule)
		return 0, due, nil
	case s.from.down.Load() || s.to.down.Load():
		return 0, due, nil
	case s.senderReset:
		return 0, due, syscall.ECONNRESET
	}
	now := time.Now()
	for n < len(p) && len(s.packets) > 0 && !s.packets[0].end && !s.packets[0].due.After(now) {
		first := &s.packets[0]
		k := copy(p[n:], first.data)
		n += k
		if first.data = first.data[k:]; len(first.data) == 0 {
			*first = packet{}
			s.packets = s.packets[1:]
		}
	}
	if n > 0 {
		s.size -= n
		wakeup.Signal(s.writable)
		return n, due, nil
	}
	if len(s.packets) == 0 {
		return 0, due, nil
	}
	if due = s.packets[0].due; due.After(now) {
		return 0, due, nil
	}
	return 0, due, io.EOF // only the closing packet is left
}

// countHeld counts each packet that a rule blocks, once. The caller must hold mu.
func (s *stream) countHeld(rule *Rule) {
	for i := len(s.packets) - 1; i >= 0 && s.packets[i].heldBy != rule; i-- { // earlier packets are already counted
		s.packets[i].heldBy = rule
		rule.Hits.Add(1)
	}
}

// finish sends the closing packet and returns when it arrives if no rule blocks it.
func (s *stream) finish() (at time.Time) {
	s.mu.Lock()
	s.send(packet{end: true})
	for _, p := range s.packets { // packets are delivered in order
		if p.due.After(at) {
			at = p.due
		}
	}
	s.mu.Unlock()
	s.wake()
	return at
}

// abandon is called when the receiver closes its end. Data that is sent afterwards is dropped. The
// sender learns of the close at closeArrives, when the receiver's closing packet arrives, so that its
// reads and writes fail at the same time.
func (s *stream) abandon(closeArrives time.Time) {
	s.mu.Lock()
	s.abandoned = true
	s.closeArrives = closeArrives
	s.packets = nil
	s.size = 0
	s.mu.Unlock()
	s.wake()
}

// reset is called when the sender's machine restarts. Data in flight is lost, and the receiver gets
// ECONNRESET.
func (s *stream) reset() {
	s.mu.Lock()
	s.senderReset = true
	s.packets = nil
	s.size = 0
	s.mu.Unlock()
	s.wake()
}

func (s *stream) fail(err error) {
	s.mu.Lock()
	if s.broken == nil {
		s.broken = err
	}
	s.packets = nil
	s.size = 0
	s.mu.Unlock()
	s.wake()
}
