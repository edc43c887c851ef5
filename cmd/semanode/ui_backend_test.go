package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/transport"
)

func TestUIBackendDoesNotGuessTheOutcomeOfARelease(t *testing.T) {
	t.Parallel()
	node := new(fakenode.Node)
	local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: node})
	defer local.Stop()
	c := client.NewLocal(local, nil)
	defer c.Close()
	backend := newUIBackend(c)
	for name, release := range map[string]func(token uint64) error{
		"release": func(token uint64) error {
			_, err := backend.Release(t.Context(), transport.ReleaseRequest{Name: "a", Token: token})
			return err
		},
		"force-release": func(token uint64) error {
			_, err := backend.ForceRelease(t.Context(), transport.ForceReleaseRequest{Name: "a", Token: token})
			return err
		},
	} {
		held, err := c.Acquire(t.Context(), "a", "owner", time.Hour)
		must(t, err)
		for _, want := range []error{nil, sema.ErrOutcomeUnknown} { // the second time, the lock is already gone
			node.Intercept(func(context.Context, any, func() error) error {
				node.Intercept(nil)
				return fakenode.ErrLost
			})
			if err := release(held.Token); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}
	}
}
