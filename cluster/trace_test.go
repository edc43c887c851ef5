package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// spanPath returns the names of a span and its ancestors, starting at the root.
func spanPath(spans []sdktrace.ReadOnlySpan, span sdktrace.ReadOnlySpan) string {
	for _, parent := range spans {
		if parent.SpanContext().SpanID() == span.Parent().SpanID() && parent.SpanContext().TraceID() == span.SpanContext().TraceID() {
			return spanPath(spans, parent) + " > " + span.Name()
		}
	}
	return span.Name()
}

// A traced call produces one trace, from the client through the forwarding node to the log entry and
// its application, for both streamed and unary calls.
func TestTraceSpansClientFollowerAndLeader(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, unary := range []bool{false, true} {
		runSimulated(t, fmt.Sprintf("unary %v", unary), func(t *testing.T) {
			recorder := tracetest.NewSpanRecorder()
			provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
			h := startHarness(t, 3, func(cfg *cluster.Config) { cfg.TracerProvider = provider })
			c := h.connect(client.Config{Endpoints: []string{h.follower().GRPCAddr()}, Unary: unary, TracerProvider: provider})

			const call, hop = "sema/Acquire > sema.v1.Sema/Acquire", " > pass on > sema.v1.Sema/Acquire"
			acquire(t, c, "a", "owner", time.Minute)
			wantPaths(t, recorder, call, call+hop, call+hop+" > wait in the queue", call+hop+" > entry", call+hop+" > entry > apply")

			other := c.Fork()
			done := make(chan error, 1)
			go func() {
				_, err := other.(sema.Waiter).AcquireWait(testContext(t), "a", "other", time.Minute, nil)
				done <- err
			}()
			testutil.Eventually(t, "the waiter is queued", func() error {
				if info, err := c.Get(testContext(t), "a"); err != nil || info.Waiting != 1 {
					return fmt.Errorf("%v waiters, %v", info.Waiting, err)
				}
				return nil
			})
			if err := c.Release(testContext(t), "a"); err != nil {
				t.Fatal(err)
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			wantPaths(t, recorder, " > sema.v1.Sema/Wait > wait in line", " > sema.v1.Sema/Release > entry")
			if _, err := c.Get(testContext(t), "nothing"); !errors.Is(err, sema.ErrNotFound) {
				t.Fatal(err)
			}
			testutil.Eventually(t, "the failed call's span has its error code", func() error {
				for _, s := range recorder.Ended() {
					if s.Name() == "sema.v1.Sema/Get" && s.Status().Description == "NOT_FOUND" {
						return nil
					}
				}
				return errors.New("no such span")
			})
			for _, s := range recorder.Ended() { // RPC spans need the attributes by which tracing tools recognize them.
				if s.SpanKind() == trace.SpanKindInternal {
					continue
				}
				attrs := attribute.NewSet(s.Attributes()...)
				for key, want := range map[attribute.Key]string{"rpc.system": "grpc", "rpc.service": "sema.v1.Sema"} {
					if got, _ := attrs.Value(key); got.AsString() != want {
						t.Errorf("%s: %s is %q, want %q", s.Name(), key, got.AsString(), want)
					}
				}
				method, _ := attrs.Value("rpc.method")
				differsFromName := s.Name() != "pass on" && !strings.HasSuffix(s.Name(), "/"+method.AsString())
				if differsFromName || method.AsString() == "" {
					t.Errorf("%s: wrong method %q", s.Name(), method.AsString())
				}
				if code, has := attrs.Value("rpc.grpc.status_code"); !has || (code.AsInt64() == 0) != (s.Status().Description == "") {
					t.Errorf("%s: code %v does not match status %+v", s.Name(), code, s.Status())
				}
			}
		})
	}
}

// wantPaths waits for a span with each of the paths. A path that starts with " > " may have more
// ancestors.
func wantPaths(t *testing.T, recorder *tracetest.SpanRecorder, want ...string) {
	t.Helper()
	for _, w := range want {
		testutil.Eventually(t, "a span has the path "+w, func() error {
			spans := recorder.Ended()
			var all []string
			for _, s := range spans {
				p := spanPath(spans, s)
				matchesSuffix := strings.HasPrefix(w, " > ") && strings.HasSuffix(p, w)
				if p == w || matchesSuffix {
					return nil
				}
				all = append(all, p)
			}
			return fmt.Errorf("got %q", all)
		})
	}
}

func TestSpanOfAnEndedWaitHasTheNameAndTheReason(t *testing.T) {
	for want, opts := range map[string]client.LockOptions{"DEADLINE_EXCEEDED": {Wait: time.Second}, "CANCELED": {}} {
		runSimulated(t, want, func(t *testing.T) {
			recorder := tracetest.NewSpanRecorder()
			h := startHarness(t, 1, nil)
			acquire(t, h.leader(), "a", "rival", time.Hour)
			c := h.connect(client.Config{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))})
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(2*time.Second, cancel).Stop()
			if _, err := c.Lock(ctx, "a", opts); err == nil {
				t.Fatal("the lock was granted twice")
			}

			got := map[string]string{}
			for _, s := range recorder.Ended() {
				attrs := attribute.NewSet(s.Attributes()...)
				name, _ := attrs.Value("sema.lock")
				got[s.Name()] = name.AsString() + " " + s.Status().Description
			}
			if got["sema/Wait"] != "a "+want {
				t.Errorf("got the spans %q, want a wait for a with %s", got, want)
			}
		})
	}
}

func TestUntracedCallRecordsNoSpans(t *testing.T) {
	simulate(t, func(t *testing.T) {
		recorder := tracetest.NewSpanRecorder()
		nodes := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
		h := startHarness(t, 1, func(cfg *cluster.Config) { cfg.TracerProvider = nodes })
		for _, unary := range []bool{false, true} {
			c := h.connect(client.Config{Endpoints: []string{h.leader().GRPCAddr()}, Unary: unary,
				TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.NeverSample()))})

			acquire(t, c, fmt.Sprint("a", unary), "owner", time.Minute)
		}
		if spans := recorder.Started(); len(spans) > 0 {
			t.Errorf("got %d spans such as %s, want none", len(spans), spans[0].Name())
		}
	})
}
