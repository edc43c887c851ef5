package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

const (
	textAttempt     = `, "attempt": "x"`
	numberedAttempt = `, "client": "c", "attempt": "1", "lowestOpen": 1`
)

// inBubbles runs a test in virtual time, with a new node for each set of acquire options.
func inBubbles(t *testing.T, options []string, test func(h *harness, options string)) {
	t.Parallel()
	for _, o := range options {
		t.Run(o, func(t *testing.T) { inBubble(t, Config{}, func(h *harness) { test(h, o) }) })
	}
}

// start sends an acquire in the background, and returns when it is blocked.
func (h *harness) start(body string) <-chan reply {
	done := make(chan reply, 1)
	go func() { done <- h.send(h.t.Context(), "POST", "/v1/acquire", body) }()
	synctest.Wait()
	return done
}

// holds reports whether owner holds lock "a".
func (h *harness) holds(owner string) bool {
	got, err := h.node.Get(h.t.Context(), sema.GetRequest{Name: "a", Holders: maxHolders})
	return err == nil && mayHold(got, owner)
}

// failNext fails the next request with err, after applying it if apply is set.
func (h *harness) failNext(apply bool, err error) {
	h.node.Intercept(func(_ context.Context, _ any, do func() error) error {
		h.node.Intercept(nil)
		if apply {
			_ = do() // the response is lost
		}
		return err
	})
}

// loseLeader rejects all requests as a node does that has waited for a leader in vain.
func (h *harness) loseLeader() {
	h.node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
		limit := 3 * time.Second
		if deadline, ok := ctx.Deadline(); ok {
			limit = min(limit, time.Until(deadline)*3/4)
		}
		select {
		case <-time.After(limit):
		case <-ctx.Done():
		}
		return &sema.NotLeaderError{}
	})
}

// waitFunc replaces the Wait method of a backend.
type waitFunc func(context.Context, wire.AcquireRequest, func(sema.Place)) (sema.Info, error)

type waitBackend struct {
	fakeBackend
	wait waitFunc
}

func (b waitBackend) Wait(ctx context.Context, req wire.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
	return b.wait(ctx, req, onPlace)
}

func (h *harness) replaceWait(wait waitFunc) {
	h.handler = New(Config{Backend: func(*http.Request) Backend { return waitBackend{fakeBackend{Node: h.node}, wait} }})
}

// interruptWaits makes waits end with an unknown outcome when the returned function is called, as at a leader change.
func (h *harness) interruptWaits() (interrupt func()) {
	var current atomic.Pointer[context.CancelFunc]
	h.replaceWait(func(ctx context.Context, req wire.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		current.Store(&cancel)
		return h.node.Wait(ctx, req, onPlace)
	})
	return func() { (*current.Load())() }
}

func TestGrantAtTheEndOfAWait(t *testing.T) {
	options := []string{"", textAttempt, numberedAttempt, numberedAttempt + `, "retry": true`}
	for _, o := range options {
		options = append(options, o+`, "permits": 2`)
	}
	inBubbles(t, options, func(h *harness, options string) {
		holder := `{"name": "a", "timeout": "1h"}`
		if strings.Contains(options, "permits") {
			holder = `{"name": "a", "timeout": "1h", "permits": 2}`
			h.want(200, "POST", "/v1/acquire", holder) // the oldest holder stays
		}
		token := h.want(200, "POST", "/v1/acquire", holder).str("token")
		var once sync.Once
		h.replaceWait(func(ctx context.Context, req wire.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
			if _, ok := ctx.Deadline(); ok && len(h.node.Line("a")) == 0 && !h.holds("me") {
				h.t.Error("the wait has a deadline, at which a leader would revoke the grant")
			}
			info, err := h.node.Wait(ctx, req, onPlace)
			once.Do(func() { h.want(200, "POST", "/v1/release", `{"name": "a", "token": "`+token+`"}`) })
			return info, err
		})
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "me", "wait": "1s"`+options+`}`)
		if !h.holds("me") {
			h.t.Error("the caller does not hold the lock")
		}
	})
}

func TestRejectedTextAttemptIsFinal(t *testing.T) {
	inBubbles(t, []string{"", `, "wait": "1s"`}, func(h *harness, wait string) {
		const body = `{"name": "a", "owner": "me", "attempt": "x"`
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "holder", "timeout": "1h"}`)
		h.replaceWait(func(ctx context.Context, req wire.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
			info, err := h.node.Wait(ctx, req, onPlace)
			if info.Status == sema.OwnedBySomeoneElse { // as a leader does
				return sema.Info{}, sema.ErrAttemptFinished
			}
			return info, err
		})
		for range 2 {
			r := h.want(409, "POST", "/v1/acquire", body+wait+`}`)
			if r.str("holder") != "holder" || len(h.node.Line("a")) != 0 {
				h.t.Errorf("got %s with the queue %q, want the holder and no waiter", r.text, h.node.Line("a"))
			}
		}
		h.node.End("a")
		h.want(409, "POST", "/v1/acquire", body+`}`)
		h.want(409, "POST", "/v1/acquire", body+`, "wait": "1m"}`)
		if h.holds("me") {
			h.t.Error("a late copy was granted")
		}
	})
}

func TestTextAttemptReclaimsAnExpiredLock(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1s"}`)
		time.Sleep(2 * time.Second)
		token := h.want(200, "POST", "/v1/acquire", `{"name": "a", "attempt": "x"}`).str("token")
		for _, wait := range []string{"", `, "wait": "1s"`} {
			if r := h.want(200, "POST", "/v1/acquire", `{"name": "a", "attempt": "x"`+wait+`}`); r.str("token") != token {
				t.Errorf("a copy got %s, want token %s", r.text, token)
			}
		}
		h.node.End("a")
		h.want(410, "POST", "/v1/acquire", `{"name": "a", "attempt": "x"}`)
	})
}

// Without Retry, a leader rejects an acquire from memory, even if the same attempt holds the lock.
func TestAttemptsOfCallersGoThroughTheLog(t *testing.T) {
	inBubbles(t, []string{"", textAttempt, numberedAttempt}, func(h *harness, attempt string) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a"`+attempt+`}`)
		if req := h.node.Requests()[0].(wire.AcquireRequest); req.Retry != (attempt != "") {
			h.t.Errorf("Retry is %v", req.Retry)
		}
	})
}

func TestAcquireSurvivesALostResponse(t *testing.T) {
	inBubbles(t, []string{"", `, "wait": "1m"`, textAttempt, numberedAttempt}, func(h *harness, options string) {
		h.failNext(true, fakenode.ErrLost)
		if r := h.want(200, "POST", "/v1/acquire", `{"name": "a"`+options+`}`); r.str("token") != "1" {
			h.t.Errorf("got %s, want the first grant", r.text)
		}
		retry, ok := h.node.Requests()[1].(wire.AcquireRequest)
		if !ok {
			retry = h.node.Requests()[1].(fakenode.Wait).AcquireRequest
		}
		if !retry.Retry {
			h.t.Error("the second try is not marked as a retry")
		}
	})
}

func TestAcquireWithoutAttemptIsUndoneIfItsOutcomeStaysUnknown(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.AcquireRequest); ok {
				return errors.Join(apply(), fakenode.ErrLost)
			}
			return apply()
		})
		h.want(503, "POST", "/v1/acquire", `{"name": "a", "owner": "me"}`)
		if h.holds("me") {
			t.Error("the lock is still held")
		}
	})
}

func TestFailedUndoLeavesTheOutcomeUnknown(t *testing.T) {
	for _, undoErr := range []error{fakenode.ErrLost, sema.ErrNoLeader, sema.ErrOverloaded, sema.ErrClosed,
		sema.ErrDenied, sema.ErrLimit, sema.ErrFull, sema.ErrNotFound} {
		t.Run(undoErr.Error(), func(t *testing.T) {
			inBubble(t, Config{}, func(h *harness) {
				h.node.Intercept(func(_ context.Context, req any, apply func() error) error {
					if _, ok := req.(wire.AcquireRequest); ok {
						return errors.Join(apply(), fakenode.ErrLost)
					}
					return undoErr
				})
				h.contains(h.want(504, "POST", "/v1/acquire", `{"name": "a"}`), "undoing the acquire also failed")
			})
		})
	}
}

func TestLongWaitIsRenewed(t *testing.T) {
	inBubbles(t, []string{"", textAttempt}, func(h *harness, attempt string) {
		h.replaceWait(func(ctx context.Context, req wire.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
			defer time.Sleep(20 * time.Second) // the grant is delayed
			return h.node.Wait(ctx, req, onPlace)
		})
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "wait": "1m"`+attempt+`}`)
		if left := time.Until(h.node.Holder("a").ExpiresAt); left != sema.DefaultTimeout {
			h.t.Errorf("the lock expires in %v, want the full TTL", left)
		}
	})
}

func TestFailedRenewalOfAGrantIsNotReportedAsNoEffect(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			h.loseLeader()
			return apply()
		})
		h.want(504, "POST", "/v1/acquire", `{"name": "a", "attempt": "x"}`)
	})
}

func TestRetriedReleaseDoesNotGuess(t *testing.T) {
	t.Parallel()
	for _, route := range []struct{ path, body string }{
		{"/v1/release", `{"name": "a", "token": "1"}`},
		{"/v1/release", `{"name": "a"` + numberedAttempt + `}`},
		{"/v1/force-release", `{"name": "a", "token": "1"}`},
	} {
		for _, tt := range []struct {
			name          string
			lost, applied bool
			err           error
			want          int
		}{
			{"held, request lost", false, false, fakenode.ErrLost, 200},
			{"held, response lost", false, true, fakenode.ErrLost, 504},
			{"lost, request lost", true, false, fakenode.ErrLost, 504},
			{"lost, election", true, false, &sema.NotLeaderError{}, 409},
		} {
			t.Run(fmt.Sprint(route, tt.name), func(t *testing.T) {
				inBubble(t, Config{}, func(h *harness) {
					h.want(200, "POST", "/v1/acquire", `{"name": "a"`+numberedAttempt+`}`)
					if tt.lost {
						h.node.End("a")
						h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "next"}`)
					}
					h.failNext(tt.applied, tt.err)
					h.want(tt.want, "POST", route.path, route.body)
				})
			})
		}
	}
}

func TestCallsAreRetriedAfterLeaderHangs(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		for _, r := range [][3]string{
			{"POST", "/v1/acquire", `{"name": "a"}`}, {"POST", "/v1/touch", `{"name": "a", "token": "1"}`}, {"GET", "/v1/get?name=a"},
			{"GET", "/v1/list"}, {"GET", "/v1/status"}, {"POST", "/v1/release", `{"name": "a", "token": "1"}`},
		} {
			h.node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
				h.node.Intercept(nil)
				<-ctx.Done()
				return &sema.OutcomeUnknownError{Cause: ctx.Err()}
			})
			h.want(200, r[0], r[1], r[2])
		}
	})
}

func TestReadsNeverHaveAnUnknownOutcome(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(context.Context, any, func() error) error { return fakenode.ErrLost })
		for _, path := range []string{"/v1/get?name=a", "/v1/list", "/v1/status"} {
			h.want(503, "GET", path, "")
		}
	})
}

func TestWaitKeepsItsPositionThroughAnElection(t *testing.T) {
	inBubbles(t, []string{"", textAttempt, numberedAttempt}, func(h *harness, attempt string) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1h"}`)
		second := h.otherNode(Config{})
		interrupt := h.interruptWaits()
		first := h.start(`{"name": "a", "owner": "first", "wait": "10m"` + attempt + `}`)
		second.start(`{"name": "a", "owner": "second", "wait": "10m"}`)
		outage := 2 * time.Second
		if attempt == "" { // this caller cannot move to another node
			outage = time.Minute
		}
		for range 2 {
			time.Sleep(time.Minute)
			h.node.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
			interrupt()
			time.Sleep(outage)
			h.node.Intercept(nil)
		}
		time.Sleep(time.Second)
		h.node.End("a")
		if r := <-first; r.status != 200 || !slices.Equal(h.node.Line("a"), []string{"second"}) {
			h.t.Errorf("got %d %s with the queue %q", r.status, r.text, h.node.Line("a"))
		}
	})
}

func TestWaitWithAttemptEndsAtANodeWithoutLeader(t *testing.T) {
	inBubbles(t, []string{textAttempt, numberedAttempt}, func(h *harness, attempt string) {
		body := `{"name": "a", "owner": "me", "wait": "10m"` + attempt + `}`
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1h"}`)
		interrupt := h.interruptWaits()
		waiting := h.start(body)
		time.Sleep(time.Minute)
		h.loseLeader()
		interrupt()
		for _, want := range []int{504, 503} { // the second request is never submitted
			began := time.Now()
			if r := <-waiting; r.status != want || time.Since(began).Round(time.Second) != leaderlessTime {
				h.t.Errorf("got %d %s after %v, want %d after %v", r.status, r.text, time.Since(began), want, leaderlessTime)
			}
			if want == 504 {
				waiting = h.start(body)
			}
		}
		if line := h.node.Line("a"); !slices.Equal(line, []string{"me"}) {
			h.t.Errorf("the queue is %q, want the position to be kept", line)
		}
	})
}

func TestNumberedWaitStaysQueuedBehindTheSameOwner(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "me", "timeout": "1h"}`)
		for _, retry := range []string{"", `, "retry": true`} {
			r := h.want(409, "POST", "/v1/acquire", `{"name": "a", "owner": "me", "wait": "1s"`+numberedAttempt+retry+`}`)
			if r.str("holderToken") != "1" || len(h.node.Line("a")) != 1 {
				t.Errorf("got %s with the queue %q", r.text, h.node.Line("a"))
			}
		}
	})
}

// After a 409, a client library lets its next waiter join the queue. That waiter would overtake one that is not queued.
func TestNumberedWaitIsQueuedEvenIfItEndsBeforeReachingTheLog(t *testing.T) {
	inBubbles(t, []string{numberedAttempt, numberedAttempt + `, "retry": true`}, func(h *harness, options string) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1h"}`)
		h.node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			h.node.Intercept(nil)
			<-ctx.Done()
			return &sema.OutcomeUnknownError{Cause: ctx.Err()}
		})
		h.want(409, "POST", "/v1/acquire", `{"name": "a", "owner": "me", "wait": "50ms"`+options+`}`)
		if queue := h.node.Line("a"); len(queue) != 1 {
			h.t.Errorf("got the queue %q, want the caller in it", queue)
		}
	})
}

// The node fills up during the wait, and does not recognize the attempt, as a lagging follower would not.
func TestNumberedWaitIsQueuedIfItsNodeBecomesFull(t *testing.T) {
	var options []string
	for _, retry := range []string{"", `, "retry": true`} {
		for _, request := range []string{`"holder"`, `"other"`, `"other", "also": [{"name": "b"}]`, `"lost"`} {
			options = append(options, `, "owner": `+request+retry)
		}
	}
	inBubbles(t, options, func(h *harness, options string) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "holder", "timeout": "1h"}`)
		tries := 0
		h.replaceWait(func(ctx context.Context, req wire.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
			if _, ok := ctx.Deadline(); ok {
				h.t.Error("the wait has a deadline, at which a leader would drop the waiter")
			}
			switch tries++; {
			case tries == 1 && req.Owner == "lost": // before it reaches the log
				<-ctx.Done()
				return sema.Info{}, &sema.OutcomeUnknownError{Cause: ctx.Err()}
			case tries > 1 && !req.Retry:
				return sema.Info{}, &sema.FullError{}
			case req.Retry && !req.Positions: // a leader reports no position
				onPlace = nil
			}
			req.Retry = false
			return h.node.Wait(ctx, req, onPlace)
		})
		r := h.want(409, "POST", "/v1/acquire", `{"name": "a", "wait": "50ms"`+numberedAttempt+options+`}`)
		if r.str("holderToken") != "1" || len(h.node.Line("a")) != 1 {
			h.t.Errorf("got %s with the queue %q, want the holder and one waiter", r.text, h.node.Line("a"))
		}
	})
}

func TestWaitWithAttemptEndsWithTheNode(t *testing.T) {
	inBubbles(t, []string{textAttempt, numberedAttempt}, func(h *harness, attempt string) {
		stopping, stop := context.WithCancel(h.t.Context())
		h = h.otherNode(Config{Stopping: stopping})
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1h"}`)
		waiting := h.start(`{"name": "a", "wait": "10m"` + attempt + `}`)
		stop()
		if r := <-waiting; r.status != 504 || len(h.node.Line("a")) != 1 {
			h.t.Errorf("got %d %s with the queue %q, want 504 and the position to be kept", r.status, r.text, h.node.Line("a"))
		}
	})
}

func TestResentAttemptRenewsItsGrant(t *testing.T) {
	inBubbles(t, []string{textAttempt, numberedAttempt + `, "retry": true`, numberedAttempt + `, "retry": true, "wait": "1s"`}, func(h *harness, options string) {
		body := `{"name": "a", "timeout": "10s"` + options + `}`
		h.want(200, "POST", "/v1/acquire", body)
		time.Sleep(4 * time.Second)
		h.want(200, "POST", "/v1/acquire", body)
		if left := time.Until(h.node.Holder("a").ExpiresAt); left != 10*time.Second {
			h.t.Errorf("the lock expires in %v, want the whole TTL", left)
		}
	})
}

func TestTextWaitAtAFullNodeIsDecidedByTheLog(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		const holder, late = `{"name": "a", "attempt": "holder", "wait": "1s"}`, `{"name": "a", "attempt": "late"`
		token := h.want(200, "POST", "/v1/acquire", holder).str("token")
		h.replaceWait(func(context.Context, wire.AcquireRequest, func(sema.Place)) (sema.Info, error) {
			return sema.Info{}, &sema.FullError{Of: "memory for waiters"}
		})
		h.want(200, "POST", "/v1/acquire", holder)
		h.want(429, "POST", "/v1/acquire", late+`, "wait": "1s"}`)
		h.want(200, "POST", "/v1/release", `{"name": "a", "token": "`+token+`"}`)
		h.want(409, "POST", "/v1/acquire", late+`}`)
	})
}

func TestFailedUndoAfterADisconnectIsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	ctx, disconnect := context.WithCancel(t.Context())
	disconnect()
	w := httptest.NewRecorder()
	response{status: 200, undelivered: func() error { return sema.ErrNoLeader }}.write(w, httptest.NewRequestWithContext(ctx, "POST", "/", nil))
	if w.Code != http.StatusGatewayTimeout {
		t.Errorf("got %d %s, want 504", w.Code, w.Body)
	}
}

func TestWaitEndsIfTheLeaderIsLostAfterTheGrant(t *testing.T) {
	inBubbles(t, []string{textAttempt, numberedAttempt + `, "retry": true`}, func(h *harness, options string) {
		h.replaceWait(func(ctx context.Context, req wire.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
			defer h.loseLeader()
			return h.node.Wait(ctx, req, onPlace)
		})
		began := time.Now()
		h.want(504, "POST", "/v1/acquire", `{"name": "a", "wait": "1m"`+options+`}`)
		if took := time.Since(began); took > leaderlessTime+minTryTime { // in virtual time
			h.t.Errorf("the response took %v", took)
		}
	})
}

// A try that timed out in the leader's backlog would start over at its end, and never complete.
func TestTimeoutGrowsWithTheLeadersBacklog(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		for i, backlog := range []time.Duration{tryTime / 2, tryTime * 3 / 4, 2 * tryTime} {
			h.node.Intercept(func(ctx context.Context, _ any, apply func() error) error {
				select {
				case <-time.After(backlog):
					return apply()
				case <-ctx.Done():
					return &sema.OutcomeUnknownError{Cause: ctx.Err()}
				}
			})
			h.want(200, "POST", "/v1/acquire", fmt.Sprintf(`{"name": "%d"}`, i))
		}
	})
}

func TestRetriesOfAllRequestsShareABudget(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		const requests = 200
		var tries atomic.Int64
		h.node.Intercept(func(context.Context, any, func() error) error {
			tries.Add(1)
			return sema.ErrOverloaded
		})
		var replies []<-chan reply
		for i := range requests {
			replies = append(replies, h.start(fmt.Sprintf(`{"name": "%d"}`, i)))
		}
		time.Sleep(maxPause/2 - time.Millisecond)
		if retries := tries.Load() - requests; retries < 20 || retries > 25 {
			h.t.Errorf("%d retries in a quarter of a second, want the burst of 20 and up to 5 more", retries)
		}
		h.node.Intercept(nil)
		for _, r := range replies {
			if got := <-r; got.status != 200 {
				h.t.Errorf("got status %d after the overload, want 200", got.status)
			}
		}
	})
}
