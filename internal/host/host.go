// Package host describes the machine that a node runs on: its network, its disk and its clocks. By
// default they are those of the operating system; package testcluster replaces them. The package is
// internal, because a lock service is only as safe as its disk, and nobody should replace that by
// accident.
package host

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/host/boottime"
)

// Host is a machine. Fields that are nil stand for the operating system's.
type Host struct {
	// Network connects nodes and clients.
	Network Network
	// OpenDisk opens the machine's disk, which replaces the data directory. It has everything that
	// was synced before, also by a node that was killed.
	OpenDisk func() (Disk, error)
	// WrapDisk, if set, wraps the disk in the data directory.
	WrapDisk func(Disk) Disk
	// DiskRoom returns how many bytes of the disk are free, and its size; both are 0 if they are
	// not known. If it is nil, the operating system is asked about the data directory, or nobody if
	// OpenDisk or WrapDisk is set.
	DiskRoom func() (free, size uint64)
	// Clock measures cluster time and wall-clock time. Raft's own timers do not use it.
	Clock Clock
	// Memory returns how many bytes of memory the node may use, 0 if that is not known. It is
	// called repeatedly, as the limit may change.
	Memory func() uint64
	// WrapTransport, if set, wraps raft's transport.
	WrapTransport func(raft.Transport) raft.Transport
	// BeforeReadLog is called by raft's goroutines before they read an entry of the log. It may
	// block, as if the goroutine were not scheduled.
	BeforeReadLog func(index uint64)
	// Level, unless zero, is the highest level of log entries that the node knows. Tests use it to
	// simulate older versions.
	Level int
	// OnOpen is called with the state machine before raft runs.
	OnOpen func(*fsm.Machine)
}

// Network is how a node connects to others and is connected to.
type Network interface {
	Listen(ctx context.Context, addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Disk keeps log, votes and snapshots. When a call returns without an error, its data is on stable
// storage.
type Disk interface {
	raft.LogStore
	raft.StableStore
	raft.SnapshotStore
	io.Closer
}

// Clock has the clocks of a machine.
type Clock interface {
	// Raw returns the time since some fixed point, at the machine's own rate. It is used for
	// everything that is compared with the time of other machines.
	Raw() time.Duration
	// Monotonic advances at the rate of the wall clock, which a time service may slew by up to a
	// tenth. Go's timers use the same rate.
	Monotonic() time.Duration
	// Wall returns the time of day without a monotonic reading. So the difference of two results
	// shows whether the clock was set.
	Wall() time.Time
}

// System returns the operating system's host, with Network, Clock and Memory.
func System() Host {
	return Host{Network: newTCP(), Clock: &systemClock{start: time.Now()}, Memory: memory.read}
}

// memory is the memory limit of the process, which all of its nodes share.
var memory systemMemory

// WithDefaults returns h with missing fields set to the operating system's.
func (h Host) WithDefaults() Host {
	system := System()
	if h.Network == nil {
		h.Network = system.Network
	}
	if h.Clock == nil {
		h.Clock = system.Clock
	}
	if h.Memory == nil {
		h.Memory = system.Memory
	}
	return h
}

type systemClock struct{ start time.Time }

// Raw implements [Clock].
func (*systemClock) Raw() time.Duration { return boottime.Raw() }

// Monotonic implements [Clock].
func (c *systemClock) Monotonic() time.Duration { return time.Since(c.start) }

// Wall implements [Clock].
func (c *systemClock) Wall() time.Time { return time.Now().Round(0) }
