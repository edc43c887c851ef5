package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/apierror"
	"github.com/semanode/sema/transport"
)

const (
	// Holds are looked at four times in their timeout, within these limits.
	minLook, maxLook = time.Second, 30 * time.Second
	maxHolders       = 1000 // a request for more is refused
)

// AwaitFree waits until a semaphore has no holder, without acquiring it. Another client may already
// hold it again when AwaitFree returns, so use it to run after other work, not for mutual
// exclusion.
//
// The cluster reclaims a dead holder's lock only when a client requests the semaphore. AwaitFree
// therefore also returns when no holder has renewed its lock for a full TTL. It returns the same
// errors as [Client.Get], except [sema.ErrNotFound].
func (c *Client) AwaitFree(ctx context.Context, name string) error {
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	free := make(chan struct{}, 1)
	watching.Go(func() { c.watchUntilFree(ctx, name, free) })
	var touched, since time.Time // the last touch of any holder, by the cluster's clock, and when it was seen first, by ours
	for {
		asked := time.Now()
		got, err := c.caller.Get(ctx, transport.GetRequest{Name: name, Holders: maxHolders})
		switch {
		case errors.Is(err, sema.ErrNotFound):
			return nil
		case err != nil:
			return err
		}
		last, timeout := time.Time{}, time.Duration(0)
		for _, h := range append(got.Holders, got.Info) {
			timeout = max(timeout, h.Timeout)
			if h.UpdatedAt.After(last) {
				last = h.UpdatedAt
			}
		}
		if !last.Equal(touched) {
			touched, since = last, time.Now()
		} else if asked.Sub(since) >= timeout && got.Info.Sharing().Holders <= maxHolders {
			return nil
		}
		select {
		case <-free:
		case <-time.After(min(max(timeout/4, minLook), maxLook)):
		case <-ctx.Done():
			return apierror.FromContext(ctx)
		}
	}
}

// watchUntilFree sends on free whenever some node says that nobody holds a semaphore. That need not be true: the node may
// not know the latest holder yet.
func (c *Client) watchUntilFree(ctx context.Context, name string, free chan<- struct{}) {
	for change := range c.Watch(ctx, name) { // without it, for whatever reason, there is still the timer
		isFree := change.Synced // then what was not told is free
		for _, s := range change.Semaphores {
			if s.Name == name {
				isFree = s.Holding == 0
			}
		}
		if isFree {
			select {
			case free <- struct{}{}:
			default:
			}
		}
	}
}
