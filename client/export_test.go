package client

import (
	"context"
	"reflect"
	"slices"
	"unsafe"

	"github.com/semanode/sema/internal/wire"
)

// Heartbeat renews the client's locks now.
func (c *Client) Heartbeat() (ok bool) {
	c.keepAlive.mu.Lock()
	due, number := c.keepAlive.beginHeartbeat()
	c.keepAlive.mu.Unlock()
	return c.keepAlive.heartbeat(context.Background(), due, number)
}

// StopRenewing performs the first step of Close: it stops renewing locks, but leaves the connections
// open.
func (c *Client) StopRenewing() { c.keepAlive.close() }

// SimulateSuspension makes the lock behave as if the machine had been suspended for longer than its
// TTL. It wakes no goroutine.
func (l *Lock) SimulateSuspension() {
	l.lease.Sent() // takes the lease's mutex before and after the write, for the race detector
	sent := reflect.ValueOf(l.lease).Elem().FieldByName("sent")
	reflect.NewAt(sent.Type(), unsafe.Pointer(sent.UnsafeAddr())).Elem().SetZero()
	l.lease.Sent()
}

// MaxRenewalBatch returns the largest number of locks that a client renews with one request.
func MaxRenewalBatch() int {
	shortest := &renewal{id: wire.HoldID{Name: "a"}}
	k := &keepAlive{batch: wire.MaxTouches}
	return k.batchSize(slices.Repeat([]*renewal{shortest}, wire.MaxTouches))
}

// The parts of Spread on which all clients must agree.
var (
	Assign       = assign
	GroupName    = groupName
	MemberOwner  = memberOwner
	HostChecksum = hostChecksum
)

// ProcessOf returns the parts of the process tag in a member's owner.
func ProcessOf(member string) (host string, pid int, nonce string) {
	p := processOf(member)
	return p.host, p.pid, p.nonce
}

// ThisProcessTag returns the tag of this process's members.
func ThisProcessTag() string { return thisProcess().tag() }
