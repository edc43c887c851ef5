package rpcclient

import (
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire"
)

// An HTTP proxy forwards the probes of a connection to any healthy node, so they prove nothing about the node of a stream.
// Behind such a proxy, a stream therefore sends probes of its own, and fails if it stays silent.

// liveness tracks the silence of one gRPC stream. It is guarded by the Stream's mu.
type liveness struct {
	// silence is the sum of the check intervals since the last message. It ignores the clock, so that a process that was
	// paused does not conclude that its node is dead.
	silence   time.Duration
	heardAtID uint64        // the stream's lastID when that message arrived
	probeDue  bool          // the next message must include a probe
	resume    chan struct{} // not nil while the monitor waits for the next call
}

// callStarted wakes the monitor if it is idle.
func (l *liveness) callStarted() {
	if l.resume != nil {
		close(l.resume)
		l.resume = nil
	}
}

// mayBeProxied reports whether the gRPC streams of s need a monitor.
func (s *Stream) mayBeProxied() bool { return s.nodeConn != nil && !s.forwards }

// readHeader processes the response header of a stream that has received a message.
func (cs *clientStream) readHeader(st grpc.ClientStream) {
	header, _ := st.Header() // it preceded the message
	nodeconn.DetectProxy(cs.stream.nodeConn.Conn, header)
}

// monitor ends the stream if its node stops responding behind a proxy. The next call opens a new stream.
func (cs *clientStream) monitor() {
	conn := cs.stream.nodeConn.Conn
	select {
	case <-nodeconn.Proxied(conn):
	case <-cs.ctx.Done():
		return
	}
	pause := retry.CheckInterval
	for cs.awaitCalls() && wakeup.Sleep(cs.ctx, pause) {
		timeout := max(retry.WaiterProbeTimeout, nodeconn.ProbeTimeout(conn))
		pause = cs.checkSilence(timeout)
		if pause <= 0 {
			nodeconn.Remeasure(conn) // if all nodes are slow, the next stream needs more time
			cs.fail(nodeconn.ErrSilent)
			cs.cancel()
			return
		}
	}
}

// expectsMessage reports whether silence is a reason for a probe. Calls that have timed out count too, or a series of short
// calls would never leave a dead stream. The Stream's mu must be held.
func (cs *clientStream) expectsMessage() bool {
	return len(cs.open) > 0 || cs.liveness.heardAtID != cs.lastID
}

// awaitCalls blocks while the stream is idle. It returns false if the stream has ended.
func (cs *clientStream) awaitCalls() bool {
	cs.stream.mu.Lock()
	if cs.expectsMessage() {
		cs.stream.mu.Unlock()
		return true
	}
	resume := make(chan struct{})
	cs.liveness.resume = resume
	cs.stream.mu.Unlock()

	select {
	case <-resume:
		return true
	case <-cs.ctx.Done():
		return false
	}
}

// checkSilence counts one check, and sends a probe if one is due. It returns the pause before the next check, which is not
// positive if the probe has timed out.
func (cs *clientStream) checkSilence(timeout time.Duration) (pause time.Duration) {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	l := &cs.liveness
	if !cs.expectsMessage() {
		return retry.CheckInterval
	}
	if cs.mayBeFull() {
		timeout = retry.MaxResponseTime
	}
	l.silence += retry.CheckInterval
	if l.silence == retry.ProbeInterval {
		l.probeDue = true
		wakeup.Signal(cs.wake)
	}
	// The timeout must not be rounded down. The connection extends it only for responses that exceed all of it.
	left := retry.ProbeInterval + timeout - l.silence
	return min(left, retry.CheckInterval)
}

// mayBeFull reports whether the node may have stopped reading the stream, and so cannot respond to a probe. Waits do not
// count toward its limit. The Stream's mu must be held.
func (cs *clientStream) mayBeFull() bool {
	if cs.liveness.silence <= retry.ProbeInterval { // avoids scanning the calls of a healthy stream
		return false
	}
	calls := 0
	for _, p := range cs.open {
		if p.call.Method != wire.MethodWait {
			calls++
		}
	}
	return calls >= congested
}
