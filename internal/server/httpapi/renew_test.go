package httpapi

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

func TestRenewalSucceedsWithItsFirstCommit(t *testing.T) {
	for name, tt := range map[string]struct{ first, later, want time.Duration }{
		"slow commits":        {3 * time.Second, 3 * time.Second, 3 * time.Second},
		"the slowest commits": {9999 * time.Millisecond, time.Hour, 9999 * time.Millisecond},
		"a try that hangs":    {time.Hour, 0, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Config{}, func(h *harness) {
				token := h.want(http.StatusOK, "POST", "/v1/acquire", `{"name": "a"}`).str("token")
				var retried atomic.Bool
				h.node.Intercept(func(ctx context.Context, _ any, apply func() error) error {
					delay := tt.first
					if retried.Swap(true) {
						delay = tt.later
					}
					select {
					case <-time.After(delay):
						return apply()
					case <-ctx.Done():
						return fakenode.ErrLost
					}
				})
				began := time.Now()
				if h.want(http.StatusOK, "POST", "/v1/touch", `{"name": "a", "token": "`+token+`"}`); time.Since(began) != tt.want {
					h.t.Errorf("the renewal took %v, want %v", time.Since(began), tt.want)
				}
			})
		})
	}
}

func TestRenewalReturnsCreationTimeOfGrant(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		time.Sleep(1234567 * time.Nanosecond) // virtual
		want := h.want(200, "POST", "/v1/acquire", `{"name": "a"}`).str("createdAt")
		time.Sleep(time.Second) // virtual
		const hold = `{"name": "a", "token": "1"}`
		single := h.want(200, "POST", "/v1/touch", hold).str("createdAt")
		batched := h.batch(callOf("touch", hold))[0].str("createdAt")
		if want == "" || single != want || batched != want {
			h.t.Errorf("got %q from touch and %q from a batch, want %q", single, batched, want)
		}
	})
}

// otherGrantBackend responds to a renewal as if the token belonged to a later grant.
type otherGrantBackend struct{ fakeBackend }

func (b otherGrantBackend) Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error) {
	info, err := b.Node.Touch(ctx, req)
	info.CreatedAt = info.CreatedAt.Add(time.Second)
	return info, err
}

func TestResentAttemptDoesNotReturnAnotherGrant(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		const request = `{"name": "a", "attempt": "key"}`
		h.want(200, "POST", "/v1/acquire", request)
		h.handler = New(Config{Backend: func(*http.Request) Backend { return otherGrantBackend{fakeBackend{Node: h.node}} }})
		h.want(http.StatusGone, "POST", "/v1/acquire", request)
	})
}
