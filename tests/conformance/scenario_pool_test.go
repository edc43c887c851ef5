//go:build linux

package conformance

import (
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// rigs is the queue of the pool in these scenarios.
const rigs = "rigs"

func anyRig() options { return options{oneOf: []string{"rig/a", "rig/b"}} }

// fillPool acquires both members with single tries. Each try must report its own member and release the queue lock.
func (c *client) fillPool() (holders []*acquisition) {
	opts := anyRig()
	opts.tryOnce = true
	for range opts.oneOf {
		a := c.acquire(rigs, opts).awaitAcquired()
		c.scene.requireHolder(a)
		c.scene.awaitFree(rigs)
		holders = append(holders, a)
	}
	return holders
}

// awaitHead waits until the acquisition holds the queue lock of its pool.
func (a *acquisition) awaitHead() *acquisition {
	a.scene.awaitLock(a.Name, a.ID+" holding it", func(l nodes.Lock) bool {
		return len(l.Holders) == 1 && a.hasOwner(l.Holders[0].Owner)
	})
	return a
}

// poolAcrossFailover: callers keep their order when the leader is killed. The rival stands for a caller in another
// language, which shares the queue.
func poolAcrossFailover(s *scene) {
	c := s.newClient()
	holders := c.fillPool()
	first := c.acquire(rigs, anyRig()).awaitHead()
	rival := s.rival(rigs).awaitQueued()
	last := c.acquire(rigs, anyRig()).awaitQueued()

	s.must(s.cluster.Kill(s.ctx))
	s.releaseAll(holders)
	s.requireHolder(first.awaitAcquired())
	rival.awaitAcquired()
	s.requireQueue(time.Second, last) // although a member is free

	try := anyRig()
	try.tryOnce = true
	c.acquire(rigs, try).awaitOutcome(protocol.Busy)
	rival.release()
	s.requireHolder(last.awaitAcquired())
	first.release()
	last.release()
}

// poolBusy: a try reports that a full pool is busy, and waits that end together leave nothing behind.
func poolBusy(s *scene) {
	c := s.newClient()
	try := anyRig()
	wait := anyRig()
	try.tryOnce = true
	wait.wait = 2 * time.Second
	holders := c.fillPool()
	c.acquire(rigs, try).awaitOutcome(protocol.Busy)
	// On a busy machine, the last response can miss a client's time limit. Tests in virtual time check the outcome.
	giveUp := func() { c.acquire(rigs, wait).awaitOutcome(protocol.Busy, protocol.Unavailable) }
	s.concurrently(giveUp, giveUp, giveUp)
	s.releaseAll(holders)
}

// poolCanceled: a canceled caller leaves nothing behind, whether it is queued or polls the members.
func poolCanceled(s *scene) {
	c := s.newClient()
	holders := c.fillPool()
	head := c.acquire(rigs, anyRig()).awaitHead()
	c.acquire(rigs, anyRig()).awaitQueued().cancel().awaitOutcome(protocol.Canceled)
	head.cancel().awaitOutcome(protocol.Canceled)
	s.awaitFree(rigs)
	s.releaseAll(holders)
}
