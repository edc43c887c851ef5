package nodeconn

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/semanode/sema/internal/lib/failpoint"
)

// After a failed connection attempt, gRPC fails every call until a later attempt succeeds, and it
// waits a second or more between attempts. This file shortens that wait when the connection is needed.

// maxResetInterval limits how often calls reset the backoff, and thus the rate of connection
// attempts to a node that stays down. Each interval is shortened by a random amount of up to half.
const maxResetInterval = 250 * time.Millisecond

// Failing reports whether the last connection attempt failed.
func Failing(c *Conn) bool { return c.GetState() == connectivity.TransientFailure }

// Reconnect starts a connection attempt without waiting for the backoff, unless c is connected or an
// attempt is in progress. Call it when there is evidence that the node is up.
func Reconnect(c *Conn) {
	if failpoint.On(failpoint.KeepBackoff) {
		return
	}
	// The check also protects ResetConnectBackoff, which reads the set of subchannels without a lock.
	// That set changes while a channel leaves the idle state.
	if Failing(c) {
		c.ResetConnectBackoff()
	} else {
		c.Connect()
	}
}

// ConnectSoon is like [Reconnect], but rate-limited, so that it can be called for every request.
func (c *Conn) ConnectSoon() {
	if !Failing(c) {
		c.Connect()
		return
	}
	c.mu.Lock()
	due := !time.Now().Before(c.nextReset)
	if due {
		c.nextReset = time.Now().Add(maxResetInterval - rand.N(maxResetInterval/2))
	}
	c.mu.Unlock()
	if due {
		Reconnect(c)
	}
}

// AwaitReady waits until c is connected. It returns false if ctx is done or c is closed first.
func AwaitReady(ctx context.Context, c *Conn) bool {
	for {
		state := c.GetState()
		if state == connectivity.Ready || state == connectivity.Shutdown {
			return state == connectivity.Ready
		}
		c.ConnectSoon()
		// A failed attempt does not change the state, so reset the backoff again after a while.
		round, cancel := context.WithTimeout(ctx, maxResetInterval)
		c.WaitForStateChange(round, state)
		cancel()
		if ctx.Err() != nil {
			return false
		}
	}
}

// A Redialer is a [Dialer] whose pending dial can be restarted. A dial to a machine that was down or
// partitioned makes no progress until TCP retransmits, which takes a second or more.
//
// It supports one dial at a time, which is all that one gRPC subchannel needs.
type Redialer struct {
	dial Dialer

	mu     sync.Mutex
	cancel context.CancelFunc // cancels the latest dial
}

// NewRedialer returns a Redialer that connects with dial.
func NewRedialer(dial Dialer) *Redialer { return &Redialer{dial: dial, cancel: func() {}} }

// Dial connects to addr.
func (r *Redialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	for {
		attempt, cancel := context.WithCancel(ctx)
		r.mu.Lock()
		r.cancel = cancel
		r.mu.Unlock()
		conn, err := r.dial(attempt, addr)
		restarted := attempt.Err() != nil && ctx.Err() == nil
		cancel()
		if err == nil || !restarted {
			return conn, err
		}
	}
}

// Restart abandons the pending dial, if any, and dials again.
func (r *Redialer) Restart() {
	if failpoint.On(failpoint.KeepBackoff) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancel()
}
