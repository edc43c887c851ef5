package memnet

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Rule is a fault of the links between machines.
type Rule struct {
	// Match selects the links, by sender and receiver.
	Match func(from, to string) bool
	// Block stops all data until the rule is lifted.
	Block bool
	// Refuse makes new connections fail with ECONNREFUSED, as a firewall does that rejects them.
	// Established connections are not affected.
	Refuse bool
	// Delay is added to the latency of each piece of data, and a random time of up to Jitter.
	Delay, Jitter time.Duration
	// Loss is the probability that a piece of data is lost. Like TCP, the sender sends it again
	// after 200 ms, then after 400 ms and so on.
	Loss float64

	// Hits counts how often the rule had an effect: on pieces of data that were blocked, delayed or
	// lost, and on dials that were refused. Opening and closing a connection sends a piece, too.
	// Blocked pieces count once somebody waits for them.
	Hits atomic.Int64
}

// Impose puts a rule in force. It returns a function that lifts the rule, and that may be called
// twice.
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
	// firstResend is how long a sender waits before it sends a lost piece again for the first time.
	firstResend = 200 * time.Millisecond
	// maxLosses is how often in a row a piece can be lost.
	maxLosses = 6
)

// delay returns how long a piece takes that is sent now.
func (n *Network) delay(from, to string) time.Duration {
	d := n.latency()
	for _, r := range *n.rules.Load() {
		if r.Block || !r.Match(from, to) {
			continue
		}
		extra := r.Delay
		if r.Jitter > 0 {
			extra += time.Duration(n.random() * float64(r.Jitter))
		}
		resendAfter := firstResend
		for range maxLosses {
			if r.Loss == 0 || n.random() >= r.Loss {
				break
			}
			extra += resendAfter
			resendAfter *= 2
		}
		if extra > 0 {
			r.Hits.Add(1)
		}
		d += extra
	}
	return d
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

// Impaired reports whether any rule affects the link between two machines, in either direction.
func (n *Network) Impaired(a, b string) bool {
	return slices.ContainsFunc(*n.rules.Load(), func(r *Rule) bool { return r.Match(a, b) || r.Match(b, a) })
}
