package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// openWithin calls open, and releases everything if that fails. A disk may never answer. So if open still hangs,
// openWithin returns an error soon after ctx has ended, or after the disk was found to have stalled. If open succeeds
// after that, the node is ended.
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
			n.Kill() // nobody wants it any more
		}
	}()
	cause := n.Err()
	if cause == nil {
		cause = context.Cause(ctx)
	}
	return fmt.Errorf("cannot open the node: its disk is not responding: %w", cause)
}
