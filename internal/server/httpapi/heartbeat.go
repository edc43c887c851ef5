package httpapi

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/semanode/sema"
)

// heartbeatHeader, with the value "1", requests heartbeats in the response to a wait. They show that the node which has
// the wait is alive. A separate probe cannot show that, because a load balancer may route it to another node.
const heartbeatHeader = "Sema-Heartbeat"

const (
	// firstHeartbeatDelay gives a lock that is free the time for an ordinary response.
	firstHeartbeatDelay = 250 * time.Millisecond
	heartbeatInterval   = time.Second
)

// The lines and header values that all heartbeat streams share. They must not be modified in place.
var (
	heartbeatWithLeader    = []byte(`{"leader":true}` + "\n")
	heartbeatWithoutLeader = []byte(`{"leader":false}` + "\n")

	ndjsonType  = []string{"application/x-ndjson"}
	noTransform = []string{"no-store, no-transform"} // a proxy that compresses the response would buffer it
	noBuffering = []string{"no"}
)

// serveAcquire serves an acquire, with heartbeats if the caller has requested them.
func (a *api) serveAcquire(w http.ResponseWriter, r *http.Request, req *acquireRequest) {
	if !a.sendsHeartbeats(r, req) {
		reply, err := a.acquire(r, req)
		a.respond(w, r, reply, err)
		return
	}
	ctx, disconnect := context.WithCancel(r.Context())
	defer disconnect()
	r = r.WithContext(ctx)

	stream := &heartbeatStream{api: a, w: w, r: r, client: req.Client, disconnect: disconnect}
	stream.start()
	reply, err := a.acquire(r, req)
	if begun := stream.stop(); !begun {
		a.respond(w, r, reply, err)
		return
	}
	if err != nil {
		reply = errorResponse(err)
	}
	reply.deliver(w, r, response.writeLine)
}

// sendsHeartbeats reports whether the response to an acquire may have heartbeats. Like leaderHeader, they are only for
// authenticated callers.
func (a *api) sendsHeartbeats(r *http.Request, req *acquireRequest) bool {
	requested := req.Wait > 0 && header(r, heartbeatHeader) == "1"
	return requested && a.Leader != nil && a.authenticated(r)
}

// heartbeatStream writes heartbeats to a response while its handler waits for the lock. It runs on a timer, so that a
// waiter needs no second goroutine. The handler must not use the response between start and stop.
type heartbeatStream struct {
	api        *api
	w          http.ResponseWriter
	r          *http.Request
	client     string // the client field of the request
	disconnect func() // ends the wait as if the caller had disconnected

	mu      sync.Mutex // held during a write
	timer   *time.Timer
	due     time.Time // of the next heartbeat
	begun   bool      // the header has been written
	stopped bool
}

func (s *heartbeatStream) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due = time.Now().Add(firstHeartbeatDelay)
	s.timer = time.AfterFunc(firstHeartbeatDelay, s.beat)
}

// stop ends the heartbeats, and reports whether the response has begun. It waits for a write in progress, which takes
// at most responseTime.
func (s *heartbeatStream) stop() (begun bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	s.timer.Stop()
	return s.begun
}

// beat sends one heartbeat and schedules the next.
func (s *heartbeatStream) beat() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return
	}
	if !s.begun {
		s.begun = true
		s.writeHeader()
	}
	line := heartbeatWithoutLeader
	if leader, _ := s.api.Leader(); leader.ID != "" {
		line = heartbeatWithLeader
	}
	if err := s.send(line); err != nil {
		s.disconnect()
		return
	}
	s.scheduleNext()
}

// scheduleNext keeps the heartbeats on a fixed schedule, because clients count them to detect a delay. It therefore
// catches up after a pause, unless that was so long that the client has left.
func (s *heartbeatStream) scheduleNext() {
	if time.Since(s.due) > responseTime {
		s.due = time.Now()
	}
	s.due = s.due.Add(heartbeatInterval)
	s.timer.Reset(time.Until(s.due))
}

func (s *heartbeatStream) writeHeader() {
	h := s.w.Header()
	h["Content-Type"] = ndjsonType
	h["Cache-Control"] = noTransform
	h["X-Accel-Buffering"] = noBuffering // for nginx
	s.api.reportLeader(s.w, s.r)
	setClientID(h, s.clientID())
	s.w.WriteHeader(http.StatusOK)
}

// clientID returns the client ID of a numbered attempt, or else the zero value.
func (s *heartbeatStream) clientID() sema.ClientID {
	if s.client == "" {
		return sema.ClientID{}
	}
	return numberedClient(s.api.Backend(s.r).Identity(), s.client)
}

// send writes and flushes a line. It fails if the caller has disconnected or has stopped reading.
func (s *heartbeatStream) send(line []byte) error {
	conn := http.NewResponseController(s.w)
	_ = conn.SetWriteDeadline(time.Now().Add(responseTime)) // fails only in tests without a connection
	if _, err := s.w.Write(line); err != nil {
		return err
	}
	if err := conn.Flush(); err != nil {
		return err
	}
	_ = conn.SetWriteDeadline(time.Time{}) // it cannot be extended once it has passed, as it may if the node is paused
	return nil
}

// writeLine writes the response as the last line of a heartbeat stream.
func (a response) writeLine(w http.ResponseWriter) error {
	e := encoders.Get().(*encoder)
	defer e.release()
	e.encode(resultJSON{Status: a.status, Body: expand(a.body), RetryAfter: a.retrySeconds()})
	line := e.out.Bytes()
	if a.status != http.StatusOK {
		line = hideToken(line)
	}
	_, err := w.Write(line)
	return err
}
