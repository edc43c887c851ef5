//go:build linux

package busy

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Losses counts the holders that lost their locks. One holder can count in several fields.
type Losses struct {
	Reported  int    `json:"reported"`        // the client reported the loss
	Gone      int    `json:"gone"`            // the cluster no longer has the grant, or it has expired
	Unchecked int    `json:"unchecked"`       // the cluster did not respond to the check
	Cause     string `json:"cause,omitempty"` // of one reported loss
}

// holder is a client that holds one lock. It does not acquire it again after a loss.
type holder struct {
	locker
	held context.Context
}

type holders []holder

// startHolders returns n holders, which renew their locks until ctx ends.
func startHolders(ctx context.Context, protocol string, endpoints []string, n int, ttl time.Duration) (all holders, err error) {
	for id := range n {
		l, err := newLocker(protocol, endpoints, id, fmt.Sprint("holder/", id))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = l.Close() }) // the process is exiting
		h := holder{locker: l}
		if err := retry(ctx, func() (err error) { h.held, err = l.hold(ctx, ttl); return err }); err != nil {
			return nil, err
		}
		all = append(all, h)
	}
	return all, nil
}

// reported counts the losses that the clients have reported.
func (all holders) reported() (l Losses) {
	for _, h := range all {
		if h.held.Err() != nil {
			l.Reported++
			l.Cause = context.Cause(h.held).Error()
		}
	}
	return l
}

// check also reads each lock from the cluster, and retries until ctx ends.
func (all holders) check(ctx context.Context) Losses {
	held, errs := make([]bool, len(all)), make([]error, len(all))
	var wg sync.WaitGroup
	for i, h := range all {
		wg.Go(func() {
			errs[i] = retry(ctx, func() (err error) { held[i], err = h.stillHeld(ctx); return err })
		})
	}
	wg.Wait()
	l := all.reported()
	for i := range all {
		if errs[i] != nil {
			l.Unchecked++
		} else if !held[i] {
			l.Gone++
		}
	}
	return l
}
