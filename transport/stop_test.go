package transport_test

import (
	"context"
	"testing"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// Health watches and calls that wait for a leader do not delay Stop. Otherwise every shutdown would
// take its whole grace period.
func TestStopDoesNotWaitForIdleCalls(t *testing.T) {
	virtual(t, func(t *testing.T) {
		e := newFakeLeaders()
		m := serveAwaiting(t, "n1", newPeers(t), e)
		m.loseLeader()
		watch, err := healthv1.NewHealthClient(m.conn).Watch(testContext(t), &healthv1.HealthCheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := watch.Recv(); err != nil {
			t.Fatal(err)
		}
		call := make(chan error, 1)
		go func() {
			_, err := m.client.Acquire(testContext(t), acquireA())
			call <- err
		}()
		<-e.awaiting

		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		m.server.Stop(ctx)
		if ctx.Err() != nil {
			t.Error("Stop took its whole grace period")
		}
		if err := wire.ErrorFromStatus(<-call); err == nil {
			t.Error("a call without a leader succeeded")
		}
	})
}
