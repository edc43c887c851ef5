package nodeconn

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestRedialerRestartsPendingDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		r := NewRedialer(func(ctx context.Context, _ string) (net.Conn, error) {
			dials.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		})
		r.Restart() // no dial is pending
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() {
			_, err := r.Dial(ctx, "node:1")
			result <- err
		}()
		synctest.Wait()
		r.Restart()
		synctest.Wait()
		cancel()
		if err := <-result; !errors.Is(err, context.Canceled) || dials.Load() != 2 {
			t.Errorf("got %v after %d dials, want context.Canceled after 2", err, dials.Load())
		}
	})
}
