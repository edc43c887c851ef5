package client_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire/semav1"
)

// balancingProxy emulates an HTTP/2 proxy with health checks. One node serves all requests.
type balancingProxy struct {
	withoutDate bool

	node   *testNode
	conn   *grpc.ClientConn
	client *client.Client

	delay           atomic.Int64 // of each response, a time.Duration
	frozenUpTo      atomic.Int64 // the number of the last multiplexed stream whose node is frozen
	streams, probes atomic.Int64
}

func (p *balancingProxy) start(t *testing.T) {
	p.node = serve(t, nil)
	p.conn = startProxy(t, p.node.addr).node
	server := grpc.NewServer(grpc.ForceServerCodecV2(rawBytes{}), grpc.UnknownServiceHandler(p.forward),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}))
	p.client = dialWith(t, client.Config{Endpoints: []string{serveGRPC(t, server)}})
}

// freeze makes the open streams silent. New requests go to a healthy node.
func (p *balancingProxy) freeze() { p.frozenUpTo.Store(p.streams.Load()) }

func (p *balancingProxy) forward(_ any, from grpc.ServerStream) error {
	ctx := from.Context()
	method, _ := grpc.MethodFromServerStream(from)
	multiplexed := strings.HasSuffix(method, "/Exchange")
	var number int64
	if multiplexed {
		number = p.streams.Add(1)
	}
	to, err := p.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	go p.forwardRequests(from, to, multiplexed)

	type response struct {
		data []byte
		err  error
		due  time.Time
	}
	responses := make(chan response, 1000)
	go func() {
		for r := (response{}); r.err == nil; responses <- r {
			r.data = nil
			r.err = to.RecvMsg(&r.data)
			r.due = time.Now().Add(time.Duration(p.delay.Load()))
		}
	}()
	for {
		r := <-responses
		if wait := time.Until(r.due); wait > 0 {
			wakeup.Sleep(ctx, wait)
		}
		if multiplexed && number <= p.frozenUpTo.Load() {
			<-ctx.Done()
		}
		if errors.Is(r.err, io.EOF) {
			return nil
		} else if r.err != nil {
			return r.err
		}
		_ = from.SetHeader(p.header(to)) // fails after the first response
		if err := from.SendMsg(&r.data); err != nil {
			return err
		}
	}
}

func (p *balancingProxy) header(to grpc.ClientStream) metadata.MD {
	header, _ := to.Header()
	header = header.Copy()
	if !p.withoutDate {
		header.Set("date", time.Now().Format(time.RFC1123))
	}
	return header
}

func (p *balancingProxy) forwardRequests(from grpc.ServerStream, to grpc.ClientStream, multiplexed bool) {
	defer func() { _ = to.CloseSend() }()
	for {
		var data []byte
		if from.RecvMsg(&data) != nil {
			return
		}
		var m semav1.ExchangeRequest
		if multiplexed && proto.Unmarshal(data, &m) == nil && m.GetCalls()[0].GetRequest() == nil {
			p.probes.Add(1)
		}
		if to.SendMsg(&data) != nil {
			return
		}
	}
}

// startWaiter starts a call that waits behind another holder. finish ends that holder's lock, and expects the grant.
func (p *balancingProxy) startWaiter(t *testing.T) (finish func()) {
	p.node.grant(t, "job", 1)
	result := make(chan error, 1)
	ctx := withTimeout(t, 5*time.Minute)
	go func() {
		_, err := p.client.AcquireWait(ctx, "job", "me", time.Hour, nil)
		result <- err
	}()
	return func() {
		t.Helper()
		p.node.End("job")
		if err := <-result; err != nil {
			t.Errorf("the waiter failed: %v", err)
		}
	}
}

func (p *balancingProxy) expectStreams(t *testing.T, want int64) {
	t.Helper()
	if got := p.streams.Load(); got != want {
		t.Errorf("the client has opened %d streams, want %d", got, want)
	}
}

func TestWaiterLeavesFrozenNodeBehindProxy(t *testing.T) {
	for offset := time.Duration(0); offset < 2*retry.ProbeInterval; offset += 130 * time.Millisecond {
		t.Run(offset.String(), virtual(func(t *testing.T) {
			var p balancingProxy
			p.start(t)
			finish := p.startWaiter(t)
			time.Sleep(5*time.Second + offset) // virtual
			p.expectStreams(t, 1)
			p.freeze()
			time.Sleep(retry.WaiterSwitchTime) // virtual
			p.expectStreams(t, 2)
			finish()
		}))
	}
}

func TestFirstStreamLeavesFrozenNodeBehindProxy(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		var p balancingProxy
		p.start(t)
		p.frozenUpTo.Store(1)
		p.startWaiter(t)()
	})
}

func TestShortCallsLeaveFrozenNodeBehindProxy(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		var p balancingProxy
		p.start(t)
		mustAcquire(t, p.client, "job")
		time.Sleep(time.Minute) // virtual
		if probes := p.probes.Load(); probes > 0 {
			t.Errorf("an idle stream sent %d probes", probes)
		}
		p.freeze()
		_, _ = p.client.Get(withTimeout(t, 50*time.Millisecond), "job")
		time.Sleep(retry.WaiterSwitchTime) // virtual
		if _, err := p.client.Acquire(withTimeout(t, 50*time.Millisecond), "next", "me", timeout); err != nil {
			t.Error(err)
		}
	})
}

func TestStreamProbesNeedProxy(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		p := &balancingProxy{withoutDate: true}
		p.start(t)
		finish := p.startWaiter(t)
		time.Sleep(time.Minute) // virtual
		finish()
		p.expectStreams(t, 1)
		if probes := p.probes.Load(); probes > 0 {
			t.Errorf("got %d probes, want none", probes)
		}
	})
}

// keepWatchBusy keeps the connection from ever being silent.
func (p *balancingProxy) keepWatchBusy(ctx context.Context) {
	go func() {
		for range p.client.Watch(ctx, "") {
		}
	}()
	go func() {
		for wakeup.Sleep(ctx, 200*time.Millisecond) {
			p.node.RestartWatches()
		}
	}()
	time.Sleep(time.Second) // virtual
}

func TestSlowNodesBehindProxyCauseNoRetryStorm(t *testing.T) {
	for _, traffic := range []string{"quiet", "watching"} {
		for _, delay := range []time.Duration{time.Second, 1500 * time.Millisecond, 1800 * time.Millisecond, 2500 * time.Millisecond, 5 * time.Second} {
			t.Run(traffic+","+delay.String(), virtual(func(t *testing.T) {
				var p balancingProxy
				p.start(t)
				if traffic == "watching" {
					p.keepWatchBusy(t.Context())
					for d := time.Duration(0); d < delay; d += 20 * time.Millisecond {
						p.delay.Store(int64(d))
						time.Sleep(200 * time.Millisecond) // virtual
					}
				}
				p.delay.Store(int64(delay))
				finish := p.startWaiter(t)
				time.Sleep(time.Minute) // virtual
				finish()
				if streams := p.streams.Load(); streams > 5 {
					t.Errorf("the client has opened %d streams, want at most 5", streams)
				}
			}))
		}
	}
}
