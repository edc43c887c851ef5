// Package loopback provides free addresses on 127.0.0.1, for nodes that need to know each other's
// addresses before any of them listens.
package loopback

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Ports are allocated in blocks. A process reserves a block by listening on its first port until the
// process exits. This stops other processes from taking the port of a node that is about to start or
// restart.
const (
	blockPorts = 128
	lowest     = 10_128 // above 10080, to which browsers refuse to connect
	blocks     = (lowestKept - lowest) / blockPorts

	lowestKept = 30_720
	keptPorts  = 32_768 - lowestKept // stays below the ephemeral port range
)

// maxTries limits the search for a free port. An error may apply to one port or to all of them, and its
// code does not always show which: a security policy can deny either.
const maxTries = keptPorts

// connectTimeout limits [Check] if a firewall drops its packets.
const connectTimeout = 10 * time.Second

var reserved struct {
	sync.Mutex
	held      []net.Listener // the first port of each block that this process has reserved
	next, end int            // unused ports of the latest block
}

// Reserve returns an unused address, a different one each time. It stays reserved until this process
// exits. Reserve returns an error if this process cannot listen on 127.0.0.1.
func Reserve() (string, error) {
	return findFree(nextReservedPort, tryListen)
}

// FreeAddr is like [Reserve], but panics on error. It is for tests and benchmarks.
func FreeAddr() string {
	addr, err := Reserve()
	if err != nil {
		panic(err)
	}
	return addr
}

// nextReservedPort returns the next port of the latest block, and reserves a new block when necessary.
func nextReservedPort() int {
	reserved.Lock()
	defer reserved.Unlock()
	if reserved.next == reserved.end {
		first := reserveBlock()
		reserved.next = first + 1
		reserved.end = first + blockPorts
	}
	port := reserved.next
	reserved.next++
	return port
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

// PickKept returns an unused address, a different one each time, for a node that another process will
// restart later. [Reserve] never returns it. PickKept returns an error if this process cannot listen on
// 127.0.0.1.
func PickKept() (string, error) {
	return findFree(nextKeptPort, tryListen)
}

func nextKeptPort() int {
	drawn := int(drawnKept.Add(1))
	return lowestKept + (firstKept+drawn)%keptPorts
}

// findFree returns the first address for which try succeeds, or the last error after maxTries ports.
func findFree(nextPort func() int, try func(addr string) error) (string, error) {
	var err error
	for range maxTries {
		addr := at(nextPort())
		err = try(addr)
		if err == nil {
			return addr, nil
		}
	}
	return "", unusable("listen on", err)
}

// tryListen opens a listener on addr and closes it again.
func tryListen(addr string) error {
	// A process that is forked now would inherit the listener, and keep the port in use until its exec.
	if runtime.GOOS == "linux" { // elsewhere, package net may take this lock itself
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	lis, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	_ = lis.Close() // it has no connections
	return nil
}

// Check returns an error unless this process can listen on 127.0.0.1 and connect to its own listener.
// Listening alone proves too little: on Linux, it can succeed while the loopback interface is down.
func Check(ctx context.Context) error {
	lis, err := net.Listen("tcp", at(0))
	if err != nil {
		return unusable("listen on", err)
	}
	defer lis.Close()
	dialer := net.Dialer{Timeout: connectTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", lis.Addr().String())
	if err == nil {
		return conn.Close()
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return unusable("connect to", err)
}

// unusable adds the failed action and the likely fixes to err.
func unusable(action string, err error) error {
	const advice = "check that the loopback interface is up with this address, and that no sandbox or firewall blocks it"
	return fmt.Errorf("cannot %s 127.0.0.1: %w; %s", action, err, advice)
}

func at(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
