//go:build linux

package conformance

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// client is an instance of the client under test, inside a driver process.
type client struct {
	scene  *scene
	driver *driver.Driver
	id     string
}

// options are the options of an acquire. The zero value waits without limit for an exclusive lock with longTTL.
type options struct {
	ttl     time.Duration
	wait    time.Duration
	tryOnce bool
	permits int
	atLeast time.Duration
	atMost  time.Duration
	also    []protocol.Part
	oneOf   []string
	owner   string // the acquisition's ID if empty
	object  string
	block   protocol.Block
	resume  uint64

	windDown, checkEvery time.Duration
}

// newClient opens a client in the scene's first driver process.
func (s *scene) newClient() *client { return s.newClientIn(s.driver) }

func (s *scene) newClientIn(d *driver.Driver) *client {
	c := s.open(d, s.cluster.Endpoints())
	// With several nodes, a warm client could move to the leader, and a fault at its first endpoint would miss it.
	cannotMove := len(s.cluster.Nodes()) == 1 || s.cluster.HTTPBalancer() != nil
	if s.config.RequireHTTP2 && cannotMove {
		c.warmUp()
	}
	return c
}

func (s *scene) open(d *driver.Driver, endpoints []string) *client {
	return s.openWithToken(d, endpoints, "")
}

func (s *scene) openWithToken(d *driver.Driver, endpoints []string, accessToken string) *client {
	return s.openWith(d, protocol.Command{Endpoints: endpoints, AccessToken: accessToken})
}

// openWith opens a client with the settings of a command.
func (s *scene) openWith(d *driver.Driver, open protocol.Command) *client {
	c := &client{scene: s, driver: d, id: s.uniqueID("client")}
	open.Op = protocol.OpOpen
	open.Client = c.id
	s.must(d.Send(open))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = append(s.clients, c)
	return c
}

// warmUp uses the client until it acquires over HTTP/2, so that the scenario's faults apply to that path.
func (c *client) warmUp() {
	s := c.scene
	s.eventually(func(context.Context) error {
		a := c.acquire("warm-up", options{})
		a.release()
		for _, n := range s.cluster.Nodes() {
			if n.Proxy.SentOverHTTP2(a.Owner) {
				return nil
			}
		}
		return errors.New("the client does not acquire over HTTP/2")
	})
}

// copy returns a copy of the client, made by the means of its language.
func (c *client) copy() *client {
	clone := &client{scene: c.scene, driver: c.driver, id: c.scene.uniqueID("copy")}
	c.scene.must(c.driver.Send(protocol.Command{Op: protocol.OpCopy, Client: clone.id, From: c.id}))
	return clone
}

// acquire starts an acquisition and returns without waiting for it.
func (c *client) acquire(name string, opts options) *acquisition {
	s := c.scene
	id := c.scene.uniqueID("acquire")
	cmd := protocol.Command{
		Op:      protocol.OpAcquire,
		ID:      id,
		Client:  c.id,
		Name:    name,
		Owner:   cmp.Or(opts.owner, id),
		TTL:     protocol.ToMicros(cmp.Or(opts.ttl, longTTL)),
		Permits: opts.permits,
		AtLeast: protocol.ToMicros(opts.atLeast),
		AtMost:  protocol.ToMicros(opts.atMost),
		Also:    opts.also,
		OneOf:   opts.oneOf,
		Object:  opts.object,
		Block:   opts.block,
		Resume:  opts.resume,

		WindDown:   protocol.ToMicros(opts.windDown),
		CheckEvery: protocol.ToMicros(opts.checkEvery),
	}
	if opts.tryOnce || opts.wait > 0 {
		wait := protocol.ToMicros(opts.wait)
		cmd.Wait = &wait
	}
	a := s.newAcquisition(cmd)
	a.send = func(op protocol.Op) { s.must(c.driver.Send(protocol.Command{Op: op, ID: id})) }
	s.must(c.driver.Acquire(cmd, a.record))
	return a
}

// hold acquires free locks whose names start with the prefix, and waits until it has all of them.
func (c *client) hold(prefix string, count int, ttl time.Duration) []*acquisition {
	opts := options{ttl: ttl, tryOnce: true, checkEvery: 500 * time.Millisecond}
	if hasLongWindDown(c.scene.config) {
		opts.windDown = time.Second // leaves about the same renewal budget as the other clients have
	}
	locks := make([]*acquisition, count)
	for i := range locks {
		locks[i] = c.acquire(c.scene.uniqueID(prefix), opts)
	}
	for _, a := range locks {
		a.awaitAcquired()
	}
	return locks
}

// burstSize returns the number of acquisitions in a burst.
func (c *client) burstSize() int {
	if c.driver.Supports(protocol.FeatureBurst) {
		return 24
	}
	return 3
}

// rival starts an exclusive acquisition by the suite itself, over HTTP at the observer node. No fault applies to it.
// It produces the same events as a driver, so the checks treat both alike.
func (s *scene) rival(name string) *acquisition {
	node := s.cluster.Observer()
	id := s.uniqueID("rival")
	a := s.newAcquisition(protocol.Command{ID: id, Client: id, Owner: id, Name: name, TTL: protocol.ToMicros(longTTL)})
	a.send = func(protocol.Op) {
		token := a.awaitAcquired().token()
		left := protocol.Now()
		s.must(node.Release(s.ctx, name, token))
		a.record(protocol.Event{Type: protocol.EventEnded, Outcome: protocol.Released, At: left})
	}
	s.tasks.Go(func() {
		token, err := node.Acquire(s.ctx, name, id)
		s.must(err)
		a.record(protocol.Event{Type: protocol.EventAcquired, Token: token, At: protocol.Now()})
	})
	return a
}
