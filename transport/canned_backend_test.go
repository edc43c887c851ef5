package transport_test

import (
	"context"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// cannedBackend records requests and returns fixed, fully populated responses, or a fixed error.
type cannedBackend struct {
	fakenode.Default
	mu       sync.Mutex
	err      error
	received []any
}

var (
	cannedTime = time.Date(2024, 2, 29, 23, 59, 59, 123456789, time.UTC)
	cannedInfo = sema.Info{Status: sema.Acquired, Name: "a", Owner: "me", Timeout: 30 * time.Second, Token: 1<<63 + 1,
		ExpiresAt: cannedTime, CreatedAt: cannedTime.Add(-time.Hour), UpdatedAt: cannedTime.Add(-time.Minute), Waiting: 3}
	cannedQueue = []sema.Ticket{{Position: 1, Owner: "first", Since: cannedTime}, {Position: 2, Owner: "second", Since: cannedTime.Add(time.Second)}}
	cannedPage  = sema.ListResult{Infos: []sema.Info{cannedInfo, {Name: "b", Token: 7}}, Next: "b",
		Lines: map[string][]sema.Ticket{"b": cannedQueue[:1], "a": cannedQueue}}
	cannedTouches = []wire.TouchOutcome{{ExpiresAt: cannedTime}, {Err: sema.ErrNotHeld}}
	cannedStatus  = sema.ClusterStatus{ClusterID: "c", Nodes: []sema.NodeStatus{{ID: "n1", State: "leader", Leader: true, Term: 3}}}
)

// record records a request and returns the configured error.
func (c *cannedBackend) record(req any) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received = append(c.received, req)
	return c.err
}

// fail makes all later requests return err.
func (c *cannedBackend) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
}

// requests returns the requests since the last call.
func (c *cannedBackend) requests() []any {
	c.mu.Lock()
	defer c.mu.Unlock()
	received := c.received
	c.received = nil
	return received
}

func (c *cannedBackend) Acquire(_ context.Context, req wire.AcquireRequest) (sema.Info, error) {
	return cannedInfo, c.record(req)
}

// Wait reports two queue positions and then grants the lock.
func (c *cannedBackend) Wait(_ context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	err := c.record(req)
	onPosition(sema.Place{Position: 2, Holder: cannedInfo})
	onPosition(sema.Place{Position: 1, Holder: cannedInfo})
	return cannedInfo, err
}

func (c *cannedBackend) Touch(_ context.Context, req wire.TouchRequest) (sema.Info, error) {
	return cannedInfo, c.record(req)
}

func (c *cannedBackend) TouchAll(_ context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	return cannedTouches, c.record(req)
}

func (c *cannedBackend) Release(_ context.Context, req wire.ReleaseRequest) (bool, error) {
	return true, c.record(req)
}

func (c *cannedBackend) ForceRelease(_ context.Context, req wire.ForceReleaseRequest) (sema.Info, error) {
	return cannedInfo, c.record(req)
}

func (c *cannedBackend) Get(_ context.Context, req sema.GetRequest) (sema.GetResult, error) {
	return sema.GetResult{Info: cannedInfo, Line: cannedQueue}, c.record(req)
}

func (c *cannedBackend) List(_ context.Context, req sema.ListRequest) (sema.ListResult, error) {
	return cannedPage, c.record(req)
}

func (c *cannedBackend) Status(_ context.Context, req wire.StatusRequest) (sema.ClusterStatus, error) {
	return cannedStatus, c.record(req)
}

func (c *cannedBackend) Join(_ context.Context, req wire.JoinRequest) (uint64, error) {
	return 17, c.record(req)
}

func (c *cannedBackend) Member(_ context.Context, id string) (string, error) {
	return id + "@1", c.record(id)
}

func (c *cannedBackend) Remove(_ context.Context, req wire.RemoveRequest) error {
	return c.record(req)
}

func (c *cannedBackend) TransferLeadership(_ context.Context, id string) (string, error) {
	return id, c.record(id)
}
