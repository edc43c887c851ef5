package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// errTryLeftOpen is the result of a try that has timed out but may still succeed.
var errTryLeftOpen = status.Error(codes.DeadlineExceeded, "timed out waiting for a response")

// renewHedged sends a renewal with retries, but leaves each try open when it moves on to the next node. The first
// response wins. A busy node responds to the oldest try first, and starting over at the end of its queue could cost
// the locks. Repeating a renewal is harmless, and the caller counts the leases from before the first try.
func (c *caller) renewHedged(ctx context.Context, m *semav1.TouchAllRequest) (resp *semav1.TouchAllResponse, err error) {
	ctx, span := c.startSpan(ctx, wire.MethodOf(m))
	if span != nil {
		defer func() { wire.EndCall(span, err) }()
	}
	var tries sync.WaitGroup
	defer tries.Wait()
	ctx, finish := context.WithCancel(ctx)
	defer finish()
	var first atomic.Pointer[semav1.TouchAllResponse]
	rpc := func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) error {
		resp, err := sc.TouchAll(ctx, m, opts...)
		if err == nil {
			first.CompareAndSwap(nil, resp)
		}
		return err
	}
	_, err = c.invoke(ctx, renewCall, func(ctx context.Context, n *node, _ bool) (leader string, sent bool, err error) {
		type result struct {
			leader string
			sent   bool
			err    error
		}
		done, movedOn := make(chan result), make(chan struct{})
		defer close(movedOn)
		limit := c.timeLimit(ctx, n, time.Now())
		patient, silent := nodeconn.Patient(ctx, n.conn.Conn)
		tries.Go(func() {
			patient, cancel := context.WithTimeout(patient, limit+maxHeartbeat) // bounds the number of open tries
			defer cancel()
			var r result
			r.leader, r.sent, r.err = c.callUnlimited(patient, n, renewCall, rpc)
			select {
			case done <- r:
			case <-movedOn:
				if r.err == nil || errors.Is(r.err, sema.ErrNotLeader) { // the node does not hang
					c.nodes.markHealthy(n)
				}
				if r.err == nil {
					finish()
				}
			}
		})
		select {
		case r := <-done:
			return r.leader, r.sent, r.err
		case <-silent:
			return "", true, nodeconn.ErrSilent
		case <-time.After(limit):
			return "", true, errTryLeftOpen
		}
	})
	if resp = first.Load(); resp != nil {
		return resp, nil
	}
	return nil, err
}
