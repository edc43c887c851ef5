package transport_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

func TestRevokeAtOlderLeaderReturnsUpgrading(t *testing.T) {
	virtual(t, func(t *testing.T) {
		follower := serveBackend(t, "n2", revokeFollower{new(cannedBackend), runGRPC(t, grpc.NewServer())}, newPeers(t), nil)
		_, err := semav1.NewRevokerClient(follower.conn).Revoke(testContext(t), &semav1.RevokeRequest{Name: "a", Token: 1})
		if err = wire.ErrorFromStatus(err); !errors.Is(err, sema.ErrUpgrading) || !strings.Contains(err.Error(), "n1") {
			t.Errorf("got %v, want ErrUpgrading with the leader's ID", err)
		}
	})
}

// revokeFollower is a follower of the node at the given address.
type revokeFollower struct {
	*cannedBackend
	leader string
}

func (f revokeFollower) Revoke(context.Context, wire.RevokeRequest) (sema.Info, error) {
	return sema.Info{}, &sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: f.leader}}
}

// The memory that is enough for a plain wait is not enough for a multi-lock.
func TestWaitMemoryIncludesNames(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", Waits: dispatch.NewWaits("n1", dispatch.WaitBytes)})
		holdA(t, node.client)
		multi := waitForA(1, false)
		multi.Timeout = nil
		multi.Terms = &semav1.Terms{Extra: &semav1.ExtraTerms{Timeout: durationpb.New(time.Minute),
			Also: []*semav1.Part{{Name: "b"}}}}
		expectEnd(t, startWait(t, testContext(t), node.client, multi), sema.ErrFull)
		expectPosition(t, startWait(t, testContext(t), node.client, waitForA(2, false)), 1, "me")
	})
}
