package memnet

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Rule is a fault on the links between machines.
type Rule struct {
	// Match selects the links, by sender and receiver.
	Match func(from, to string) bool
	// Block stops all data until the rule is lifted.
	Block bool
	// Refuse makes new connections fail with ECONNREFUSED, as a firewall does that rejects them.
	// Established connections are not affected.
	Refuse bool
	// Delay and a random duration of up to Jitter are added to the latency of each packet.
	Delay, Jitter time.Duration
	// Loss is the probability that a packet is lost. As in TCP, it is retransmitted after 200 ms, then
	// after 400 ms, and so on.
	Loss float64
	// BytesPerSecond, if not zero, limits the bandwidth. The packets of all selected links wait in one queue.
	BytesPerSecond int

	// Hits counts the packets that the rule blocked, delayed or lost, and the dials that it refused.
	// Opening or closing a connection also sends a packet. A blocked packet is counted once a reader
	// waits for it.
	Hits atomic.Int64

	mu        sync.Mutex
	busyUntil time.Time // when the last packet leaves the queue of BytesPerSecond
}

// enqueue returns the time until a packet of the given size has passed the limit on bandwidth.
func (r *Rule) enqueue(size int) time.Duration {
	if r.BytesPerSecond == 0 {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	wait := max(r.busyUntil.Sub(now), 0)
	wait += time.Duration(size) * time.Second / time.Duration(r.BytesPerSecond)
	r.busyUntil = now.Add(wait)
	return wait
}

// Impose activates a rule. It returns an idempotent function that lifts the rule.
func (n *Network) Impose(r *Rule) (lift func()) {
	n.replace(func(rules []*Rule) []*Rule { return append(rules, r) })
	return sync.OnceFunc(func() {
		n.replace(func(rules []*Rule) []*Rule {
			return slices.DeleteFunc(rules, func(other *Rule) bool { return other == r })
		})
	})
}

func (n *Network) replace(edit func([]*Rule) []*Rule) {
	n.mu.Lock()
	next := edit(slices.Clone(*n.rules.Load()))
	n.rules.Store(&next)
	n.mu.Unlock()
	n.wake()
}

const (
	// firstResend is the delay before the first retransmission.
	firstResend = 200 * time.Millisecond
	// maxLosses is the maximum number of consecutive losses of one packet.
	maxLosses = 6
)

// delay returns the transit time of a packet with size bytes of data that is sent now.
func (n *Network) delay(from, to string, size int) time.Duration {
	d := n.latency()
	lost := false
	for _, r := range *n.rules.Load() {
		if r.Block || !r.Match(from, to) {
			continue
		}
		extra := r.Delay + r.enqueue(size)
		if r.Jitter > 0 {
			extra += time.Duration(n.random() * float64(r.Jitter))
		}
		resendAfter := firstResend
		for range maxLosses {
			if r.Loss == 0 || n.random() >= r.Loss {
				break
			}
			lost = true
			extra += resendAfter
			resendAfter *= 2
		}
		if extra > 0 {
			r.Hits.Add(1)
		}
		d += extra
	}
	if lost {
		n.recordRetransmission(link{from, to}, time.Now().Add(d))
	}
	return d
}

// link is one direction between two machines.
type link struct{ from, to string }

func (n *Network) recordRetransmission(l link, arrival time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if arrival.After(n.retransmitUntil[l]) {
		n.retransmitUntil[l] = arrival
	}
}

// Retransmitting reports whether a lost packet between two machines has yet to arrive, in either direction. That can
// take seconds after the rule that lost it was lifted.
func (n *Network) Retransmitting(a, b string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	return now.Before(n.retransmitUntil[link{a, b}]) || now.Before(n.retransmitUntil[link{b, a}])
}

// refused returns the rule that refuses new connections, or nil.
func (n *Network) refused(from, to string) *Rule {
	for _, r := range *n.rules.Load() {
		if r.Refuse && r.Match(from, to) {
			return r
		}
	}
	return nil
}

// Connected reports whether no rule keeps two machines from exchanging data and from connecting to
// each other.
func (n *Network) Connected(a, b string) bool {
	return n.blocked(a, b) == nil && n.blocked(b, a) == nil && n.refused(a, b) == nil && n.refused(b, a) == nil
}

// blocked returns the rule that blocks the link from one machine to another, or nil.
func (n *Network) blocked(from, to string) *Rule {
	for _, r := range *n.rules.Load() {
		if r.Block && r.Match(from, to) {
			return r
		}
	}
	return nil
}

// Impaired reports whether a rule or a lost packet affects the link between two machines, in either direction.
func (n *Network) Impaired(a, b string) bool {
	hasRule := slices.ContainsFunc(*n.rules.Load(), func(r *Rule) bool { return r.Match(a, b) || r.Match(b, a) })
	return hasRule || n.Retransmitting(a, b)
}
