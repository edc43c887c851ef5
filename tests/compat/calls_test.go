package compat_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema/internal/wire/semav1"
)

// week is the maximum TTL. Recorded locks use it so that they do not expire during a test. They do not
// expire before the test either, because cluster time stops while no node runs.
const week = 7 * 24 * time.Hour

// caller makes calls with a fixed client ID, so that another process can repeat them years later.
type caller struct {
	t     *testing.T
	conn  *grpc.ClientConn
	sema  semav1.SemaClient
	name  string // 16 bytes or fewer
	token string // an access token from the access file

	options *semav1.Terms // nil for an exclusive lock
}

// dial connects to the client port of a node.
func dial(t *testing.T, addr string, opts ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	opts = append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	conn, err := grpc.NewClient("passthrough:///"+addr, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func (c caller) context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	c.t.Cleanup(cancel)
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+c.token)
}

func (c caller) attempt(seq uint64, retry bool) *semav1.Attempt {
	id := make([]byte, 16)
	copy(id, c.name)
	return &semav1.Attempt{Client: id, Seq: seq, LowestOpen: 1, Retry: retry}
}

// timeout returns the TTL field of a request. A request with options carries its TTL in them instead.
func (c caller) timeout() *durationpb.Duration {
	if c.options != nil {
		return nil
	}
	return durationpb.New(week)
}

// acquire sends the client's acquire with sequence number seq. With retry, it repeats an earlier one.
func (c caller) acquire(name string, seq uint64, retry bool) (*semav1.Info, error) {
	r, err := c.sema.Acquire(c.context(), &semav1.AcquireRequest{Name: name, Owner: c.name, Timeout: c.timeout(),
		Terms: c.options, Attempt: c.attempt(seq, retry)})
	return r.GetInfo(), err
}

// mustAcquire acquires a lock and returns its token.
func (c caller) mustAcquire(name string, seq uint64, retry bool) uint64 {
	c.t.Helper()
	info, err := c.acquire(name, seq, retry)
	if err != nil || info.GetStatus() != semav1.Status_ACQUIRED {
		c.t.Fatalf("%s acquires %s: %v, %v", c.name, name, info, err)
	}
	return info.GetToken()
}

func (c caller) release(name string, token uint64) {
	c.t.Helper()
	r, err := c.sema.Release(c.context(), &semav1.ReleaseRequest{Name: name, Token: token, Attempt: c.attempt(0, false)})
	if err != nil || !r.GetReleased() {
		c.t.Fatalf("%s releases %s: %v, %v", c.name, name, r, err)
	}
}

// enqueue sends a blocking acquire with sequence number 1, which must be queued, and returns its
// initial queue position. The channel receives the token when the lock is granted.
func (c caller) enqueue(name string, retry bool) (position uint32, granted <-chan uint64) {
	c.t.Helper()
	stream, err := c.sema.Wait(c.context(), &semav1.WaitRequest{Name: name, Owner: c.name, Timeout: c.timeout(),
		Terms: c.options, Attempt: c.attempt(1, retry), Positions: true})
	if err != nil {
		c.t.Fatal(err)
	}
	first, err := stream.Recv()
	if err != nil || first.GetInfo() != nil {
		c.t.Fatalf("%s waits for %s: %v, %v", c.name, name, first, err)
	}
	tokens := make(chan uint64, 1)
	go func() {
		defer close(tokens)
		for {
			r, err := stream.Recv()
			if err != nil {
				return
			}
			if r.GetInfo().GetStatus() == semav1.Status_ACQUIRED {
				tokens <- r.GetInfo().GetToken()
			}
		}
	}()
	return first.GetPosition(), tokens
}

// code returns the error code of a rejected call.
func code(t *testing.T, err error) semav1.ErrorCode {
	t.Helper()
	for _, d := range status.Convert(err).Details() {
		if d, ok := d.(*semav1.ErrorDetail); ok {
			return d.GetCode()
		}
	}
	t.Fatalf("got %v, want an error with a code", err)
	return 0
}
