package consensus

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A node may have acknowledged a leader just before it restarted. That leader may reject requests from
// its local state until its lease expires, so the node must not vote before then.
func TestNoVotesWithinLeaseAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		const electionTimeout = 10 * time.Second
		started := time.Now()
		trans := newTransport(raft.NewNetworkTransport(pipeStream{here, make(chan struct{})}, 0, time.Second, io.Discard), TransportConfig{ElectionTimeout: electionTimeout})
		defer trans.Wait()
		defer trans.Close()
		for _, candidate := range []any{new(raft.RequestPreVoteRequest), new(raft.RequestVoteRequest)} {
			trans.filter.dispatch(raft.RPC{Command: candidate})
		}
		for range 2 {
			<-trans.Consumer()
			if after, lease := time.Since(started), LeaseDuration(electionTimeout); after < lease {
				t.Errorf("a vote request reached raft %v after the start, want at least %v", after, lease)
			}
		}
	})
}
