package fakenode

import (
	"math"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// now returns the node's time. n.mu must be held.
func (n *Node) now() fsm.Time {
	n.state()
	return fsm.Time(time.Since(n.began) + n.ahead)
}

// sweep removes the released locks on name whose minimum hold time has passed, as any command would.
// n.mu must be held.
func (n *Node) sweep(name string) { n.command(fsm.Command{Kind: fsm.Query, Name: name}) }

// expire reclaims the expired locks on name that block a waiter. n.mu must be held.
func (n *Node) expire(name string) {
	n.sweep(name)
	for n.Ages {
		v := n.machine.LookAs(name, nil, n.now())
		if v.Info.Waiting == 0 || v.Deadline > n.now() {
			return
		}
		n.command(fsm.Command{Kind: fsm.Expire, Name: name, Token: v.Token, Deadline: v.Deadline})
	}
}

// nextDeadline returns a channel that fires when the next lock on name expires, or nil if none will.
func (n *Node) nextDeadline(name string) <-chan time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	next, now := time.Duration(0), n.began.Add(time.Duration(n.now()))
	d, _ := n.machine.Describe(name, fsm.Wanted{Holders: 1000})
	for _, h := range d.Holders {
		if left := h.ExpiresAt.Sub(now); left > 0 && (next == 0 || left < next) && (n.Ages || h.Sharing().Finished) {
			next = left
		}
	}
	if next == 0 {
		return nil
	}
	return time.After(max(next, time.Millisecond))
}

// Advance moves the node's time forward by d, and renews the locks that are marked as automatically
// renewed.
func (n *Node) Advance(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state()
	n.ahead += d
	var contended []string
	var renewed []fsm.Deadline
	n.machine.Deadlines("", math.MaxInt, func(d fsm.Deadline) {
		if d.Waiting {
			contended = append(contended, d.Name)
		}
		if n.renewed[d.Token].Active() {
			renewed = append(renewed, d)
		}
	})
	for _, d := range renewed {
		n.command(fsm.Command{Kind: fsm.Touch, Name: d.Name, Token: d.Token}) // has no effect on released locks
	}
	for _, name := range contended { // without waiters, the next acquire reclaims the lock and reports its previous holder
		n.expire(name)
		n.notifyWaiters(name)
	}
}

// Lose notifies the code that renews the lock on name, and then revokes the lock. If there are several,
// it takes the oldest. It returns the lock, or the zero Info if there is none.
func (n *Node) Lose(name string) sema.Info {
	h := n.Holder(name)
	n.mu.Lock()
	by := n.renewed[h.Token]
	n.mu.Unlock()
	by.Lose()
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.Token != 0 {
		n.command(fsm.Command{Kind: fsm.ForceRelease, Name: name, Token: h.Token}) // has no effect if the owner has just released it
	}
	return h
}
