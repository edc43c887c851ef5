package dispatch

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// cannedSwapper records its requests, and returns keys.
type cannedSwapper struct {
	fakenode.Default
	keys     []wire.KeyState
	requests []wire.SwapRequest
}

func (b *cannedSwapper) Swap(_ context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	b.requests = append(b.requests, req)
	return wire.SwapResult{Keys: slices.Clone(b.keys)}, nil
}

// limitedToMine returns a caller that may acquire "mine/", with a burst of 3 requests.
func limitedToMine(t *testing.T, backend wire.Backend) *Caller {
	token := access.NewToken()
	file := filepath.Join(t.TempDir(), "access.yaml")
	rules := `{identities: [{name: jobs, tokens: ["` + token.Hash().String() + `"], limits: {requests-per-second: 1, burst: 3}}],
		rules: [{who: [jobs], names: ["mine/"], rights: [acquire]}]}
`
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	control, err := access.Open(access.Config{File: file, Every: time.Hour, Settle: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(control.Close)
	d := New(Config{Backend: backend, Access: control, Calls: NewCalls()})
	return d.Caller(Origin{TLS: new(tls.ConnectionState), Authorization: []string{"Bearer " + string(token)}})
}

func swapOf(steps ...wire.SwapStep) wire.SwapRequest { return wire.SwapRequest{Steps: steps} }

func TestSwapNeedsAcquirePermissionOnEveryName(t *testing.T) {
	backend := new(cannedSwapper)
	c := limitedToMine(t, backend)
	mine := wire.SwapStep{Name: "mine/a"}
	other := wire.SwapStep{Name: "other"}
	for _, req := range []wire.SwapRequest{swapOf(mine, other), swapOf(other, mine), swapOf()} {
		if _, err := c.Swap(t.Context(), req); !errors.Is(err, sema.ErrDenied) {
			t.Errorf("%v: got %v, want ErrDenied", req.Steps, err)
		}
	}
	if _, err := c.Swap(t.Context(), swapOf(mine, mine)); !errors.Is(err, sema.ErrInvalid) {
		t.Errorf("a repeated name: got %v, want ErrInvalid", err)
	}
	claimed := wire.SwapRequest{Steps: []wire.SwapStep{mine}, Account: &wire.Account{Identity: "admin"}}
	if _, err := c.Swap(t.Context(), claimed); err != nil || len(backend.requests) != 1 || backend.requests[0].Account.Identity != "jobs" {
		t.Errorf("got %v, and the backend received %+v", err, backend.requests)
	}
	all := c.d.cfg.Calls.Read()
	counted := all[slices.IndexFunc(all, func(of CallsOf) bool { return of.Method == "Swap" })].Codes
	if counted["OK"] != 1 || counted["DENIED"] != 3 || counted["INVALID"] != 1 {
		t.Errorf("counted %v", counted)
	}
}

func TestSwapHidesOnlyUnreadableNativeLocks(t *testing.T) {
	swapped := wire.KeyState{Token: 7, Owner: "ann", Deadline: 9, Left: time.Second}
	native := swapped
	native.Native = true
	hidden := native
	hidden.Token = wire.ReservedToken
	hidden.Owner = SomebodyElse
	c := readerOfMine(t, &cannedSwapper{keys: []wire.KeyState{native, native, swapped, {}}})
	got, err := c.Swap(t.Context(), swapOf([]wire.SwapStep{{Name: "mine/a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}...))
	if want := []wire.KeyState{native, hidden, swapped, {}}; err != nil || !slices.Equal(got.Keys, want) {
		t.Errorf("got %+v and %v, want %+v", got.Keys, err, want)
	}
}

func TestRateLimitRejectsOnlySwapsThatCreateLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := limitedToMine(t, new(cannedSwapper))
		create := wire.SwapStep{Name: "mine/new", Action: wire.SwapGrant, Owner: "me", TTL: time.Second}
		for range 3 {
			if _, err := c.Swap(t.Context(), swapOf(create)); err != nil {
				t.Fatal(err)
			}
		}
		for _, action := range []wire.SwapAction{wire.SwapCheck, wire.SwapGrant, wire.SwapSetTTL, wire.SwapEnd} {
			step := wire.SwapStep{Name: "mine/a", Token: 1, Action: action, Owner: "me", TTL: time.Second}
			if _, err := c.Swap(t.Context(), swapOf(step)); err != nil {
				t.Errorf("action %d on a held name: %v", action, err)
			}
			if _, err := c.Swap(t.Context(), swapOf(step, create)); !errors.Is(err, sema.ErrLimit) {
				t.Errorf("action %d and a new lock: got %v, want ErrLimit", action, err)
			}
		}
	})
}
