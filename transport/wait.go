package transport

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// Wait implements semav1.SemaServer.
func (h *handler) Wait(m *semav1.WaitRequest, stream grpc.ServerStreamingServer[semav1.WaitResponse]) error {
	c := callerOf(stream.Context())
	return h.wait(stream.Context(), m, func(resp *semav1.WaitResponse) error {
		c.redactMessage(m, resp)
		return stream.Send(resp)
	})
}

// wait carries out a Wait. It sends the place in line whenever that is told, and then the answer.
// It ends when the server stops, so that the client takes its place in line to another node.
func (h *handler) wait(ctx context.Context, m *semav1.WaitRequest, send func(*semav1.WaitResponse) error) error {
	if n := proto.Size(m); n > smallRequest { // the request stays in memory for as long as the call waits
		return ErrorToStatus(&sema.InvalidError{Field: "request", Value: fmt.Sprint(n, " bytes"), Limit: "at most 4096 bytes"})
	}
	takes := uint64(waitBytes)
	if isOverHTTP(ctx) {
		takes = httpWaitBytes
	}
	if err := h.waits.reserve(takes, m.GetAttempt().GetRetry()); err != nil {
		return ErrorToStatus(err)
	}
	defer h.waits.release(takes)
	ctx, cancel := untilDeadline(ctx)
	defer cancel()
	defer context.AfterFunc(h.stopping, cancel)()
	defer whileAllowed(ctx, m.GetName(), cancel)()
	resp, err := serve(ctx, h, m, h.waitAtLeader(send), func() (*semav1.WaitResponse, error) {
		req, err := wire.WaitFromWire(m, h.account(ctx))
		if err != nil {
			return nil, err
		}
		if err := req.ValidateWait(); err != nil {
			return nil, err
		}
		req.Forwarder = h.forwarder(ctx)
		info, err := h.backend.Wait(ctx, req, func(p sema.Place) {
			if send(&semav1.WaitResponse{Position: uint32(p.Position), Holder: InfoToWire(p.Holder)}) != nil {
				cancel() // the client has gone
			}
		})
		return &semav1.WaitResponse{Info: InfoToWire(info)}, err
	})
	if err != nil {
		return err
	}
	return send(resp)
}

// sameMoment is how long before its deadline a caller may hang up and still count as one whose time
// has run out.
const sameMoment = 100 * time.Millisecond

// untilDeadline returns a context that ends with ctx, but with the right reason. When its time runs
// out, a caller also hangs up, and it is chance which of the two the node notices first. In both
// cases this context ends with DeadlineExceeded, which means that the caller will not return to its
// place in line.
func untilDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	call, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	stop := context.AfterFunc(ctx, func() {
		if time.Until(deadline) > sameMoment {
			cancel()
		}
	})
	return call, func() { stop(); cancel() }
}

// waitAtLeader returns a method that waits at the leader, and sends the place in line on to the
// client. It ends when another node leads: see [leaderWatches].
func (h *handler) waitAtLeader(send func(*semav1.WaitResponse) error) remoteMethod[semav1.WaitRequest, semav1.WaitResponse] {
	return func(peer semav1.SemaClient, ctx context.Context, m *semav1.WaitRequest, opts ...grpc.CallOption) (*semav1.WaitResponse, error) {
		leader, ok := rpcclient.ForwardedTo(ctx)
		together := ok && h.account(ctx) == nil && !trace.SpanContextFromContext(ctx).IsSampled()
		takes := uint64(forwardedStreamBytes)
		if together {
			takes = forwardedBytes
		}
		if err := h.waits.reserveForwarded(takes, m.GetAttempt().GetRetry()); err != nil {
			return nil, ErrorToStatus(err)
		}
		defer h.waits.releaseForwarded(takes)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if ok && h.leaders != nil {
			defer h.leaderWatches.watch(h.leaders, leader, cancel)()
		}
		if together {
			return h.waitInExchange(ctx, cancel, leader, m, send)
		}
		return ReceiveWait(peer, ctx, m, send, opts...)
	}
}

// waitInExchange passes a wait on in the exchange that all waits at that leader share. Waits that
// are traced, or that have an account, cannot share it, as they have metadata of their own.
func (h *handler) waitInExchange(ctx context.Context, cancel func(), leader sema.Leader, m *semav1.WaitRequest, send func(*semav1.WaitResponse) error) (*semav1.WaitResponse, error) {
	req, err := wire.WaitFromWire(m, nil)
	if err != nil {
		return nil, ErrorToStatus(err)
	}
	stream, err := rpcclient.Exchange(h.peers, leader.RaftAddr, h.nodeID)
	if err != nil {
		return nil, ErrorToStatus(err)
	}
	c := req.Call(MethodWait)
	sent := stream.Do(ctx, &c, 0, func(p sema.Place) {
		if send(&semav1.WaitResponse{Position: uint32(p.Position), Holder: InfoToWire(p.Holder)}) != nil {
			cancel() // the client has gone
		}
	})
	if sent {
		rpcclient.MarkSent(ctx)
	}
	if c.Err != nil {
		return nil, c.Err
	}
	return &semav1.WaitResponse{Info: InfoToWire(c.Info)}, nil
}
