package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// openWithin calls open, and releases everything if that fails. A disk can hang forever, so openWithin
// gives up shortly after ctx is done or the disk is found to have stalled. If open succeeds later, the
// node is killed.
func (n *Node) openWithin(ctx context.Context) error {
	opened := make(chan error, 1)
	go func() {
		err := n.open(ctx)
		if err != nil {
			err = errors.Join(err, n.releaseAll())
		}
		opened <- err
	}()
	select {
	case err := <-opened:
		return err
	case <-ctx.Done():
	case <-n.stopNow:
	}
	late := time.NewTimer(abortTimeout)
	defer late.Stop()
	select {
	case err := <-opened:
		return err
	case <-late.C:
	}
	go func() {
		if <-opened == nil {
			n.Kill() // Open has already returned an error
		}
	}()
	cause := n.Err()
	if cause == nil {
		cause = context.Cause(ctx)
	}
	return fmt.Errorf("cannot open the node: its disk is not responding: %w", cause)
}
