package transport_test

import (
	"bytes"
	"context"
	"errors"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

func withKeepalives(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "sema-keepalive", "1")
}

// openSyncedWatch starts a watch with a generated client, and receives the initial state.
func openSyncedWatch(ctx context.Context, t *testing.T, conn *grpc.ClientConn) semav1.Watcher_WatchClient {
	t.Helper()
	stream, err := semav1.NewWatcherClient(conn).Watch(ctx, &semav1.WatchRequest{Prefix: "shipping/"})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := stream.Recv(); !m.GetSynced() {
		t.Fatalf("first message = %v, %v; want the full state", m, err)
	}
	return stream
}

func TestWatchSendsKeepalivesOnRequest(t *testing.T) {
	virtual(t, func(t *testing.T) {
		stream := openSyncedWatch(withKeepalives(withTimeout(t, time.Minute)), t, serve(t, "n1", nil).conn)
		if header, err := stream.Header(); len(header.Get(wire.KeepaliveKey)) == 0 {
			t.Errorf("header = %v, %v; want it to announce keepalives", header, err)
		}
		for range 3 {
			began := time.Now()
			m, err := stream.Recv()
			if took := time.Since(began); err != nil || proto.Size(m) > 0 || took != 15*time.Second {
				t.Fatalf("got %v, %v after %v; want an empty message after 15s", m, err, took)
			}
		}
	})
}

// Older and generated clients do not request keepalives.
func TestWatchSendsNoKeepalivesByDefault(t *testing.T) {
	virtual(t, func(t *testing.T) {
		stream := openSyncedWatch(withTimeout(t, time.Minute), t, serve(t, "n1", nil).conn)
		began := time.Now()
		if m, err := stream.Recv(); err == nil || time.Since(began) < 3*wire.KeepaliveInterval {
			t.Errorf("got %v, %v after %v; want nothing until the deadline", m, err, time.Since(began))
		}
	})
}

// largeChangeBackend sends one change that exceeds the flow control window, so that the next send blocks until the
// client reads.
type largeChangeBackend struct{ fakenode.Node }

func (*largeChangeBackend) Watch(ctx context.Context, _ wire.WatchRequest, send func(wire.EncodedChange) error) error {
	large := sema.Change{Semaphores: []sema.Semaphore{{Name: strings.Repeat("x", 256<<10)}}}
	for _, change := range []sema.Change{{Synced: true}, large} {
		if err := send(wire.AppendChange(nil, change)); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

// blockedKeepalives returns the number of goroutines that are blocked in sending a keepalive.
func blockedKeepalives(t *testing.T) int {
	t.Helper()
	synctest.Wait()
	var stacks bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&stacks, 2); err != nil {
		t.Fatal(err)
	}
	return strings.Count(stacks.String(), ".sendKeepalive(")
}

// blockKeepalive starts a watch whose client stops reading, and returns once a keepalive is blocked.
func blockKeepalive(t *testing.T) (*securedNode, semav1.Watcher_WatchClient) {
	t.Helper()
	node := serveSecured(t, false, func(cfg *transport.ServerConfig) { cfg.Backend = new(largeChangeBackend) })
	conn := dialGRPC(t, node.addr, grpc.WithPerRPCCredentials(bearer(shipping)), grpc.WithStaticStreamWindowSize(64<<10))
	stream := openSyncedWatch(withKeepalives(withTimeout(t, 5*time.Minute)), t, conn)
	time.Sleep(3 * wire.KeepaliveInterval)
	if n := blockedKeepalives(t); n != 1 {
		t.Fatalf("%d keepalives are blocked, want 1", n)
	}
	return node, stream
}

func TestBlockedKeepaliveDoesNotHangStop(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node, _ := blockKeepalive(t)
		began := time.Now()
		node.server.Stop(withTimeout(t, time.Second))
		if took := time.Since(began); took > time.Second {
			t.Errorf("Stop took %v, want at most its grace period", took)
		}
		if blockedKeepalives(t) > 0 {
			t.Error("the keepalive has outlived the server")
		}
	})
}

func TestBlockedKeepaliveDoesNotHangRevocation(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node, stream := blockKeepalive(t)
		node.reload(strings.Replace(rules, `"shipping/", `, "", 1))
		time.Sleep(time.Second)
		if blockedKeepalives(t) > 0 {
			t.Error("the stream has outlived its permission")
		}
		if _, err := stream.Recv(); err != nil { // the large change
			t.Fatal(err)
		}
		if _, err := stream.Recv(); !errors.Is(wire.ErrorFromStatus(err), sema.ErrDenied) {
			t.Errorf("got %v, want %v", err, sema.ErrDenied)
		}
	})
}
