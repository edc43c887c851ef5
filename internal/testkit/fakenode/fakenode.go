// Package fakenode provides an in-memory [wire.Backend] for tests. It runs the real state machine
// without a Raft log or other nodes, and lets tests intercept requests.
package fakenode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/core/lease/autorenew"
	"github.com/semanode/sema/internal/wire"
)

// An Intercept handles a request in place of the node. req is one of transport's request types. apply
// executes the request and returns its error; if it is not called, the request has no effect. To
// simulate a lost response, call apply and return a different error.
type Intercept func(ctx context.Context, req any, apply func() error) error

// Node is a fake node. The zero value is ready to use.
type Node struct {
	Default

	// ReclaimExpired makes the node reclaim an expired lock as soon as another client requests it. Otherwise
	// locks never expire, except for released locks at the end of their minimum hold time. It must be
	// set before the Node is used.
	ReclaimExpired bool

	mu        sync.Mutex
	ahead     time.Duration // offset from real time; see Advance
	intercept Intercept
	requests  []any
	machine   *fsm.Machine
	changes   *fsm.Watch
	began     time.Time
	waiters   map[sema.Attempt]*waiter   // keyed by attemptKey
	renewed   map[uint64]autorenew.Marks // the marks of held locks, by token
	watchers  map[*watcher]struct{}
	ended     []fsm.Lock

	clockTokens bool
}

var _ wire.Backend = (*Node)(nil)

// Intercept sets the function that handles subsequent requests. A nil function removes it.
func (n *Node) Intercept(by Intercept) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.intercept = by
}

// EnableClockTokens enables clock tokens before the next command.
func (n *Node) EnableClockTokens() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clockTokens = true
}

// Requests returns all requests received so far, in order.
func (n *Node) Requests() []any {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.requests)
}

// Holder returns the current lock on name, or the oldest if there are several. It returns the zero Info
// if the semaphore has no holder.
func (n *Node) Holder(name string) sema.Info {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sweep(name)
	d, held := n.state().Describe(name, fsm.Wanted{})
	if !held || d.Info.Token == 0 {
		return sema.Info{}
	}
	d.Info.Status = sema.Acquired
	return d.Info
}

// End force-releases the lock that Holder returns, without notifying its owner.
func (n *Node) End(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if d, held := n.state().Describe(name, fsm.Wanted{}); held {
		n.command(fsm.Command{Kind: fsm.ForceRelease, Name: name, Token: d.Info.Token})
	}
}

// serve records a request and calls do with n.mu held, subject to the Intercept.
func (n *Node) serve(ctx context.Context, req any, do func() error) error {
	n.mu.Lock()
	n.requests = append(n.requests, req)
	intercept := n.intercept
	n.mu.Unlock()
	apply := func() error {
		n.mu.Lock()
		defer n.mu.Unlock()
		return do()
	}
	if intercept == nil {
		return apply()
	}
	return intercept(ctx, req, apply)
}

// serveCommand serves a request that only applies c.
func (n *Node) serveCommand(ctx context.Context, req any, c fsm.Command) (info sema.Info, err error) {
	err = n.serve(ctx, req, func() error {
		r := n.command(c)
		info = r.Info
		return r.Err
	})
	return info, err
}

// state returns the state machine, creating it on first use. n.mu must be held.
func (n *Node) state() *fsm.Machine {
	if n.machine == nil {
		n.machine = fsm.New()
		n.machine.DisableFloor() // a test that advances the clock would push the tokens above those of the next fake
		n.began = time.Now()
		n.waiters = map[sema.Attempt]*waiter{}
		n.renewed = map[uint64]autorenew.Marks{}
		n.changes = n.machine.Watch()
		n.watchers = map[*watcher]struct{}{}
		n.machine.Observe(func(_ fsm.Progress, ended []fsm.Lock) { n.ended = append(n.ended, ended...) })
		n.command(fsm.Mark(fsm.Level)) // as the leader of a new cluster does
	}
	return n.machine
}

// command applies c as a separate log entry, and notifies waiters and watchers. n.mu must be held.
func (n *Node) command(c fsm.Command) fsm.Result {
	machine := n.state()
	now := n.now()
	batch := fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: now, Wall: n.began.Add(time.Duration(now)).UnixNano()}, Commands: []fsm.Command{c}}
	batch.ClockTokens = n.clockTokens
	data, err := fsm.AppendBatch(nil, batch)
	if err != nil {
		return fsm.Result{Err: err}
	}
	results, ok := machine.Apply(&raft.Log{Type: raft.LogCommand, Term: 1, Data: data}).([]fsm.Result)
	if !ok {
		panic(fmt.Sprintf("fakenode: %v", machine.Err()))
	}
	r := results[0]
	changes := n.changes.Take()
	changed := append(changes.Held, changes.Free...)
	n.notifyWatchers(changed, changes.Ended)
	for _, e := range append([]fsm.Effect{{Ended: r.Ended, Granted: r.Granted}}, r.More.All()...) {
		delete(n.renewed, e.Ended)
		if e.Granted != nil {
			n.notifyGranted(e.Granted)
		}
	}
	if appended := r.Ticket != 0 && c.Kind == fsm.Acquire && r.Ended == 0 && r.Granted == nil && r.More == nil; !appended {
		for _, name := range changed {
			n.notifyWaiters(name)
		}
	}
	return r
}

// Acquire implements [wire.Backend].
func (n *Node) Acquire(ctx context.Context, req wire.AcquireRequest) (info sema.Info, err error) {
	err = n.serve(ctx, req, func() error {
		n.state()
		if by := attemptKey(req.Attempt); req.Retry && n.waiters[by] != nil { // a non-waiting retry removes the attempt from the queue
			n.command(fsm.Command{Kind: fsm.Cancel, Name: req.Name, Attempt: by})
			delete(n.waiters, by)
		}
		c := acquireCommand(req)
		if v := n.state().LookAs(req.Name, req.Terms, n.now()); n.ReclaimExpired && v.Held && v.Deadline <= n.now() {
			c.Token = v.Token
			c.Deadline = v.Deadline
		}
		r := n.command(c)
		n.trackRenewal(r, autorenew.FromContext(ctx))
		info = r.Info
		err = r.Err
		return err
	})
	return info, err
}

func acquireCommand(req wire.AcquireRequest) fsm.Command {
	return fsm.Command{Kind: fsm.Acquire, Name: req.Name, Owner: req.Owner, Timeout: req.Timeout, Attempt: req.Attempt, Terms: req.Terms}
}

// trackRenewal records the mark of a newly granted lock. n.mu must be held.
func (n *Node) trackRenewal(r fsm.Result, by *autorenew.Mark) {
	if r.New && by != nil {
		n.renewed[r.Info.Token] = autorenew.Marks{by}
	}
}

// Touch implements [wire.Backend].
func (n *Node) Touch(ctx context.Context, req wire.TouchRequest) (info sema.Info, err error) {
	err = n.serve(ctx, req, func() error {
		r := n.command(fsm.Command{Kind: fsm.Touch, Name: req.Name, Token: req.Token, Attempt: req.Attempt})
		if mark := autorenew.FromContext(ctx); mark != nil && r.Err == nil { // the caller may be resuming the lock
			n.renewed[req.Token] = n.renewed[req.Token].With(mark)
		}
		info = r.Info
		return r.Err
	})
	return info, err
}

// TouchAll implements [wire.Backend].
func (n *Node) TouchAll(ctx context.Context, req wire.TouchAllRequest) (outcomes []wire.TouchOutcome, err error) {
	err = n.serve(ctx, req, func() error {
		for _, h := range req.Holds {
			r := n.command(fsm.Command{Kind: fsm.Touch, Name: h.Name, Token: h.Token, Attempt: req.Attempt})
			outcomes = append(outcomes, wire.TouchOutcome{
				ExpiresAt: r.Info.ExpiresAt, CreatedAt: r.Info.CreatedAt, Err: r.Err, Cutoff: r.Info.Cutoff().Reason,
			})
		}
		return nil
	})
	return outcomes, err
}

// Release implements [wire.Backend].
func (n *Node) Release(ctx context.Context, req wire.ReleaseRequest) (released bool, err error) {
	err = n.serve(ctx, req, func() error {
		r := n.command(fsm.Command{Kind: fsm.Release, Name: req.Name, Token: req.Token, Attempt: req.Attempt})
		if req.Token == 0 {
			delete(n.waiters, attemptKey(req.Attempt))
		}
		released = r.Ended != 0 || r.Finished
		return r.Err
	})
	return released, err
}

// ForceRelease implements [wire.Backend].
func (n *Node) ForceRelease(ctx context.Context, req wire.ForceReleaseRequest) (sema.Info, error) {
	return n.serveCommand(ctx, req, fsm.Command{Kind: fsm.ForceRelease, Name: req.Name, Token: req.Token})
}

// Revoke implements [wire.Backend].
func (n *Node) Revoke(ctx context.Context, req wire.RevokeRequest) (sema.Info, error) {
	return n.serveCommand(ctx, req, fsm.Command{Kind: fsm.Revoke, Name: req.Name, Token: req.Token, Timeout: req.Grace})
}

// Get implements [wire.Backend].
func (n *Node) Get(ctx context.Context, req sema.GetRequest) (got sema.GetResult, err error) {
	err = n.serve(ctx, req, func() error {
		n.sweep(req.Name)
		wanted := fsm.Wanted{Token: req.Token, Line: req.Line, Holders: req.Holders, HoldersAfter: req.HoldersAfter}
		d, held := n.state().Describe(req.Name, wanted)
		if !held {
			return sema.ErrNotFound
		}
		got = sema.GetResult{Info: d.Info, Line: d.Line, Holders: d.Holders, Reservations: d.Reservations, Reserved: d.Reserved}
		if req.Holders > 0 && n.ReclaimExpired { // without ReclaimExpired, an acquire never reclaims an expired lock
			got.ExpiresIn = &d.ExpiresIn
		}
		return nil
	})
	return got, err
}

// List implements [wire.Backend].
func (n *Node) List(ctx context.Context, req sema.ListRequest) (page sema.ListResult, err error) {
	err = n.serve(ctx, req, func() error {
		limit := cmp.Or(req.Limit, sema.DefaultPageSize)
		for _, d := range n.deadlines() {
			n.sweep(d.Name)
		}
		got := n.state().ListHolders(req.Prefix, req.After, limit, req.Line, req.Holders)
		page = sema.ListResult{Infos: got.Infos, Lines: got.Lines, Holders: got.Holders, Reservations: got.Reservations}
		if got.More {
			page.Next = got.Infos[len(got.Infos)-1].Name
		}
		page.Infos = slices.DeleteFunc(page.Infos, func(info sema.Info) bool {
			if len(req.Within) == 0 || slices.ContainsFunc(req.Within, func(p string) bool { return strings.HasPrefix(info.Name, p) }) {
				return false
			}
			delete(page.Lines, info.Name)
			delete(page.Holders, info.Name)
			delete(page.Reservations, info.Name)
			return true
		})
		return nil
	})
	return page, err
}

// Status implements [wire.Backend].
func (n *Node) Status(ctx context.Context, req wire.StatusRequest) (st sema.ClusterStatus, err error) {
	err = n.serve(ctx, req, func() error {
		counts := n.state().Counts()
		st = sema.ClusterStatus{ClusterID: "fake", Nodes: []sema.NodeStatus{{ID: "fake", State: "leader", Leader: true,
			LimitedNames: counts.Limited, PausedNames: counts.Paused}}}
		return nil
	})
	return st, err
}

// ClusterID returns the ID that Status reports. It is neither recorded nor intercepted.
func (n *Node) ClusterID() string { return "fake" }

// Join implements [wire.Backend]. It succeeds without doing anything.
func (n *Node) Join(ctx context.Context, req wire.JoinRequest) (index uint64, err error) {
	return 1, n.serve(ctx, req, func() error { return nil })
}

// Member implements [wire.Backend]. It treats every ID as a member.
func (n *Node) Member(ctx context.Context, id string) (name string, err error) {
	return id, n.serve(ctx, id, func() error { return nil })
}

// Remove implements [wire.Backend]. It succeeds without doing anything.
func (n *Node) Remove(ctx context.Context, req wire.RemoveRequest) error {
	return n.serve(ctx, req, func() error { return nil })
}

// TransferLeadership implements [wire.Backend]. It succeeds without doing anything.
func (n *Node) TransferLeadership(ctx context.Context, id string) (leader string, err error) {
	return id, n.serve(ctx, id, func() error { return nil })
}

// ErrLost is the error that an [Intercept] returns to simulate a lost response.
var ErrLost = &sema.OutcomeUnknownError{Cause: errors.New("the response was lost")}
