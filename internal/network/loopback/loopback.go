// Package loopback provides free addresses on 127.0.0.1, for nodes that need to know each other's
// addresses before any of them listens.
package loopback

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
)

// Ports are taken from blocks. Each process reserves its own blocks by listening at their first
// ports for as long as it runs. So no other process takes the port of a node that is about to
// start, or to start again.
const (
	blockPorts = 128
	lowest     = 10_000
	blocks     = (lowestKept - lowest) / blockPorts

	lowestKept = 30_720
	kept       = 32_768 - lowestKept // below what systems give to outgoing connections
)

var reserved struct {
	sync.Mutex
	held      []net.Listener // the first port of each block that this process has
	next, end int            // ports of the latest that were not given out
}

// FreeAddr returns an address at which nobody listens, a different one each time. It stays reserved
// until this process ends.
func FreeAddr() string {
	reserved.Lock()
	defer reserved.Unlock()
	for {
		if reserved.next == reserved.end {
			first := takeBlock()
			reserved.next, reserved.end = first+1, first+blockPorts
		}
		addr := at(reserved.next)
		reserved.next++
		if lis, err := net.Listen("tcp", addr); err == nil {
			_ = lis.Close() // nobody has connected
			return addr
		}
	}
}

// takeBlock reserves a block and returns its first port. If all blocks are taken, which needs some
// hundred processes, it returns one that another process has reserved.
func takeBlock() int {
	first := rand.IntN(blocks)
	for i := range blocks {
		port := lowest + (first+i)%blocks*blockPorts
		if lis, err := net.Listen("tcp", at(port)); err == nil {
			reserved.held = append(reserved.held, lis)
			return port
		}
	}
	return lowest + first*blockPorts
}

var (
	drawnKept atomic.Int64
	firstKept = rand.IntN(kept)
)

// KeptAddr returns an address at which nobody listens, a different one each time, for a node that
// another process will start again later. [FreeAddr] never returns it.
func KeptAddr() string {
	for {
		addr := at(lowestKept + (firstKept+int(drawnKept.Add(1)))%kept)
		if lis, err := net.Listen("tcp", addr); err == nil {
			_ = lis.Close() // nobody has connected
			return addr
		}
	}
}

func at(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
