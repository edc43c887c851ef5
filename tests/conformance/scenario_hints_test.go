//go:build linux

package conformance

import (
	"os"
	"path/filepath"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
)

// leaderAddressOfAnotherCluster: a client of a follower stays in its cluster although the leader's advertised address leads
// to another. The scene's first cluster serves as that other one.
func leaderAddressOfAnotherCluster(s *scene) {
	config := nodes.Config{Semanode: s.semanode, Dir: filepath.Join(s.dir, "home"), Size: 3, RejectHTTP2: s.config.RejectHTTP2,
		Advertise: s.cluster.Target().Proxy.Addr()}
	s.must(os.Mkdir(config.Dir, 0o700))
	s.cluster = s.startClusterWith(config)
	s.must(s.cluster.SelectTarget(s.ctx, nodes.Follower))
	c := s.open(s.driver, s.cluster.Endpoints()[:1])

	holder := c.acquire(job, options{ttl: failoverTTL}).awaitAcquired()
	holder.awaitRenewed()
	waiter := c.acquire(job, options{ttl: failoverTTL})
	waiter.awaitQueued()
	holder.release()
	waiter.release()
}
