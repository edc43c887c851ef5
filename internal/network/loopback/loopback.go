// Package loopback provides free addresses on 127.0.0.1, for nodes that need to know each other's
// addresses before any of them listens.
package loopback

import (
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
)

// Ports are allocated in blocks. A process reserves a block by listening on its first port until the
// process exits. This stops other processes from taking the port of a node that is about to start or
// restart.
const (
	blockPorts = 128
	lowest     = 10_000
	blocks     = (lowestKept - lowest) / blockPorts

	lowestKept = 30_720
	keptPorts  = 32_768 - lowestKept // stays below the ephemeral port range
)

var reserved struct {
	sync.Mutex
	held      []net.Listener // the first port of each block that this process has reserved
	next, end int            // unused ports of the latest block
}

// FreeAddr returns an unused address, a different one each time. It stays reserved until this process
// exits.
func FreeAddr() string {
	reserved.Lock()
	defer reserved.Unlock()
	for {
		if reserved.next == reserved.end {
			first := reserveBlock()
			reserved.next = first + 1
			reserved.end = first + blockPorts
		}
		addr := at(reserved.next)
		reserved.next++
		if isFree(addr) {
			return addr
		}
	}
}

// reserveBlock reserves a block and returns its first port. If all blocks are taken, which requires
// over a hundred processes, it returns one that another process has reserved.
func reserveBlock() int {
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
	firstKept = rand.IntN(keptPorts)
)

// KeptAddr returns an unused address, a different one each time, for a node that another process will
// restart later. [FreeAddr] never returns it.
func KeptAddr() string {
	for {
		addr := at(lowestKept + (firstKept+int(drawnKept.Add(1)))%keptPorts)
		if isFree(addr) {
			return addr
		}
	}
}

// isFree reports whether a listener can be opened on addr.
func isFree(addr string) bool {
	// A process that is forked now would inherit the listener, and keep the port in use until its exec.
	if runtime.GOOS == "linux" { // elsewhere, package net may take this lock itself
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	lis, err := net.Listen("tcp", addr)
	if err == nil {
		_ = lis.Close() // it has no connections
	}
	return err == nil
}

func at(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
