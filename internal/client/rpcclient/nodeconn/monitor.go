package nodeconn

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/lib/failpoint"
)

// checksPerProbe is the number of checks between two probes of a silent node. Queued waiters are silent for a long time,
// so they must not cause more probes. A new call triggers a probe at the next check.
const checksPerProbe = int(retry.ProbeInterval / retry.CheckInterval)

// A PendingFunc returns the number of pending calls, and a counter that increases with each new call.
type PendingFunc func() (calls int, started uint64)

// Watch registers a function that counts the calls that are multiplexed on one stream, which c cannot
// see. The caller must call [Check] whenever it starts such a call. Watch is not a method, because
// [Conn] is part of an exported type.
func Watch(c *Conn, multiplexed PendingFunc) { c.multiplexed.Store(&multiplexed) }

// Check starts the goroutine that monitors the connection, unless it is already running. The new call
// must already be counted as pending, or the goroutine could exit without seeing it.
func Check(c *Conn) {
	if c.checking.Load() || !c.checking.CompareAndSwap(false, true) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() == nil {
		c.wg.Go(c.run)
	}
}

// Backlog returns how much longer than usual a call may take because the node or this process is busy. It is zero unless
// responses have recently been slow.
func Backlog(c *Conn) time.Duration {
	return max(time.Duration(c.latency.usualSilence())*retry.CheckInterval, c.latency.calls.Backlog())
}

// ShareSlowCalls makes c use s. The wait in the leader's queue is the same through every node, so the
// connections of a client share one estimate. It must be called before c is used.
func ShareSlowCalls(c *Conn, s *retry.SlowCalls) { c.latency.calls = s }

// AddWaiters changes the number of pending calls that may have a queue position. While there are any, earlier load does not
// delay the detection of a silent node beyond [retry.WaiterSwitchTime].
func AddWaiters(c *Conn, n int64) { c.latency.waiters.Add(n) }

// Responded records how long the node took for a call. A fast response corrects the timeout from a slow handshake.
func Responded(c *Conn, took time.Duration) { c.latency.limitBase(took) }

// pending is the [PendingFunc] for all calls on the connection.
func (c *Conn) pending() (calls int, started uint64) {
	calls = int(c.calls.Load())
	started = c.started.Load()
	if multiplexed := c.multiplexed.Load(); multiplexed != nil {
		open, last := (*multiplexed)()
		calls += open
		started += last
	}
	return calls, started
}

// run monitors the connection until no calls are pending. It counts checks instead of measuring time,
// so that a process that was paused does not conclude that its nodes are dead.
func (c *Conn) run() {
	ticker := time.NewTicker(retry.CheckInterval)
	defer ticker.Stop()
	c.doubted.Store(false)
	received := c.received.Load()
	probedAt := uint64(0)        // probedAt is the value of started at the last probe
	silence := 0                 // in checks
	sinceProbe := checksPerProbe // in checks
	stride := 1                  // in checks
	for {
		if conn := c.current.Load(); conn != nil && c.needsMeasurement() {
			c.probe(conn, false)
		}
		// Thousands of idle checks would add to the load.
		if n := min(max(1, c.latency.toleratedSilence()+1-silence), checksPerProbe); n != stride {
			stride = n
			ticker.Reset(time.Duration(stride) * retry.CheckInterval)
		}
		select {
		case <-c.life.Done():
			return
		case <-ticker.C:
		}
		calls, started := c.pending()
		state := c.GetState()
		// If the state is Ready, gRPC has not noticed the close yet.
		lost := c.silent.Load() && (state == connectivity.Idle || state == connectivity.Ready)
		if lost {
			c.Connect() // gRPC keeps retrying after the first attempt
		}
		if calls == 0 && !lost {
			c.checking.Store(false)
			if calls, _ = c.pending(); calls == 0 || !c.checking.CompareAndSwap(false, true) {
				return
			}
		}
		silence += stride
		sinceProbe += stride
		now := c.received.Load()
		conn := c.current.Load()
		if now != received || calls == 0 || conn == nil {
			received = now
			silence = 0
			continue
		}
		doubted := c.doubted.Swap(false)
		justProbed := sinceProbe < checksPerProbe && started == probedAt
		if !doubted && (justProbed || !c.isOverdue(silence, received)) {
			continue
		}
		probedAt = started
		sinceProbe = 0
		c.probe(conn, doubted)
	}
}

// needsMeasurement reports whether to send a probe only to update the estimate of the latency.
func (c *Conn) needsMeasurement() bool { return c.remeasure.Swap(false) || c.latency.isDue() }

// isOverdue reports whether load cannot explain a silence of this many checks. received is the value of c.received
// at its start.
func (c *Conn) isOverdue(silence int, received uint64) bool {
	if silence <= c.latency.toleratedSilence() {
		return false
	}
	measureLag()
	return silence > c.latency.toleratedSilence() && c.received.Load() == received
}

// probe sends a health check and waits for its result. If no byte arrives for the probe timeout, or half of it if the
// node is doubted, the pending calls fail, so that they can try another node. The connection stays open for
// some seconds more, because a late response shows that the node is only busy, and reconnecting would add to its load.
func (c *Conn) probe(conn *watchedConn, doubted bool) {
	if failpoint.On(failpoint.SilentNodes) {
		return
	}
	timeout := func() time.Duration { // it grows if this process begins to lag
		if doubted {
			return c.latency.probeTimeout() / 2
		}
		return c.latency.probeTimeout()
	}
	began := time.Now()
	received := c.received.Load()
	ctx, cancel := context.WithCancel(c.life)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		var header metadata.MD
		_, err := healthv1.NewHealthClient(c.ClientConn).Check(ctx, &healthv1.HealthCheckRequest{}, grpc.Header(&header))
		DetectProxy(c, header)
		done <- err
	}()
	for silentSince, gaveUp := began, false; ; {
		deadline := silentSince.Add(timeout())
		if gaveUp && c.keepIfSilent {
			deadline = silentSince.Add(retry.MaxResponseTime)
		} else if gaveUp {
			deadline = silentSince.Add(retry.LateProbeTime)
		}
		select {
		case err := <-done:
			if err == nil {
				c.silent.Store(false)
				c.latency.observe(time.Since(began))
			}
			return
		case <-time.After(min(time.Until(deadline), retry.ProbeInterval)):
		}
		measureLag()
		switch now := c.received.Load(); {
		case now != received || c.current.Load() != conn: // the node is alive, or the connection is gone
			if time.Since(began) > retry.MaxResponseTime {
				cancel()
			}
			c.latency.atLeast(time.Since(began))
			received = now
			silentSince = time.Now()
			gaveUp = false
		case time.Now().Before(deadline):
		case time.Since(deadline) > timeout()/4: // this process was paused, and a response may be waiting to be read
			silentSince = time.Now()
		case gaveUp:
			silentSince = time.Now()
			if !c.keepIfSilent || c.calls.Load() == 0 { // the remaining calls are renewals
				c.closeSilent(conn)
			}
		case time.Since(silentSince) >= timeout():
			c.latency.atLeast(time.Since(began))
			c.latency.abandon()
			c.giveUpCalls(conn)
			silentSince = time.Now()
			gaveUp = true
		}
	}
}
