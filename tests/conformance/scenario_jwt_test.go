//go:build linux

package conformance

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/testutil/jwttest"
	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	// jwtLifetime is how long the nodes accept each JWT of a tokenFile. It exceeds renewalTTL, so a stall that lets a JWT
	// expire before its replacement would also cost a lock.
	jwtLifetime = 9 * time.Second
	// jwtRefresh is the interval at which a tokenFile gets a new JWT.
	jwtRefresh = time.Second
)

var issuerKey = jwttest.NewKey("first")

func withJWTs(balancers int) nodes.Config {
	return nodes.Config{AccessTokens: guarded.AccessTokens, IssuerKeys: jwttest.KeySet(issuerKey), Balancers: balancers}
}

// tokenFile is a file whose JWT is replaced regularly, until stop is called.
type tokenFile struct {
	scene   *scene
	path    string
	current atomic.Pointer[string]
	stop    context.CancelFunc
}

func (s *scene) newTokenFile() *tokenFile {
	for _, n := range s.cluster.Nodes() {
		s.must(n.AwaitAccepted(s.ctx, issuerKey.Sign(nil)))
	}
	ctx, stop := context.WithCancel(s.ctx)
	f := &tokenFile{scene: s, path: filepath.Join(s.dir, s.uniqueID("token")), stop: stop}
	f.replace()
	s.tasks.Go(func() {
		for s.sleep(jwtRefresh); ctx.Err() == nil; s.sleep(jwtRefresh) {
			f.replace()
		}
	})
	return f
}

func (f *tokenFile) replace() {
	token := issuerKey.AcceptedFor(jwtLifetime)
	f.scene.must(jwttest.Replace(f.path, token))
	f.current.Store(&token)
}

func (f *tokenFile) open(d *driver.Driver) *client {
	return f.scene.openWith(d, protocol.Command{Endpoints: f.scene.cluster.Endpoints(), TokenFile: f.path})
}

// awaitExpiry waits until the cluster rejects the file's present JWT, and calls check meanwhile.
func (f *tokenFile) awaitExpiry(check func()) {
	token := *f.current.Load()
	f.scene.eventually(func(ctx context.Context) error {
		check()
		if !f.scene.cluster.Observer().Rejects(ctx, token) {
			return errors.New("the JWT has not expired")
		}
		return nil
	})
}

// rotatedJWTs: a holder keeps its lock, a waiter its queue position and a watch continues, while several of their JWTs
// expire. The client's node is a follower, which forwards only the identity.
func rotatedJWTs(s *scene) {
	stalls := s.measureStalls()
	file := s.newTokenFile()
	watched := make(chan error, 1)
	if s.driver.Supports(protocol.FeatureWatch) {
		watcher := file.open(s.startDriver()) // a watch blocks its driver
		s.tasks.Go(func() { watched <- watcher.driver.WatchUntil(s.ctx, watcher.id, "last") })
	} else {
		watched <- nil
	}
	c := file.open(s.driver)
	holder := c.hold("held", 1, renewalTTL)[0]
	blocker := s.rival(job).awaitAcquired()
	first := c.acquire(job, options{}).awaitQueued()
	second := s.rival(job).awaitQueued()

	for range 2 { // together, these outlast a position that its waiter has abandoned at the first expiry
		file.awaitExpiry(func() {
			stalls.requireKept(holder)
			stalls.requireQueue(first, second)
		})
	}
	stalls.requireRenewed(holder)
	stalls.requireQueue(first, second)

	last := s.rival("last").awaitAcquired()
	s.must(<-watched)
	last.release()
	stalls.releaseKept(holder)
	blocker.release()
	first.release()
	second.release()
}

// expiredJWT: a JWT that is not replaced ends a lock, a wait and a watch, although their connections stay open.
func expiredJWT(s *scene) {
	file := s.newTokenFile()
	c := file.open(s.driver)
	holder := c.hold("held", 1, renewalTTL)[0]
	blocker := s.rival(job).awaitAcquired()
	waiter := c.acquire(job, options{}).awaitQueued().exemptFromFIFO()

	if s.driver.Supports(protocol.FeatureWatch) {
		watcher := file.open(s.startDriver())
		file.stop()
		if err := watcher.driver.WatchUntil(s.ctx, watcher.id, "never"); !errors.Is(err, driver.ErrWatchFailed) {
			s.failf("the watch returned %v, want its own failure", err)
		}
	}
	file.stop()
	holder.awaitLost().leave().awaitOutcome(protocol.Lost)
	waiter.awaitOutcome(protocol.Failed, protocol.Unavailable) // it cannot cancel its request, so the outcome may be unknown
	s.awaitLock(job, "an empty queue", func(l nodes.Lock) bool { return len(l.Queue) == 0 })
	s.rival(holder.Name).release()
	blocker.release()
}

// jwtRejectedByOneNode: new acquires and watches succeed if the client's first node rejects every JWT, as with a wrong
// clock. That node is the leader, so that hints lead back to it. A load balancer selects it for two connections.
func jwtRejectedByOneNode(s *scene) {
	file := s.newTokenFile()
	s.must(s.cluster.Target().RejectJWTs(s.ctx, issuerKey))
	open := func() *client {
		for _, b := range s.cluster.Balancers() {
			b.Rotate(s.cluster.Target(), s.cluster.Nodes()...)
		}
		return file.open(s.driver)
	}
	for _, opts := range []options{{tryOnce: true}, {}} {
		c := open()
		for i := range 3 {
			c.acquire(fmt.Sprint(job, i), opts).release()
		}
	}
	if s.driver.Supports(protocol.FeatureWatch) {
		s.must(s.driver.Watch(s.ctx, open().id))
	}
}
