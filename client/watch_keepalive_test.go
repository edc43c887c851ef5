package client_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// openWatchFunc opens a watch stream.
type openWatchFunc func(context.Context) (grpc.ClientStream, error)

// dialInterceptingWatches starts a node, and returns a client that opens its watch streams through intercept.
func dialInterceptingWatches(t *testing.T, intercept func(context.Context, openWatchFunc) (grpc.ClientStream, error)) *client.Client {
	option := grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn,
		method string, streamer grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		open := func(ctx context.Context) (grpc.ClientStream, error) {
			return streamer(ctx, desc, conn, method, opts...)
		}
		if method != semav1.Watcher_Watch_FullMethodName {
			return open(ctx)
		}
		return intercept(ctx, open)
	})
	return dialWith(t, client.Config{Endpoints: []string{serve(t, nil).addr}, DialOptions: []grpc.DialOption{option}})
}

// mutedWatchStream drops its messages while muted is set. Its connection still works, like one to a proxy.
type mutedWatchStream struct {
	grpc.ClientStream
	muted *atomic.Bool
}

func (s mutedWatchStream) RecvMsg(m any) error {
	for {
		if err := s.ClientStream.RecvMsg(m); err != nil || !s.muted.Load() {
			return err
		}
	}
}

func TestWatchReplacesSilentStream(t *testing.T) {
	for what, idle := range map[string]time.Duration{"before the first keepalive": 0, "after a keepalive": 16 * time.Second} {
		t.Run(what, virtual(func(t *testing.T) {
			var muted atomic.Bool
			c := dialInterceptingWatches(t, func(ctx context.Context, open openWatchFunc) (grpc.ClientStream, error) {
				muted.Store(false)
				stream, err := open(ctx)
				return mutedWatchStream{stream, &muted}, err
			})
			f := startWatch(withTimeout(t, 2*time.Minute), t, c, "")
			f.next()
			time.Sleep(idle)
			muted.Store(true)
			began := time.Now()
			mustAcquire(t, c, "a")
			f.until("a", 1, 0)
			if took := time.Since(began); f.restarts != 1 || took < 24*time.Second || took > 26*time.Second {
				t.Errorf("resumed after %v with %d restarts, want about 25s and 1", took, f.restarts)
			}
		}))
	}
}

func TestIdleWatchYieldsNothing(t *testing.T) {
	for what, connect := range map[string]func(*testing.T) *client.Client{
		"direct": func(t *testing.T) *client.Client { return dial(t, serve(t, nil).addr) },
		"proxy removes metadata": func(t *testing.T) *client.Client {
			return dialInterceptingWatches(t, func(ctx context.Context, open openWatchFunc) (grpc.ClientStream, error) {
				return open(metadata.NewOutgoingContext(ctx, nil)) // drops the request for keepalives
			})
		},
		"in-process node": func(t *testing.T) *client.Client {
			local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node)})
			t.Cleanup(local.Stop)
			c := client.NewLocal(local, nil)
			t.Cleanup(func() { _ = c.Close() })
			return c
		},
	} {
		t.Run(what, virtual(func(t *testing.T) {
			f := startWatch(withTimeout(t, time.Hour), t, connect(t), "")
			f.next()
			select {
			case s := <-f.steps:
				t.Errorf("got %+v, want nothing", s)
			case <-time.After(time.Minute):
			}
		}))
	}
}

func TestSlowConsumerDoesNotRestartWatch(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		c := dial(t, serve(t, nil).addr)
		f := startWatch(withTimeout(t, time.Hour), t, c, "")
		f.next()
		mustAcquire(t, c, "a")
		time.Sleep(time.Minute) // the loop body blocks until the test receives that change
		mustAcquire(t, c, "b")
		f.until("b", 1, 0)
		if f.restarts != 0 {
			t.Errorf("got %d restarts, want 0", f.restarts)
		}
	})
}
