package rpcclient

import (
	"context"
	"net"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// fakeNode responds to a limited number of Exchange messages, and then stops reading the stream.
type fakeNode struct {
	semav1.UnimplementedSemaServer
	messages int
	delay    time.Duration // before each response
}

func (n fakeNode) Exchange(stream grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error {
	for range n.messages {
		req, err := stream.Recv()
		if err != nil {
			return err
		}
		time.Sleep(n.delay)
		resp := new(semav1.ExchangeResponse)
		for _, call := range req.GetCalls() {
			resp.Answers = append(resp.Answers, &semav1.Answer{Id: call.GetId(), Response: &semav1.Answer_Acquire{}})
		}
		if err := stream.Send(resp); err != nil {
			return err
		}
	}
	<-stream.Context().Done()
	return nil
}

// directCounter counts the messages that callers send on their own goroutines.
type directCounter struct {
	grpc.ClientStream
	count *atomic.Int64
}

func (s directCounter) SendMsg(m any) error {
	if strings.Contains(string(debug.Stack()), "DoUntil") {
		s.count.Add(1)
	}
	return s.ClientStream.SendMsg(m)
}

// connect returns a Stream to node over an in-memory connection, and the number of direct sends.
func connect(t *testing.T, node fakeNode) (*Stream, *atomic.Int64) {
	t.Helper()
	lis := bufconn.Listen(4096)
	server := grpc.NewServer(grpc.StaticStreamWindowSize(64 << 10))
	semav1.RegisterSemaServer(server, node)
	go func() { _ = server.Serve(lis) }()
	t.Cleanup(server.Stop)

	direct := new(atomic.Int64)
	conn, err := NewConn("passthrough:///node", insecure.NewCredentials(),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }),
		grpc.WithStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
			open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			return directCounter{stream, direct}, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	s := NewStream(conn)
	t.Cleanup(func() {
		_ = conn.Close()
		s.Close()
	})
	return s, direct
}

// acquire makes the largest possible call, and returns its error.
func acquire(ctx context.Context, s *Stream) error {
	call := &wire.Call{Method: wire.MethodAcquire, Name: strings.Repeat("n", sema.MaxNameBytes),
		Owner: strings.Repeat("o", sema.MaxOwnerBytes), Timeout: time.Minute}
	s.Do(ctx, call, 0, nil)
	return call.Err
}

func TestSequentialCallsAreSentDirectly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 10
		s, direct := connect(t, fakeNode{messages: calls, delay: time.Millisecond})
		for range calls {
			if err := acquire(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		if got := direct.Load(); got != calls-1 {
			t.Errorf("%d of %d calls were sent directly, want all but the first", got, calls)
		}
	})
}

// Under the race detector, this checks that direct sends and the sending goroutine exclude each
// other.
func TestDirectAndBatchedSendsInterleave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := connect(t, fakeNode{messages: 1000})
		for round := range 60 {
			var wg sync.WaitGroup
			for range 1 + round%3 {
				wg.Go(func() {
					for range 2 {
						if err := acquire(t.Context(), s); err != nil {
							t.Error(err)
						}
					}
				})
			}
			wg.Wait()
		}
	})
}

func TestCallsEndOnTimeWhileNodeDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, direct := connect(t, fakeNode{messages: 1})
		if err := acquire(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // for the sending goroutine to become idle
		// Together, these calls exceed the flow control window and gRPC's send buffer.
		for i := range 256 << 10 / sema.MaxNameBytes {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			result := make(chan error, 1)
			go func() { result <- acquire(ctx, s) }()
			<-ctx.Done()
			cancel()
			synctest.Wait()
			select {
			case err := <-result:
				if status.Code(err) != codes.DeadlineExceeded {
					t.Fatalf("call %d: got %v, want DeadlineExceeded", i, err)
				}
			default:
				t.Fatalf("call %d is blocked after its deadline", i)
			}
		}
		// Whether a later direct send blocks depends on which message fills the buffer.
		if got := direct.Load(); got != 1 {
			t.Errorf("%d calls were sent directly, want only the one that followed a response", got)
		}
	})
}
