package httpapi

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// attemptKinds has the request fields for each kind of attempt.
var attemptKinds = map[string]string{
	"none":     ``,
	"text":     `, "attempt": "x"`,
	"numbered": `, "client": "c", "attempt": "1", "lowestOpen": 1`,
}

const requestHeartbeats = heartbeatHeader + ": 1\r\n"

func selfAsLeader() (sema.Leader, bool) { return sema.Leader{ID: "n1"}, true }

func forEachAttemptKind(t *testing.T, test func(h *harness, attempt string)) {
	t.Parallel()
	for name, attempt := range attemptKinds {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Config{Leader: selfAsLeader}, func(h *harness) { test(h, attempt) })
		})
	}
}

// waitConn is a connection to a real HTTP server. It has little buffer space, so that the node's writes soon block if
// the test does not read.
type waitConn struct {
	t *testing.T
	net.Conn
	reader   *bufio.Reader
	response *http.Response
	body     *bufio.Reader
}

func (h *harness) connect() *waitConn {
	lis := bufconn.Listen(512)
	server := &http.Server{Handler: h.handler}
	go func() { _ = server.Serve(lis) }()
	conn, err := lis.Dial()
	testutil.Must(h.t, err)
	h.t.Cleanup(func() {
		conn.Close()
		server.Close()
	})
	return &waitConn{t: h.t, Conn: conn, reader: bufio.NewReader(conn)}
}

// acquire sends an acquire and reads the head of its response.
func (c *waitConn) acquire(protocol, headers, body string) *http.Response {
	c.t.Helper()
	_, err := fmt.Fprintf(c, "POST /v1/acquire %s\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s", protocol, headers, len(body), body)
	testutil.Must(c.t, err)
	c.response, err = http.ReadResponse(c.reader, nil)
	testutil.Must(c.t, err)
	c.body = bufio.NewReader(c.response.Body)
	return c.response
}

// waitForA starts a wait of one minute for the lock "a", with heartbeats.
func (c *waitConn) waitForA(fields string) *http.Response {
	c.t.Helper()
	return c.acquire("HTTP/1.1", requestHeartbeats, `{"name": "a", "owner": "waiter", "wait": "1m"`+fields+`}`)
}

func (c *waitConn) line() string {
	c.t.Helper()
	line, err := c.body.ReadString('\n')
	if err != nil {
		c.t.Fatalf("after %q: %v", line, err)
	}
	return strings.TrimSuffix(line, "\n")
}

// result skips the heartbeats, and returns the result. It checks that the body ends there.
func (c *waitConn) result() (r reply, retryAfter int) {
	c.t.Helper()
	r.text = c.line()
	for strings.HasPrefix(r.text, `{"leader":`) {
		r.text = c.line()
	}
	var result struct {
		Status     int
		Body       map[string]any
		RetryAfter int
	}
	testutil.Must(c.t, json.Unmarshal([]byte(r.text), &result))
	r.status = result.Status
	r.body = result.Body
	checkDocumented(c.t, "POST", "/v1/acquire", r.status, r.body)
	if rest, err := io.ReadAll(c.body); err != nil || len(rest) > 0 {
		c.t.Errorf("after the result: %q, %v", rest, err)
	}
	return r, result.RetryAfter
}

func (h *harness) holdA() {
	h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "token", "ttl": "1h"}`)
}

func TestHeartbeatsPrecedeTheGrant(t *testing.T) {
	forEachAttemptKind(t, func(h *harness, attempt string) {
		h.holdA()
		c := h.connect()
		began := time.Now()
		response := c.waitForA(attempt)
		for name, want := range map[string]string{
			"Content-Type": "application/x-ndjson", "Cache-Control": "no-store, no-transform", "X-Accel-Buffering": "no",
			"Sema-Leader": "self", "X-Content-Type-Options": "nosniff",
		} {
			if got := response.Header.Get(name); got != want {
				h.t.Errorf("%s = %q, want %q", name, got, want)
			}
		}
		for i := range 30 { // longer than a write deadline
			want := 250*time.Millisecond + time.Duration(i)*time.Second
			if line := c.line(); line != `{"leader":true}` || time.Since(began) != want {
				h.t.Fatalf("got %s after %v, want a heartbeat after %v", line, time.Since(began), want)
			}
		}
		h.node.End("a")
		released := time.Now()
		if r, _ := c.result(); r.status != 200 || r.str("owner") != "waiter" || time.Since(released) != 0 {
			h.t.Errorf("got %s after %v, want the grant at once", r.text, time.Since(released))
		}

		time.Sleep(20 * time.Second) // a late heartbeat would corrupt the next response
		if next := c.acquire("HTTP/1.1", "", `{"name": "a"}`); next.StatusCode != 409 || !h.holds("waiter") {
			h.t.Errorf("the next acquire on the connection got %s, want 409", next.Status)
		}
	})
}

func TestHeartbeatsPrecedeTheRefusal(t *testing.T) {
	forEachAttemptKind(t, func(h *harness, attempt string) {
		h.holdA()
		c := h.connect()
		c.waitForA(attempt)
		if r, _ := c.result(); r.status != 409 || r.str("holder") != "token" || strings.Contains(r.text, `"token"`) {
			h.t.Errorf("got %s, want a 409 without the text of a grant", r.text)
		}
	})
}

func TestHeartbeatStreamHasTheClientIDOfAnOrdinaryResponse(t *testing.T) {
	forEachAttemptKind(t, func(h *harness, attempt string) {
		h.caller = "anna"
		h.holdA()
		streamed := h.connect().waitForA(attempt).Header.Get("Sema-Client-Id")
		ordinary := h.want(409, "POST", "/v1/acquire", `{"name": "a"`+attempt+`}`).header.Get("Sema-Client-Id")
		if streamed != ordinary {
			h.t.Errorf("Sema-Client-Id = %q, want %q", streamed, ordinary)
		}
	})
}

func TestHeartbeatsReportTheLeader(t *testing.T) {
	var leaderless atomic.Bool
	leader := func() (sema.Leader, bool) {
		if leaderless.Load() {
			return sema.Leader{}, false
		}
		return sema.Leader{ID: "n2"}, false
	}
	inBubble(t, Config{Leader: leader}, func(h *harness) {
		h.holdA()
		c := h.connect()
		c.waitForA("")
		for _, hasLeader := range []bool{true, false, true} {
			leaderless.Store(!hasLeader)
			if got, want := c.line(), fmt.Sprintf(`{"leader":%t}`, hasLeader); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

// slowWriter is a connection whose writes take the given times.
type slowWriter struct {
	*httptest.ResponseRecorder
	delays []time.Duration
}

func (w *slowWriter) Write(line []byte) (int, error) {
	if len(w.delays) > 0 {
		time.Sleep(w.delays[0])
		w.delays = w.delays[1:]
	}
	return w.ResponseRecorder.Write(line)
}

func TestLateHeartbeatsKeepTheSchedule(t *testing.T) {
	inBubble(t, Config{Leader: selfAsLeader}, func(h *harness) {
		h.holdA()
		w := &slowWriter{httptest.NewRecorder(), []time.Duration{900 * time.Millisecond, 2500 * time.Millisecond}}
		h.handler.ServeHTTP(w, waitWithHeartbeats(""))
		if got := strings.Count(w.Body.String(), `{"leader":true}`); got != 60 {
			t.Errorf("got %d heartbeats in a minute, want 60", got)
		}
	})
}

func waitWithHeartbeats(fields string) *http.Request {
	body := strings.NewReader(`{"name": "a", "owner": "waiter", "wait": "1m"` + fields + `}`)
	request := httptest.NewRequest("POST", "http://localhost/v1/acquire", body)
	request.Header.Set(heartbeatHeader, "1")
	return request
}

func TestOrdinaryResponseHasNoHeartbeats(t *testing.T) {
	const wait = `{"name": "a", "wait": "1m"}`
	for name, test := range map[string]struct {
		cfg           Config
		headers, body string
		delay         time.Duration
	}{
		"not requested":     {Config{Leader: selfAsLeader}, "", wait, time.Second},
		"unknown value":     {Config{Leader: selfAsLeader}, heartbeatHeader + ": 0\r\n", wait, time.Second},
		"no wait":           {Config{Leader: selfAsLeader}, requestHeartbeats, `{"name": "a"}`, time.Second},
		"early result":      {Config{Leader: selfAsLeader}, requestHeartbeats, wait, 249 * time.Millisecond},
		"not authenticated": {Config{Leader: selfAsLeader, AccessControl: true}, requestHeartbeats, wait, time.Second},
		"not a node":        {Config{}, requestHeartbeats, wait, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, test.cfg, func(h *harness) {
				h.node.Intercept(func(context.Context, any, func() error) error {
					time.Sleep(test.delay)
					return sema.ErrDenied
				})
				response := h.connect().acquire("HTTP/1.1", test.headers, test.body)
				if got := response.Header.Get("Content-Type"); response.StatusCode != 403 || got != "application/json" {
					t.Errorf("got %s with %s, want an ordinary 403", response.Status, got)
				}
				time.Sleep(time.Minute)
			})
		})
	}
}

// By default, nginx forwards requests with HTTP/1.0, which has no chunks.
func TestHeartbeatsOverHTTP10(t *testing.T) {
	inBubble(t, Config{Leader: selfAsLeader}, func(h *harness) {
		h.holdA()
		c := h.connect()
		c.acquire("HTTP/1.0", requestHeartbeats+"Connection: keep-alive\r\n", `{"name": "a", "wait": "1m"}`)
		c.line()
		h.node.End("a")
		if r, _ := c.result(); r.status != 200 {
			t.Errorf("got %s, want the grant", r.text)
		}
	})
}

func TestShutdownEndsHeartbeatsWithAResult(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stopping, stop := context.WithCancel(t.Context())
		h := newHarness(t, Config{Leader: selfAsLeader, Stopping: stopping})
		h.holdA()
		c := h.connect()
		c.waitForA("")
		stop()
		if r, retryAfter := c.result(); r.status != 503 || r.error("code") != "CLOSED" || retryAfter != 1 {
			t.Errorf("got %s, want a 503 with retryAfter", r.text)
		}
	})
}

func TestWaitWithHeartbeatsEndsWithItsCaller(t *testing.T) {
	for name, leave := range map[string]func(*waitConn){
		"disconnects":   func(c *waitConn) { c.Close() },
		"stops reading": func(*waitConn) { time.Sleep(50 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Config{Leader: selfAsLeader}, func(h *harness) {
				h.holdA()
				c := h.connect()
				c.waitForA("")
				leave(c)
				synctest.Wait()
				if queue := h.node.Line("a"); len(queue) > 0 {
					t.Errorf("the queue still has %q", queue)
				}
			})
		})
	}
}

// lastWriteFails is a connection that breaks after the heartbeats.
type lastWriteFails struct{ *httptest.ResponseRecorder }

func (w lastWriteFails) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "status") {
		return 0, io.ErrClosedPipe
	}
	return w.ResponseRecorder.Write(line)
}

// Only the node can undo an acquire without an attempt. The caller can repeat the others, and receives the same grant.
func TestUndeliveredGrantAfterHeartbeats(t *testing.T) {
	forEachAttemptKind(t, func(h *harness, attempt string) {
		h.holdA()
		time.AfterFunc(2*time.Second, func() { h.node.End("a") })
		h.handler.ServeHTTP(lastWriteFails{httptest.NewRecorder()}, waitWithHeartbeats(attempt))
		if got, want := h.holds("waiter"), attempt != ""; got != want {
			h.t.Errorf("the waiter holds the lock: %t, want %t", got, want)
		}
	})
}
