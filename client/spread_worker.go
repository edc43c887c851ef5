package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
)

const (
	// spreadInterval is the time between two rounds of a worker, and the least time between two acquires of a shard.
	spreadInterval    = time.Second
	spreadReadTimeout = 10 * time.Second
)

// A worker is one call of [Client.Spread]. It follows the members of its group, and has a runner for each shard of its share.
// Exclusion depends only on the shards' locks, so workers that disagree on the members only delay a handover.
type worker struct {
	client      *Client
	log         hclog.Logger
	logsLosses  bool // the client has no logger, so it does not log them itself
	name, group string
	member      string // this worker's owner in the group
	shards      []string
	opts        LockOptions
	work        func(context.Context, string, *Lock) error
	fail        context.CancelCauseFunc // ends the call
	running     sync.WaitGroup          // the runners

	// Only run uses the fields below.
	view     groupView
	runners  map[string]*shardRunner // a runner stays here until its work has returned
	warnedAt time.Time               // of the latest failed read
}

// A groupView is what a worker has read since it last joined its group.
type groupView struct {
	token    uint64 // of the membership
	members  []string
	workerOf map[string]string
	readAt   time.Time // of the latest linearizable read
}

// run keeps the runners in line with the worker's share until ctx is done.
func (w *worker) run(ctx context.Context, membership *Election) {
	for ctx.Err() == nil {
		w.followGroup(ctx, membership)
		w.startRunners(ctx)
		w.handOver(ctx)
		sleep(ctx, spreadInterval)
	}
}

// followGroup updates the view. A worker that is not a member has no share.
func (w *worker) followGroup(ctx context.Context, membership *Election) {
	wait, cancel := context.WithTimeout(ctx, spreadInterval)
	defer cancel()
	_, token, _ := membership.Await(wait) // the token is 0 after an error
	if err := context.Cause(membership.life); err != nil {
		w.fail(err)
	}

	// The first read comes one round after the join. Otherwise the first of many workers that join together would take all shards.
	if token == 0 || token != w.view.token {
		w.view = groupView{token: token}
		return
	}
	if err := w.updateView(ctx); err != nil {
		w.readFailed(ctx, w.group, err)
	}
}

// updateView reads the members. A linearizable read costs a log entry, so it mostly uses a stale one to detect changes.
// The view depends only on linearizable reads, so a node that lags can delay a change by one TTL, but cannot cause one.
func (w *worker) updateView(ctx context.Context) error {
	if time.Since(w.view.readAt) < w.opts.ttl() {
		members, err := w.readMembers(ctx, true)
		if err != nil || slices.Equal(members, w.view.members) {
			return err
		}
	}
	members, err := w.readMembers(ctx, false)
	if err != nil {
		return err
	}
	w.view.readAt = time.Now()
	if !slices.Equal(members, w.view.members) {
		w.view.members = members
		w.view.workerOf = assign(w.shards, members)
	}
	return nil
}

// readMembers returns the live members in sorted order. They always include this worker.
func (w *worker) readMembers(ctx context.Context, stale bool) ([]string, error) {
	group, err := w.read(ctx, sema.GetRequest{Name: w.group, Holders: maxWorkers, Stale: stale})
	if err != nil {
		return nil, err
	}
	members := []string{w.member}
	for _, holder := range group.Holders {
		if !holder.Expired {
			members = append(members, holder.Owner)
		}
	}
	slices.Sort(members)
	return slices.Compact(members), nil
}

func (w *worker) read(ctx context.Context, req sema.GetRequest) (sema.GetResult, error) {
	ctx, cancel := context.WithTimeout(ctx, spreadReadTimeout)
	defer cancel()
	return w.client.Line(ctx, req)
}

func (w *worker) isAssigned(shard string) bool { return w.view.workerOf[shard] == w.member }

func (w *worker) startRunners(ctx context.Context) {
	for _, shard := range w.shards {
		if r := w.runners[shard]; r != nil && r.ended.Load() {
			delete(w.runners, shard)
		}
		if w.runners[shard] == nil && w.isAssigned(shard) {
			w.runners[shard] = w.startRunner(ctx, shard)
		}
	}
}

// handOver stops the runners outside the share. Work that is running continues until a successor waits for its shard.
func (w *worker) handOver(ctx context.Context) {
	var working []*shardRunner
	for shard, r := range w.runners {
		switch {
		case w.isAssigned(shard):
		case r.isWorking():
			working = append(working, r)
		default:
			r.stop()
		}
	}
	for _, r := range working {
		lock, err := w.read(ctx, sema.GetRequest{Name: r.name})
		if err != nil {
			w.readFailed(ctx, r.name, err)
			return
		}
		if lock.Info.Waiting > 0 {
			r.stop()
		}
	}
}

func (w *worker) readFailed(ctx context.Context, name string, err error) {
	switch {
	case isPermanent(err):
		w.fail(err) // the other workers would otherwise count on this one forever
	case ctx.Err() == nil && time.Since(w.warnedAt) >= w.opts.ttl():
		w.warnedAt = time.Now()
		w.log.Warn("read failed, keeping the current shards", "name", name, "error", err)
	}
}

// isPermanent reports whether no retry can fix an error. Credentials that have worked before may be in the middle of a rotation.
func isPermanent(err error) bool {
	return errors.Is(err, sema.ErrInvalid) || errors.Is(err, sema.ErrDenied) || errors.Is(err, sema.ErrClosed)
}

// sleep returns after d, or when ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
