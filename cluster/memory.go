package cluster

import (
	"cmp"
	"math"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

// The percentages of a node's memory that are available for each purpose. They add up to well below
// 100, because a follower briefly holds the state twice while it installs a snapshot, and Go's heap is
// larger than its live data.
const (
	stateShare = 40 // the replicated state
	waitsShare = 20 // calls that wait for a lock at this node
)

// minMemory is the memory that a node needs even with few locks.
const minMemory = 64_000_000

// Total returns the number of bytes that the node may use, or zero if that is unknown.
func (n *Node) maxMemory() uint64 { return cmp.Or(n.cfg.MaxMemory, n.cfg.Host.Memory()) }

// limitWaits limits the calls that may wait at this node according to its memory.
func (n *Node) limitWaits() {
	limit := n.maxMemory() / 100 * waitsShare
	if limit == 0 {
		limit = math.MaxInt64
	}
	n.waits.Bound(limit)
}

// ownCapacity returns this node's capacity and usage, and the cluster's limit as far as it is known.
func (n *Node) ownCapacity() transport.Room {
	r := transport.Room{State: n.machine.Bytes(), StateMost: n.maxMemory() / 100 * stateShare}
	if r.StateMost != 0 { // waiting calls are limited only if the state is
		r.Waits, r.WaitsMost = n.waits.Read()
	}
	r.DiskFree, r.DiskNeeded = n.diskRoom()
	r.Least, r.LeastOf = n.room.least()
	return r
}

// AcquireBytes estimates how much an acquire adds to the state: the lock or waiter, and the client's
// record. It errs on the high side.
func bytesOfAcquire(c *fsm.Command) int64 {
	return minAcquireBytes + int64(len(c.Name)+len(c.Owner)) + int64(fsm.TermsBytes(c.Terms))
}

const minAcquireBytes = 512
