package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/adaptertest"
	"github.com/semanode/sema/internal/testutil/jwttest"
	"github.com/semanode/sema/internal/wire"
)

var issuerKey, nextIssuerKey = jwttest.NewKey("first"), jwttest.NewKey("second")

// jwtHarness is a cluster whose identity billing has both a subject and the token worker.
type jwtHarness struct {
	metricsHarness
	keysFile string
	logged   *testutil.Buffer
}

func jwtRules(keysFile string) string {
	return jwttest.Issuers(keysFile) + "identities: [{name: billing, tokens: [" + worker.Hash().String() + "], " + jwttest.Subjects + "}]\n" +
		`rules: [{who: [billing], names: [""], rights: [read, acquire]}]` + "\n"
}

func startWithIssuer(t *testing.T, nodes int) jwtHarness {
	h := jwtHarness{keysFile: filepath.Join(t.TempDir(), "keys.json"), logged: new(testutil.Buffer)}
	testutil.Must(t, jwttest.Replace(h.keysFile, jwttest.KeySet(issuerKey)))
	h.metricsHarness = startWithMetrics(t, nodes, func(c *cluster.Config) {
		c.AccessFile = writeAccessFile(t, jwtRules(h.keysFile))
		c.Logger = hclog.New(&hclog.LoggerOptions{Output: h.logged, Level: hclog.Debug})
	})
	h.awaitCurrentLevel()
	return h
}

// overHTTP returns the status and the whole body of a response.
func (h jwtHarness) overHTTP(token, method, path, body string) (int, string) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 10*time.Minute)
	defer cancel()
	resp, err := h.httpRequest(ctx, access.Token(token), h.leader(), method, path, body)
	testutil.Must(h.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	testutil.Must(h.t, err)
	return resp.StatusCode, string(text)
}

// watchUntil watches all locks until one has this name, and returns the error that ends the watch before that.
func watchUntil(ctx context.Context, c *client.Client, name string) error {
	for change, err := range c.Watch(ctx, "") {
		if err != nil {
			return err
		}
		for _, s := range change.Semaphores {
			if s.Name == name {
				return nil
			}
		}
	}
	return nil
}

func TestLockOutlivesItsJWTs(t *testing.T) {
	testutil.Slow(t)
	t.Run("stream", func(t *testing.T) { testLockOutlivesItsJWTs(t, false) })
	t.Run("unary", func(t *testing.T) { testLockOutlivesItsJWTs(t, true) })
}

func testLockOutlivesItsJWTs(t *testing.T, unary bool) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 3)
		c := h.connect(client.Config{Unary: unary, TokenSource: func() (string, error) { return issuerKey.AcceptedFor(20 * time.Second), nil }})
		holder, err := c.Lock(t.Context(), "job", client.LockOptions{})
		testutil.Must(t, err)
		granted := make(chan string, 2)
		queue := func(c *client.Client, owner string) {
			go func() {
				if lock, err := c.Lock(t.Context(), "job", client.LockOptions{Owner: owner}); err == nil {
					granted <- owner
					_ = lock.Unlock(t.Context())
				}
			}()
			time.Sleep(time.Second)
		}
		queue(c, "first")
		queue(h.clientAs(worker), "second")
		watched := make(chan error, 1)
		go func() { watched <- watchUntil(t.Context(), c, "last") }()

		time.Sleep(90 * time.Second)
		acquire(t, h.leader(), "last", "me", time.Hour)
		testutil.Must(t, testutil.Receive(t, "the watch", watched))
		testutil.Must(t, holder.Unlock(t.Context()))
		for _, want := range []string{"first", "second"} {
			if got := testutil.Receive(t, "a grant", granted); got != want {
				t.Errorf("%s got the lock, want %s", got, want)
			}
		}
		if strings.Contains(h.logged.String(), "denied") {
			t.Error("a routine expiry was logged as a denial")
		}
	})
}

func TestIdentityKeepsItsLockWhenItMigratesToJWTs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 1)
		held := acquire(t, h.clientAs(worker), "job", "me", time.Hour)
		status, body := h.overHTTP(issuerKey.Sign(nil), "POST", "/v1/release", fmt.Sprintf(`{"name": "job", "token": "%d"}`, held.Token))
		if status != http.StatusOK {
			t.Errorf("got %d %s", status, body)
		}
	})
}

// HTTP repeats a wait and a watch inside the node. That must neither outlast the JWT nor delay the response. The
// outcome of the wait is unknown, because its waiter keeps its queue position for a retry.
func TestExpiryEndsHTTPWaitsAndWatches(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 1)
		acquire(t, h.leader(), "job", "holder", time.Hour)
		for code, request := range map[string][3]string{
			"OUTCOME_UNKNOWN": {"POST", "/v1/acquire", `{"name": "job", "owner": "me", "wait": "5m"}`},
			"CLOSED":          {"GET", "/v1/watch"},
		} {
			began := time.Now()
			token := issuerKey.AcceptedFor(10 * time.Second)
			_, body := h.overHTTP(token, request[0], request[1], request[2])
			if took := time.Since(began); !strings.Contains(body, "the JWT expired during the request") || took > 11*time.Second {
				t.Errorf("%s: after %v, got %s", request[1], took, body)
			}
			if !strings.Contains(body, code) {
				t.Errorf("%s: got %s, want %s", request[1], body, code)
			}
			if status, body := h.overHTTP(token, request[0], request[1], request[2]); status != http.StatusUnauthorized {
				t.Errorf("%s with the expired JWT: got %d %s", request[1], status, body)
			}
		}
	})
}

func TestExpiryEndsAWatchWhoseJWTIsNotReplaced(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := h.connect(client.Config{Token: issuerKey.AcceptedFor(10 * time.Second)})
		if err := watchUntil(ctx, c, "never"); !errors.Is(err, sema.ErrUnauthenticated) {
			t.Errorf("got %v, want ErrUnauthenticated", err)
		}
	})
}

func TestExpiredJWTWithRetiredKeyFailsTheCall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithIssuer(t, 3).connect(client.Config{Token: nextIssuerKey.AcceptedFor(-time.Hour)})
		_, err := c.Lock(testContext(t), "job", client.LockOptions{})
		if !errors.Is(err, sema.ErrUnauthenticated) || !strings.Contains(err.Error(), "the JWT expired at") {
			t.Errorf("got %v, want an error about the expiry", err)
		}
	})
}

// wrappedService hides that a Service is a client, so that Isolate renews its lock with Touch.
type wrappedService struct{ sema.Service }

func TestLossNamesTheExpiredJWT(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 3)
		h.killFollower()
		connect := func() *client.Client { return h.connect(client.Config{Token: issuerKey.AcceptedFor(10 * time.Second)}) }
		check := func(what string, err error) {
			t.Helper()
			// ErrUnauthenticated would suggest that the work never ran.
			if !errors.Is(err, sema.ErrLost) || errors.Is(err, sema.ErrUnauthenticated) || !strings.Contains(err.Error(), "the JWT expired at") {
				t.Errorf("%s: got %v, want a loss that names the expiry", what, err)
			}
		}
		lock, err := connect().Lock(t.Context(), "job", client.LockOptions{})
		testutil.Must(t, err)
		<-lock.Context().Done()
		check("the cause", context.Cause(lock.Context()))
		check("Detach", lock.Detach(t.Context()))

		work := func(ctx context.Context, _ sema.Info) (int, error) { <-ctx.Done(); return 0, nil }
		_, err = sema.Isolate(t.Context(), connect(), "isolated", "me", work, sema.IsolateOptions{})
		check("Isolate", err)
		_, err = sema.Isolate(t.Context(), wrappedService{connect()}, "wrapped", "me", work, sema.IsolateOptions{})
		check("Isolate with another Service", err)
	})
}

func TestLossNamesTheRemovedPermission(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 1)
		lock, err := h.clientAs(worker).Lock(t.Context(), "job", client.LockOptions{})
		testutil.Must(t, err)
		testutil.Must(t, jwttest.Replace(h.cfgs["n1"].AccessFile, strings.Replace(jwtRules(h.keysFile), "read, acquire", "read", 1)))
		<-lock.Context().Done()
		if cause := context.Cause(lock.Context()); !errors.Is(cause, sema.ErrLost) || !strings.Contains(cause.Error(), sema.ErrDenied.Error()) {
			t.Errorf("got %v, want a loss that names the denial", cause)
		}
	})
}

func TestUnknownKeyIsClosedAtOnceAndExecutesNothing(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 3)
		token := nextIssuerKey.Sign(nil)
		for _, node := range []*cluster.Node{h.leader(), h.follower()} {
			for name, connect := range adaptertest.Adapters {
				began := time.Now()
				req := wire.AcquireRequest{Name: "job", Owner: "me", Timeout: time.Hour, Attempt: firstAttempt()}
				req.Attempt.LowestOpen = req.Attempt.Seq
				call := req.Call(wire.MethodAcquire)
				connect(t, adaptertest.Target{Addr: node.GRPCAddr(), Token: token, Dial: h.network.Dial})(testContext(t), &call)
				if took := time.Since(began); !errors.Is(call.Err, sema.ErrClosed) || took > time.Second {
					t.Errorf("%s: after %v, got %v, want ErrClosed", name, took, call.Err)
				}
			}
		}
		if holds := h.leader().Machine().Counts().Holds; holds != 0 {
			t.Errorf("the rejected requests have acquired %d locks", holds)
		}

		c := h.connect(client.Config{Token: token})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := c.Get(ctx, "job"); err == nil || !strings.HasPrefix(err.Error(), "JWT not accepted") {
			t.Errorf("got %v, want an error that begins with the cause", err)
		}
		testutil.Must(t, jwttest.Replace(h.keysFile, jwttest.KeySet(nextIssuerKey)))
		acquire(t, c, "job", "me", time.Hour)
	})
}

func TestWithdrawnKeyEndsItsStreams(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 1)
		time.AfterFunc(time.Second, func() { _ = jwttest.Replace(h.keysFile, jwttest.KeySet(nextIssuerKey)) })
		if _, body := h.overHTTP(issuerKey.Sign(nil), "GET", "/v1/watch", ""); !strings.Contains(body, "does not have the key") {
			t.Errorf("got %s", body)
		}
	})
}

func TestNodeThatRejectsEveryJWTFailsNoCall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 3)
		rejecting := h.leader()
		rules := strings.Replace(jwtRules(h.keysFile), jwttest.Audience, "other", 1)
		testutil.Must(t, jwttest.Replace(h.cfgs[rejecting.ID()].AccessFile, rules))
		time.Sleep(2 * access.DefaultEvery)

		c := h.connect(client.Config{Endpoints: []string{rejecting.GRPCAddr(), h.follower().GRPCAddr()}, Token: issuerKey.Sign(nil)})
		for i := range 10 {
			acquire(t, c, fmt.Sprint("job", i), "me", time.Hour)
		}
		wrong := h.connect(client.Config{Token: issuerKey.Sign(jwttest.Claims{"sub": "other"})})
		h.killFollower()
		if _, err := wrong.Acquire(testContext(t), "job", "me", time.Hour); !errors.Is(err, sema.ErrUnauthenticated) {
			t.Errorf("with a JWT that all reachable nodes reject: got %v, want ErrUnauthenticated", err)
		}
	})
}

func TestStaleKeysAreReported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 1)
		c := h.connect(client.Config{Token: issuerKey.Sign(nil)})
		for _, step := range []struct {
			keys  string
			stale float64
		}{{"", 1}, {jwttest.KeySet(issuerKey), 0}} {
			testutil.Must(t, jwttest.Replace(h.keysFile, step.keys))
			time.Sleep(time.Minute + time.Second)
			h.wantSum(step.stale, "sema_stale_issuers")
			st, err := c.Status(t.Context())
			testutil.Must(t, err)
			if got := st.Nodes[0].Warnings; strings.Contains(got, "cannot update the keys") != (step.stale == 1) {
				t.Errorf("with %v stale issuers, got the warning %q", step.stale, got)
			}
		}
	})
}

func TestJWTAppearsInNoLockErrorLogOrTrace(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithIssuer(t, 1)
		token := issuerKey.Sign(jwttest.Claims{"jti": nil, "aud": nil, "sub": nil, "iss": nil}) // short enough for a name
		recorder := tracetest.NewSpanRecorder()
		provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
		work := func(context.Context, sema.Info) (int, error) { return 0, nil }
		var shown []any
		for _, tc := range []struct {
			credential, name, owner string
			want                    error
		}{
			{issuerKey.Sign(nil), "job/" + token, "me", sema.ErrInvalid},
			{issuerKey.Sign(nil), "job", token, sema.ErrInvalid},
			{issuerKey.Sign(nil), "refresh-lock:" + jwttest.ApplicationKey.Sign(nil), "me", nil},
			{token, "job", "me", sema.ErrUnauthenticated},
			{issuerKey.Sign(jwttest.Claims{"sub": token}), "job", "me", sema.ErrUnauthenticated},
		} {
			c := h.connect(client.Config{Token: tc.credential, TracerProvider: provider})
			lock, err := c.Lock(testContext(t), tc.name, client.LockOptions{Owner: tc.owner})
			if !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
			if err == nil {
				testutil.Must(t, lock.Unlock(testContext(t)))
			}
			_, isolateErr := sema.Isolate(testContext(t), c, tc.name, tc.owner, work, sema.IsolateOptions{})
			shown = append(shown, err, isolateErr)
		}
		for _, span := range recorder.Ended() {
			shown = append(shown, span.Status(), span.Events())
			for _, attribute := range span.Attributes() {
				shown = append(shown, attribute.Value.AsString())
			}
		}
		if text := fmt.Sprint(shown, h.logged); strings.Contains(text, "eyJ") || len(recorder.Ended()) == 0 {
			t.Errorf("got %d spans, and this text: %s", len(recorder.Ended()), text)
		}
	})
}
