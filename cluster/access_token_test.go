package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/adaptertest"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// misplaced is an access token that a program passes as a name or an owner.
var misplaced = string(access.NewToken())

func leaksToken(text string) bool { return strings.Contains(text, misplaced[10:30]) }

// wantRejected fails the test unless err matches want and omits the token, also from its fields.
func wantRejected(t *testing.T, what string, err, want error) {
	t.Helper()
	invalid, _ := errors.AsType[*sema.InvalidError](err)
	if !errors.Is(err, want) || leaksToken(fmt.Sprintf("%v %#v", err, invalid)) {
		t.Fatalf("%s: got %v with the details %#v, want %v without the token", what, err, invalid, want)
	}
}

func firstAttempt() sema.Attempt { return sema.Attempt{Client: session.NewClientID(), Seq: 1} }

func TestAcquireRejectsAccessTokenOnEveryProtocol(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startWithAccessControl(t, 3, nil)
		acquire(t, h.leader(), "a/busy", "holder", time.Hour)
		protocols := map[string]adaptertest.Client{}
		for _, node := range []*cluster.Node{h.leader(), h.follower()} {
			for name, connect := range adaptertest.Adapters {
				protocols[name+" at "+node.ID()] = connect(t, adaptertest.Target{Addr: node.GRPCAddr(), Token: string(worker), Dial: h.network.Dial})
			}
		}
		also := &sema.Terms{Also: sema.NewParts(sema.Part{Name: "a/2"}, sema.Part{Name: "a/" + misplaced})}
		for what, req := range map[string]wire.AcquireRequest{
			"name":                   {Name: misplaced, Owner: "me"},
			"part of a name":         {Name: "a/x" + misplaced + "y", Owner: "me"},
			"name with a line break": {Name: misplaced + "\n", Owner: "me"},
			"owner":                  {Name: "a/1", Owner: "Bearer " + misplaced},
			"owner of a busy lock":   {Name: "a/busy", Owner: misplaced},
			"retry":                  {Name: "a/1", Owner: misplaced, Retry: true},
			"last name":              {Name: "a/1", Owner: "me", Terms: also},
		} {
			req.Timeout = time.Minute
			for protocol, send := range protocols {
				for _, method := range []wire.Method{wire.MethodAcquire, wire.MethodWait} {
					req.Attempt = firstAttempt()
					call := req.Call(method)
					send(testContext(t), &call)
					wantRejected(t, what+", "+protocol, call.Err, sema.ErrInvalid)
				}
			}
		}
		_, err := h.leader().Acquire(testContext(t), "a/1", misplaced, time.Minute)
		wantRejected(t, "embedded node", err, sema.ErrInvalid)
		_, err = localClient(t, h.follower()).Acquire(testContext(t), misplaced, "me", time.Minute)
		wantRejected(t, "embedded client", err, sema.ErrInvalid)
		if counts := h.leader().Machine().Counts(); counts.Holds != 1 || counts.Tickets != 0 {
			t.Errorf("the rejected requests have changed the state: %+v", counts)
		}
		for _, harmless := range []string{"sema_jobs/nightly", misplaced[:len(misplaced)-1], strings.TrimPrefix(misplaced, "sema_")} {
			acquire(t, h.leader(), harmless, harmless, time.Minute)
		}
	})
}

func TestRejectedAccessTokenIsNeitherLoggedNorTraced(t *testing.T) {
	simulate(t, func(t *testing.T) {
		spans := tracetest.NewSpanRecorder()
		provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
		audit := new(testutil.Buffer)
		file := writeAccessFile(t, `{identities: [{name: worker, tokens: ["`+worker.Hash().String()+`"]}],
 rules: [{who: [worker], names: [a/], rights: [acquire, force]}]}`+"\n")
		h := startHarness(t, 3, func(c *cluster.Config) {
			c.AccessFile = file
			c.TracerProvider = provider
			c.AuditLogger = hclog.New(&hclog.LoggerOptions{Output: audit})
		})
		c := h.connect(client.Config{Endpoints: []string{h.follower().GRPCAddr()}, Token: string(worker), TracerProvider: provider})
		_, err := c.Acquire(testContext(t), "a/"+misplaced, "me", time.Minute)
		wantRejected(t, "acquire", err, sema.ErrInvalid)
		_, err = c.Acquire(testContext(t), misplaced, "me", time.Minute)
		wantRejected(t, "acquire without permission", err, sema.ErrDenied)

		ctx := metadata.AppendToOutgoingContext(testContext(t), "authorization", "Bearer "+string(worker))
		limiter := semav1.NewLimiterClient(h.dialGRPC(h.follower()))
		for what, req := range map[string]wire.LimitRequest{
			"name of a limit":  {Name: "a/" + misplaced, Owner: "me", Permits: new(0)},
			"owner of a limit": {Name: "a/1", Owner: misplaced, Permits: new(1)},
			"owner of a clear": {Name: "a/1", Owner: misplaced, Clear: true},
		} {
			_, err := limiter.SetLimit(ctx, wire.LimitRequestToWire(req))
			wantRejected(t, what, wire.ErrorFromStatus(err), sema.ErrInvalid)
		}
		h.closeAll()
		if !strings.Contains(audit.String(), "limit changed failed") || !strings.Contains(audit.String(), "denied") {
			t.Errorf("the audit log lacks the rejected requests:\n%s", audit)
		}
		traces := fmt.Sprintf("%+v", tracetest.SpanStubsFromReadOnlySpans(spans.Ended()))
		for _, span := range spans.Ended() {
			for _, a := range span.Attributes() {
				traces += a.Value.String()
			}
		}
		for where, text := range map[string]string{"audit log": audit.String(), "log": h.logs.String(), "traces": traces} {
			if leaksToken(text) {
				t.Errorf("the token is in the %s:\n%s", where, text)
			}
		}
	})
}

// The state that an earlier release has stored stays usable.
func TestExistingLockWithAccessTokenKeepsWorking(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := h.client()
		setLimit(t, c, "other", 1) // the feature level must allow limits
		store := func(command fsm.Command) fsm.Result {
			t.Helper()
			command.Name = misplaced
			command.Owner = misplaced
			r, err := h.leader().SubmitUnchecked(testContext(t), command)
			testutil.Must(t, err)
			return r
		}
		waiter := wire.AcquireRequest{Name: misplaced, Owner: misplaced, Timeout: time.Hour, Attempt: firstAttempt()}
		held := store(fsm.Command{Kind: fsm.Acquire, Timeout: time.Hour}).Info
		store(fsm.Command{Kind: fsm.Acquire, Timeout: time.Hour, Wait: true, Attempt: waiter.Attempt})
		store(fsm.Command{Kind: fsm.SetLimit, Limit: &fsm.LimitArgs{Permits: 5}})
		h.kill(h.leader().ID())
		backend := h.leader().Backend()

		if change, err := c.ClearLimit(testContext(t), misplaced); err != nil || change.Previous == nil {
			t.Errorf("clear: got %+v, %v", change, err)
		}
		_, err := backend.Touch(testContext(t), wire.TouchRequest{Name: misplaced, Token: held.Token})
		testutil.Must(t, err)
		granted, err := backend.Wait(testContext(t), waiter, func(sema.Place) {
			if released, err := backend.Release(testContext(t), wire.ReleaseRequest{Name: misplaced, Token: held.Token}); !released {
				t.Errorf("the lock was not released: %v", err)
			}
		})
		if err != nil || granted.Status != sema.Acquired {
			t.Fatalf("the waiter resumed with %+v, %v, want a grant", granted, err)
		}
		if again, err := backend.Acquire(testContext(t), waiter); err != nil || again.Token != granted.Token {
			t.Errorf("a retry of the grant returned %+v, %v", again, err)
		}
	})
}

func TestSwapAcceptsAccessTokenOnlyAsValue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		backend := startHarness(t, 1, nil).leader().Backend()
		swap := func(step wire.SwapStep) error {
			_, err := backend.Swap(testContext(t), wire.SwapRequest{Steps: []wire.SwapStep{step}, Attempt: firstAttempt()})
			return err
		}
		testutil.Must(t, swap(wire.SwapStep{Action: wire.SwapGrant, Name: "key", Owner: misplaced, TTL: time.Minute}))
		testutil.Must(t, swap(wire.SwapStep{Action: wire.SwapEnd, Name: misplaced, Token: 1}))
		wantRejected(t, "new key", swap(wire.SwapStep{Action: wire.SwapGrant, Name: misplaced, Owner: "value", TTL: time.Minute}), sema.ErrInvalid)
	})
}
