//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// trailingLogs is how many log entries a node keeps after a snapshot, by default.
const trailingLogs = 10240

// catchUp measures how long a killed follower takes to catch up: first after an immediate restart, and
// then after the other nodes have discarded the entries that it missed, so that it needs a snapshot.
func (b *bench) catchUp(ctx context.Context, f *fleet) error {
	t := b.table("Node restart", "", "time to serve", "time to catch up")
	follower, err := f.follower(ctx)
	if err != nil {
		return err
	}
	restart := func(what string) error {
		began := time.Now()
		if err := f.Node(follower).Start(); err != nil {
			return err
		}
		if err := f.Node(follower).WaitReady(ctx); err != nil {
			return err
		}
		ready := time.Since(began)
		if err := f.WaitCaughtUp(ctx); err != nil {
			return err
		}
		b.logf("%s: %s, %s", what, seconds(ready), seconds(time.Since(began)))
		t.add(what, seconds(ready), seconds(time.Since(began)))
		return nil
	}
	if err := f.Node(follower).Kill(); err != nil {
		return err
	}
	if err := restart("killed and restarted immediately"); err != nil {
		return err
	}
	if err := f.Node(follower).Kill(); err != nil {
		return err
	}
	missed, err := b.leaveBehind(ctx, f)
	if err != nil {
		return errors.Join(err, f.Node(follower).Start())
	}
	had := f.newest(follower)
	if err := restart(fmt.Sprintf("%s entries behind, needs a snapshot", count(int(missed)))); err != nil {
		return err
	}
	if now := f.newest(follower); now <= had {
		return fmt.Errorf("the node caught up without a snapshot: its newest is still at entry %d", now)
	}
	return nil
}

// leaveBehind writes entries until a node whose log ends at the current index would need a snapshot.
func (b *bench) leaveBehind(ctx context.Context, f *fleet) (missed uint64, err error) {
	leader, err := f.Leader(ctx)
	if err != nil {
		return 0, err
	}
	from, err := f.LogIndex(ctx)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, snapshotTimeout, errors.New("timed out waiting for the leader to truncate its log"))
	defer cancel()
	cycling, stop := context.WithCancel(ctx)
	done := make(chan []span, 1)
	go func() { done <- cycle(cycling, f) }()
	defer func() { stop(); <-done }()
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		case <-poll.C:
			if f.newest(leader) > from+trailingLogs {
				index, err := f.LogIndex(ctx)
				return index - from, err
			}
		}
	}
}
