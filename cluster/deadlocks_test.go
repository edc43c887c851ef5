package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// reportedWithin is the time in which the leader must report a deadlock, and its end.
const reportedWithin = 5 * time.Second

func lockAs(t *testing.T, c *client.Client, owner, name string, opts client.LockOptions) *client.Lock {
	t.Helper()
	opts.Owner = owner
	lock, err := c.Lock(t.Context(), name, opts)
	if err != nil {
		t.Fatal(err)
	}
	return lock
}

// A nestedWait is a call of Lock in the background.
type nestedWait struct {
	deadlock atomic.Pointer[sema.Deadlock]
	cancel   context.CancelFunc
}

func waitUnder(ctx context.Context, c *client.Client, owner, name string, opts client.LockOptions) *nestedWait {
	w := new(nestedWait)
	ctx, w.cancel = context.WithCancel(ctx)
	opts.Owner = owner
	opts.Notify = func(p sema.Place) { w.deadlock.Store(p.Deadlock) }
	go func() { _, _ = c.Lock(ctx, name, opts) }()
	time.Sleep(100 * time.Millisecond) // orders the queue
	return w
}

// want checks the report that the waiter has last received. An empty text means none.
func (w *nestedWait) want(t *testing.T, text string) {
	t.Helper()
	got := w.deadlock.Load()
	wrongText := got != nil && got.String() != deadlockText(text)
	if (got == nil) != (text == "") || wrongText {
		t.Errorf("the waiter's deadlock is %v, want %q", got, text)
	}
}

func deadlockText(waiters string) string {
	return "suspected deadlock: " + waiters + "; acquire these names together in one multi-lock"
}

func wantDeadlocks(t *testing.T, c *client.Client, prefix string, n int) []sema.Deadlock {
	t.Helper()
	got, err := c.Deadlocks(testContext(t), prefix)
	if err != nil || len(got) != n {
		t.Fatalf("deadlocks under %q: got %v, %v, want %d", prefix, got, err, n)
	}
	return got
}

func TestDeadlockIsReportedAcrossLeaderChange(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const text = `A holds "a" and waits for "b"; B holds "b" and waits for "a"`
		s := startWithMetrics(t, 3, nil)
		c := s.client()
		forwarded := s.clientAt(s.follower(), "", true)
		a := lockAs(t, c, "A", "a", client.LockOptions{})
		b := lockAs(t, forwarded, "B", "b", client.LockOptions{})
		other := lockAs(t, c, "C", "c", client.LockOptions{})
		bystander := waitUnder(other.Context(), c, "C", "a", client.LockOptions{})
		first := waitUnder(a.Context(), c, "A", "b", client.LockOptions{})
		time.Sleep(reportedWithin)
		wantDeadlocks(t, c, "", 0)

		second := waitUnder(b.Context(), forwarded, "B", "a", client.LockOptions{})
		check := func(logged int) {
			t.Helper()
			time.Sleep(reportedWithin - 100*time.Millisecond)
			first.want(t, text)
			second.want(t, text)
			bystander.want(t, "")
			wantDeadlocks(t, forwarded, "b", 1)
			wantDeadlocks(t, forwarded, "c", 0)
			got, err := forwarded.Line(testContext(t), sema.GetRequest{Name: "a", Holders: 1})
			if err != nil || len(got.Deadlocks) != 1 {
				t.Errorf("get: got %v, %v, want one deadlock", got.Deadlocks, err)
			}
			if got := strings.Count(s.logs.String(), "suspected deadlock: A holds"); got != logged {
				t.Errorf("the deadlock was logged %d times, want %d", got, logged)
			}
		}
		check(1)
		s.wantSum(1, "sema_deadlocks")
		first.deadlock.Store(nil)
		second.deadlock.Store(nil)
		s.kill(s.leader().ID())
		check(2)

		second.cancel()
		time.Sleep(100 * time.Millisecond)
		wantDeadlocks(t, c, "", 0)
		time.Sleep(reportedWithin)
		first.want(t, "")
		if got := s.families(s.leader().ID())["sema_deadlocks"].GetMetric()[0].GetGauge().GetValue(); got != 0 {
			t.Errorf("sema_deadlocks is %v, want 0", got)
		}
	})
}

func TestDeadlockIncludesWriterBetweenReaders(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const text = `W waits for "a"; R holds "a" and waits for "a"`
		c := startHarness(t, 1, nil).client()
		shared := client.LockOptions{Shared: true}
		outer := lockAs(t, c, "R", "a", shared)
		writer := waitUnder(t.Context(), c, "W", "a", client.LockOptions{})
		inner := waitUnder(outer.Context(), c, "R", "a", shared)
		time.Sleep(reportedWithin)
		writer.want(t, text)
		inner.want(t, text)
	})
}

// The waiter's ticket remains for a while, but the leader will remove it.
func TestDeadlockEndsWhenWaiterDisconnects(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, func(c *cluster.Config) { c.WaiterLinger = time.Hour })
		c := h.client()
		doomed := h.client()
		waitUnder(lockAs(t, c, "B", "c", client.LockOptions{}).Context(), doomed, "B", "c", client.LockOptions{})
		time.Sleep(reportedWithin)
		wantDeadlocks(t, c, "", 1)
		_ = doomed.Close()
		time.Sleep(reportedWithin)
		wantDeadlocks(t, c, "", 0)
		if info, err := c.Get(testContext(t), "c"); err != nil || info.Waiting != 1 {
			t.Errorf("got %+v, %v, want the waiter to be still queued", info, err)
		}
	})
}

func TestIsolateAndHeldErrorReportDeadlock(t *testing.T) {
	simulate(t, func(t *testing.T) {
		want := deadlockText(`me holds "a" and waits for "a"`)
		c := startHarness(t, 1, nil).client()
		var lines []string
		_, _ = sema.Isolate(t.Context(), c, "a", "me", func(ctx context.Context, _ sema.Info) (any, error) {
			_, lockErr := c.Lock(ctx, "a", client.LockOptions{Owner: "me", Wait: reportedWithin}) // it requests no positions
			ctx, cancel := context.WithTimeout(ctx, reportedWithin)
			defer cancel()
			_, isolateErr := sema.Isolate(ctx, c, "a", "me", func(context.Context, sema.Info) (any, error) { return nil, nil },
				sema.IsolateOptions{Notify: func(line string) { lines = append(lines, line) }})
			for _, err := range []error{lockErr, isolateErr} {
				if held, ok := errors.AsType[*sema.HeldError](err); !ok || held.Deadlock == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want a HeldError with the deadlock", err)
				}
			}
			return nil, nil
		}, sema.IsolateOptions{})
		if len(lines) != 2 || lines[1] != want {
			t.Errorf("Notify got %q, want the position and the deadlock", lines)
		}
	})
}

func TestDeadlockHidesUnreadableNames(t *testing.T) {
	for name, unary := range map[string]bool{"multiplexed": false, "unary": true} {
		runSimulated(t, name, func(t *testing.T) {
			file := writeAccessFile(t, `
identities:
  - {name: worker, tokens: ["`+worker.Hash().String()+`"]}
  - {name: reader, tokens: ["`+reader.Hash().String()+`"]}
rules:
  - {who: [worker], names: [""], rights: [read, acquire]}
  - {who: [reader], names: ["a"], rights: [read, acquire]}
  - {who: [reader], names: ["b"], rights: [acquire]}
`)
			h := startHarness(t, 1, func(c *cluster.Config) { c.AccessFile = file })
			all := h.clientAs(worker)
			none := client.LockOptions{}
			some := h.clientAt(h.leader(), reader, unary)
			a := lockAs(t, some, "A", "a", none)
			b := lockAs(t, all, "B", "b", none)
			c := lockAs(t, all, "C", "c", none)
			limited := waitUnder(a.Context(), some, "A", "b", none)
			full := waitUnder(b.Context(), all, "B", "c", none)
			waitUnder(c.Context(), all, "C", "a", none)
			time.Sleep(reportedWithin)
			full.want(t, `A holds "a" and waits for "b"; B holds "b" and waits for "c"; C holds "c" and waits for "a"`)
			const hidden = `A holds "a" and waits for "(hidden)"; somebody else holds "(hidden)" and waits for "(hidden)"; ` +
				`C holds "(hidden)" and waits for "a"`
			limited.want(t, hidden)
			got, err := some.Line(testContext(t), sema.GetRequest{Name: "a", Holders: 1})
			for _, d := range append(wantDeadlocks(t, some, "", 1), got.Deadlocks...) {
				if err != nil || len(got.Deadlocks) != 1 || d.String() != deadlockText(hidden) {
					t.Errorf("got %v, %v, want the names hidden", d, err)
				}
			}
		})
	}
}

// acquireUnder sends an acquire with the header Sema-Under.
func acquireUnder(h *harness, n *cluster.Node, under, body string) (status int, response string) {
	h.t.Helper()
	req, err := http.NewRequest("POST", "http://"+n.GRPCAddr()+"/v1/acquire", strings.NewReader(body))
	if err != nil {
		h.t.Fatal(err)
	}
	req.Header.Set("Sema-Under", under)
	rt := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return h.network.Dial(ctx, addr) }}
	defer rt.CloseIdleConnections()
	resp, err := rt.RoundTrip(req)
	if err != nil {
		h.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		h.t.Fatal(err)
	}
	return resp.StatusCode, string(data)
}

func TestHTTPReportsDeadlock(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		n := h.follower()
		// The locks that do not fit are the outermost.
		under := strings.Repeat("999:gone, ", 40) + fmt.Sprintf("%d:a%%2Cb", acquire(t, h.leader(), "a,b", "me", time.Hour).Token)
		reported := func(fields string) bool {
			t.Helper()
			status, body := acquireUnder(h, n, under, `{"name": "a,b", "owner": "me", `+fields+`}`)
			var got struct{ Deadlock struct{ Message string } }
			if err := json.Unmarshal([]byte(body), &got); err != nil || status != http.StatusConflict {
				t.Fatalf("%s: got %d %s", fields, status, body)
			}
			return got.Deadlock.Message == deadlockText(`me holds "a,b" and waits for "a,b"`)
		}
		for _, fields := range []string{`"wait": "5s"`, `"wait": "5s", "attempt": "x"`} {
			if !reported(fields) {
				t.Errorf("%s: the response has no deadlock", fields)
			}
		}
		const poll = `"wait": "200ms", "client": "00112233445566778899aabbccddeeff", "attempt": "1", "lowestOpen": 1, "retry": true`
		for began := time.Now(); time.Since(began) < 2*reportedWithin; time.Sleep(300 * time.Millisecond) {
			if !reported(poll) && time.Since(began) > reportedWithin {
				t.Errorf("the poll after %v has no deadlock", time.Since(began))
			}
		}
		resp, err := h.httpRequest(t.Context(), "", n, "GET", "/v1/get?name=a,b", "")
		if err != nil {
			t.Fatal(err)
		}
		var got struct{ Deadlocks []any }
		if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || len(got.Deadlocks) != 1 {
			t.Errorf("get: got %v, %v, want one deadlock", got, err)
		}
		_ = resp.Body.Close()
		if got := strings.Count(h.logs.String(), "suspected deadlock: me"); got != 3 {
			t.Errorf("three deadlocks were logged %d times", got)
		}
		for _, bad := range []string{"a", "1:", "0:a", "x:a", "1:%zz", "1:%ff"} {
			status, body := acquireUnder(h, n, bad, `{"name": "free"}`)
			if status != http.StatusBadRequest || !strings.Contains(body, `"field":"Sema-Under"`) {
				t.Errorf("%q: got %d %s, want 400", bad, status, body)
			}
		}
	})
}
