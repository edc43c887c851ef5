package client_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// unboundedNode does not limit its responses in bytes.
type unboundedNode struct {
	semav1.UnimplementedSemaServer
	semav1.UnimplementedWatcherServer
}

func heavyInfos(n uint32) (infos []*semav1.Info) {
	slots := strings.Repeat("9999,", sema.MaxPermits)
	for range n {
		infos = append(infos, &semav1.Info{Name: "a", Token: 1, Sharing: &semav1.Sharing{Slots: slots}})
	}
	return infos
}

// Get fails as it does on a follower whose leader's response is too large.
func (unboundedNode) Get(context.Context, *semav1.GetRequest) (*semav1.GetResponse, error) {
	cause := status.Error(codes.ResourceExhausted, "grpc: received message larger than max (5000000 vs. 4194304)")
	return nil, wire.ErrorToStatus(&sema.OutcomeUnknownError{Cause: cause})
}

func (unboundedNode) Watch(_ *semav1.WatchRequest, stream grpc.ServerStreamingServer[semav1.WatchResponse]) error {
	return stream.Send(&semav1.WatchResponse{Semaphores: []*semav1.Semaphore{{Name: "a", Holders: heavyInfos(30)}}})
}

func TestOversizedResponsesAreNotBlamedOnProxy(t *testing.T) {
	testutil.Slow(t)
	runVirtual(t, func(t *testing.T) {
		server := grpc.NewServer()
		semav1.RegisterSemaServer(server, unboundedNode{})
		semav1.RegisterWatcherServer(server, unboundedNode{})
		c := dial(t, serveGRPC(t, server))
		ctx := withTimeout(t, testutil.Timeout)

		check := func(method string, err error) {
			if err == nil || !strings.HasPrefix(err.Error(), "message too large") || strings.Contains(err.Error(), "proxy") {
				t.Errorf("%s: got %v, want an error about the message size", method, err)
			}
		}
		_, err := c.Line(ctx, sema.GetRequest{Name: "a", Holders: sema.MaxPageSize})
		check("Line", err)
		for _, err = range c.Watch(ctx, "") {
		}
		check("Watch", err)
	})
}
