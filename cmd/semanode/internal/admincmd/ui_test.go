package admincmd

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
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
			_, err := backend.Release(t.Context(), wire.ReleaseRequest{Name: "a", Token: token})
			return err
		},
		"force-release": func(token uint64) error {
			_, err := backend.ForceRelease(t.Context(), wire.ForceReleaseRequest{Name: "a", Token: token})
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

func TestUIBackendRevokes(t *testing.T) {
	t.Parallel()
	node := new(fakenode.Node)
	local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: node})
	defer local.Stop()
	c := client.NewLocal(local, nil)
	defer c.Close()
	held, err := c.Acquire(t.Context(), "a", "owner", time.Hour)
	must(t, err)
	req := wire.RevokeRequest{Name: "a", Token: held.Token}
	if info, err := newUIBackend(c).Revoke(t.Context(), req); err != nil || info.Cutoff().Reason != sema.Revoked {
		t.Errorf("got %+v, %v; want a revoked lock", info.Cutoff(), err)
	}
	node.End("a")
	node.Intercept(func(context.Context, any, func() error) error {
		node.Intercept(nil)
		return fakenode.ErrLost
	})
	if _, err := newUIBackend(c).Revoke(t.Context(), req); !errors.Is(err, sema.ErrNotHeld) {
		t.Errorf("after a lost response: got %v, want %v", err, sema.ErrNotHeld)
	}
}

// No browser is opened without a desktop, for example over SSH.
func TestBrowserOpenerRequiresDesktop(t *testing.T) {
	for _, tc := range []struct{ system, variable, want string }{
		{"linux", "", ""},
		{"linux", "SSH_CONNECTION", ""},
		{"linux", "DISPLAY", "xdg-open"},
		{"linux", "WAYLAND_DISPLAY", "xdg-open"},
		{"linux", "BROWSER", "xdg-open"},
		{"darwin", "", "open"},
		{"darwin", "SSH_CONNECTION", ""},
		{"windows", "", "rundll32 url.dll,FileProtocolHandler"},
	} {
		got := browserOpener(tc.system, func(name string) string { return map[string]string{tc.variable: "x"}[name] })
		if strings.Join(got, " ") != tc.want {
			t.Errorf("on %s with $%s: %q, want %q", tc.system, tc.variable, got, tc.want)
		}
	}
}
