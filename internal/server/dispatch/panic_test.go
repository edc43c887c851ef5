package dispatch

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// buggyBackend panics in one method for each path through the dispatcher.
type buggyBackend struct{ fakenode.Default }

const bug = "bug"

func (buggyBackend) Get(context.Context, sema.GetRequest) (sema.GetResult, error)    { panic(bug) }
func (buggyBackend) List(context.Context, sema.ListRequest) (sema.ListResult, error) { panic(bug) }
func (buggyBackend) Acquire(context.Context, wire.AcquireRequest) (sema.Info, error) { panic(bug) }

func (buggyBackend) CountHolds(context.Context, wire.HoldsRequest) (wire.HoldsPage, error) {
	panic(bug)
}

func (buggyBackend) Watch(context.Context, wire.WatchRequest, func(wire.EncodedChange) error) error {
	panic(bug)
}

type completion chan struct{}

func (completion) Queued(sema.Place) {}
func (c completion) Completed()      { close(c) }

func TestPanicOfReadFailsOnlyThatRead(t *testing.T) {
	ctx := t.Context()
	for name, read := range map[string]func(*Caller) error{
		"Get": func(c *Caller) error {
			call := wire.Call{Method: wire.MethodGet, Name: "a"}
			c.Do(ctx, &call, nil)
			return call.Err
		},
		"Get, asynchronous": func(c *Caller) error {
			async := c.Async(ctx)
			defer async.Close()
			call, done := new(Call), make(completion)
			call.Started.Call = wire.Call{Method: wire.MethodGet, Name: "a"}
			async.Start(call, time.Now(), done)
			<-done
			return call.Err
		},
		"List": func(c *Caller) error {
			_, err := c.List(ctx, sema.ListRequest{})
			return err
		},
		"CountHolds": func(c *Caller) error {
			_, err := c.CountHolds(ctx, wire.HoldsRequest{})
			return err
		},
		"Watch": func(c *Caller) error { return c.Watch(ctx, wire.WatchRequest{}, nil) },
	} {
		var reported []any
		calls := NewCalls()
		d := New(Config{NodeID: "n1", Backend: buggyBackend{}, Calls: calls,
			OnReadPanic: func(_ string, value any) { reported = append(reported, value) }})
		if err := read(d.Caller(Origin{})); err == nil || !strings.Contains(err.Error(), "log of node n1") {
			t.Errorf("%s: got %v, want an error that names the node", name, err)
		}
		if open, _ := calls.Open(); open != 0 || !slices.Equal(reported, []any{bug}) {
			t.Errorf("%s: got %d open calls and the reports %v, want none and one", name, open, reported)
		}
	}
}

func TestPanicOfWriteIsNotRecovered(t *testing.T) {
	d := New(Config{Backend: buggyBackend{}, OnReadPanic: func(string, any) {}})
	defer func() {
		if value := recover(); value != bug {
			t.Errorf("got the panic %v, want that of the backend", value)
		}
	}()
	_, _ = d.Caller(Origin{}).Acquire(t.Context(), wire.AcquireRequest{Name: "a", Owner: "alice", Timeout: time.Minute})
}
