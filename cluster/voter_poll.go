package cluster

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
)

// voterPoll counts the other voters whose status meets a condition.
type voterPoll struct {
	membership *membershipView
	statuses   *statusClient
}

// count returns the number of voters, and how many of the other voters match.
func (p voterPoll) count(matches func(st sema.NodeStatus, reachable bool) bool) (voters, matching int) {
	ctx, cancel := context.WithTimeout(context.Background(), peerStatusTimeout)
	defer cancel()
	var matched atomic.Int64
	var wg sync.WaitGroup
	for _, server := range p.membership.latest().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		if server.ID == p.membership.self() {
			continue
		}
		wg.Go(func() {
			st, _, err := p.statuses.fetch(ctx, peerOf(server))
			if matches(st, err == nil && st.Err == "") {
				matched.Add(1)
			}
		})
	}
	wg.Wait()
	return voters, int(matched.Load())
}

// othersCanElect reports whether the other voters whose disks have not been slow recently form a majority. An election
// on slow disks can fail for longer than a TTL. One fast write proves nothing, because the latency of a throttled disk varies.
func (p voterPoll) othersCanElect() bool {
	voters, fast := p.count(func(st sema.NodeStatus, reachable bool) bool {
		isSlow := reportsDiskStall(st) || st.SlowDisk
		return reachable && !isSlow
	})
	return fast > voters/2
}
