package fakenode

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wire"
)

// now returns the node's time. n.mu must be held.
func (n *Node) now() fsm.Time {
	n.state()
	return fsm.Time(time.Since(n.began) + n.ahead)
}

// sweep removes the released locks on name whose minimum hold time has passed, as any command would. Like a
// leader, it also reclaims the expired locks that can no longer be renewed. n.mu must be held.
func (n *Node) sweep(name string) {
	n.command(fsm.Command{Kind: fsm.Query, Name: name})
	if !n.ReclaimExpired {
		return
	}
	d, _ := n.machine.Describe(name, fsm.Wanted{Holders: sema.MaxPermits})
	for _, h := range d.Holders {
		if c := h.Cutoff(); h.Expired && c.Reason != 0 && c.In == 0 {
			n.command(fsm.Command{Kind: fsm.Expire, Name: name, Token: h.Token, Deadline: fsm.Time(h.ExpiresAt.Sub(n.began))})
		}
	}
}

// expire reclaims the expired locks on name that block a waiter. n.mu must be held.
func (n *Node) expire(name string) {
	n.sweep(name)
	for n.ReclaimExpired {
		v := n.machine.LookAs(name, nil, n.now())
		if v.Info.Waiting == 0 || v.Token == 0 || v.Deadline > n.now() {
			return
		}
		n.command(fsm.Command{Kind: fsm.Expire, Name: name, Token: v.Token, Deadline: v.Deadline})
	}
}

// expireBlockers reclaims the expired locks that block a waiter. It returns a channel that fires when the
// next of the remaining locks expires, or nil if none will.
func (n *Node) expireBlockers(req wire.AcquireRequest) <-chan time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	name := n.queueOf(req)
	n.expire(name) // wakes the waiter again if that moves it to another queue
	next := time.Duration(0)
	now := n.began.Add(time.Duration(n.now()))
	d, _ := n.machine.Describe(name, fsm.Wanted{Holders: 1000})
	for _, h := range d.Holders {
		if left := h.ExpiresAt.Sub(now); left > 0 && (next == 0 || left < next) && (n.ReclaimExpired || h.Sharing().Finished) {
			next = left
		}
	}
	if next == 0 {
		return nil
	}
	return time.After(max(next, time.Millisecond))
}

// Advance moves the node's time forward by d. It renews the locks that are marked as automatically renewed
// until their cutoffs, and interrupts their work as a client would.
func (n *Node) Advance(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.command(fsm.Command{Kind: fsm.Query, Name: "-"}) // the times below count from now
	var renewed []sema.Info
	steps := []time.Duration{d}
	for _, h := range n.deadlines() {
		if !n.renewed[h.Token].Active() {
			continue
		}
		desc, _ := n.machine.Describe(h.Name, fsm.Wanted{Token: h.Token})
		renewed = append(renewed, desc.Info)
		if c := desc.Info.Cutoff(); c.In > 0 && c.In <= d {
			steps = append(steps, max(0, c.In-desc.Info.Timeout/3)) // the last renewal that a client is sure to make
		}
	}
	slices.Sort(steps)
	before := n.ahead
	for _, step := range slices.Compact(steps) {
		n.ahead = before + step
		for _, h := range renewed {
			r := n.command(fsm.Command{Kind: fsm.Touch, Name: h.Name, Token: h.Token}) // has no effect on released locks
			if cut, ok := errors.AsType[*sema.CutoffError](r.Err); ok {
				n.renewed[h.Token].Interrupt(cut.Reason.Err())
			} else if r.Info.Cutoff().Reason == sema.Revoked {
				n.renewed[h.Token].Interrupt(sema.ErrRevoked)
			}
		}
	}
	for _, h := range n.deadlines() {
		if h.Waiting { // without waiters, the next acquire reclaims the lock and reports its previous holder
			n.expire(h.Name)
			n.notifyWaiters(h.Name)
		}
	}
}

// deadlines returns the deadlines of all locks. n.mu must be held.
func (n *Node) deadlines() (all []fsm.Deadline) {
	n.state().Deadlines("", math.MaxInt, func(d fsm.Deadline) { all = append(all, d) })
	return all
}

// RevokeHolder revokes the lock that Holder returns, and notifies the code that renews it. It returns the
// lock, or the zero Info if there is none.
func (n *Node) RevokeHolder(name string, grace time.Duration) sema.Info {
	h := n.Holder(name)
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.Token != 0 {
		n.command(fsm.Command{Kind: fsm.Revoke, Name: name, Token: h.Token, Timeout: grace})
		n.renewed[h.Token].Interrupt(sema.ErrRevoked)
	}
	return h
}

// Lose notifies the code that renews the lock on name, and then force-releases the lock. If there are
// several, it takes the oldest. It returns the lock, or the zero Info if there is none.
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
