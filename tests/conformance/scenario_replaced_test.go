//go:build linux

package conformance

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// In these scenarios another cluster takes over the client's endpoint. It is ready before the first cluster stops, so
// that no outage can end the holder's lease.

// strayReleaseDelay is how long the suite waits for a release that a client sends after it has reported its result.
const strayReleaseDelay = time.Second

// recreatedCluster: a holder whose name and token belong to another client in a new cluster reports the loss, and does
// not release that client's lock.
func recreatedCluster(s *scene) {
	const rival = "rival"
	// Two clusters grant the same first token if both start at one generation that is ahead of the clock.
	const generation = 200
	empty := s.saveBackup()
	next := s.startSuccessor(empty, generation)
	address := s.newMovableAddress()
	address.moveTo(s.startSuccessor(empty, generation))
	holder := address.newHolder()
	s.repeatToken(next.Observer(), holder.token(), rival)
	address.moveTo(next)

	holder.awaitLost().leave().awaitOutcome(protocol.Lost)
	s.sleep(strayReleaseDelay)
	lock := s.lockState(job)
	if len(lock.Holders) != 1 || lock.Holders[0].Owner != rival {
		s.failf("%s has released the lock of the new holder: the lock is %+v", holder.ID, lock)
	}
	if lock.Holders[0].RenewedAt.Equal(lock.Holders[0].CreatedAt) {
		s.failf("no renewal of %s has reached the new cluster", holder.ID)
	}
	s.must(next.Observer().Release(s.ctx, job, holder.token()))
}

// restoredCluster: a holder keeps its lock in a cluster that was restored from a backup, although that has a new ID.
func restoredCluster(s *scene) {
	address := s.newMovableAddress()
	holder := address.newHolder()
	address.moveTo(s.startSuccessor(s.saveBackup(), 0))

	holder.awaitRenewed()
	s.sleep(stopDelay) // the release would cancel a renewal whose response is still in transit
	holder.release()
}

// saveBackup backs up the scene's cluster, and returns the path of the file.
func (s *scene) saveBackup() string {
	backup := filepath.Join(s.dir, "backup")
	s.must(s.cluster.Observer().Save(s.ctx, backup))
	return backup
}

// startSuccessor restores a backup to another cluster of one node. With generation 0, its tokens continue from the clock.
func (s *scene) startSuccessor(backup string, generation int) *nodes.Cluster {
	dir := filepath.Join(s.dir, s.uniqueID("successor"))
	s.must(os.Mkdir(dir, 0o700))
	return s.startClusterWith(nodes.Config{Semanode: s.semanode, Dir: dir, Size: 1, RejectHTTP2: s.config.RejectHTTP2,
		Backup: backup, Generation: generation})
}

// repeatToken acquires the job at a node of a new cluster, whose first token must be the given one. The history checks do
// not see this lock, because their guarantees apply within one cluster.
func (s *scene) repeatToken(node *nodes.Node, want uint64, owner string) {
	token, err := node.Acquire(s.ctx, job, owner)
	s.must(err)
	if token != want {
		s.failf("the new cluster has granted token %d instead of %d", token, want)
	}
}

// movableAddress is an endpoint that leads to the only node of the scene's current cluster.
type movableAddress struct {
	scene  *scene
	proxy  *proxy.Proxy
	target atomic.Pointer[nodes.Node]
}

func (s *scene) newMovableAddress() *movableAddress {
	m := &movableAddress{scene: s}
	m.target.Store(s.cluster.Target())
	var err error
	m.proxy, err = proxy.Listen(loopback.FreeAddr(), func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", m.target.Load().Proxy.Addr())
	})
	s.must(err)
	s.onClose(m.proxy.Close)
	return m
}

// newHolder acquires the job with a client whose only endpoint is this address. That is the client's first grant.
func (m *movableAddress) newHolder() *acquisition {
	s := m.scene
	c := s.open(s.driver, []string{m.proxy.Addr()})
	holder := c.acquire(job, options{ttl: failoverTTL}).awaitAcquired()
	if s.config.RequireHTTP2 {
		c.warmUp()
	}
	return holder
}

// moveTo kills the scene's cluster and replaces it with another.
func (m *movableAddress) moveTo(next *nodes.Cluster) {
	s := m.scene
	m.target.Store(next.Target())
	s.must(s.cluster.Kill(s.ctx))
	s.cluster = next
}
