package testcluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memdisk"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/testcluster/internal/raftfault"
	"github.com/semanode/sema/testcluster/internal/simclock"
)

// machine simulates the disk, clocks and network interface that a node runs on, and survives restarts
// of the node. Every access to them passes a gate, which is shut while the machine is paused.
type machine struct {
	id   string
	cfg  cluster.Config // mu guards Host.Level
	gate gate.Gate
	// logReader is shut while the node's log output is blocked.
	logReader  gate.Gate
	net        *memnet.Host
	clock      *simclock.Clock
	disk       *memdisk.Disk
	raftFaults *raftfault.Injector
	logReads   raftfault.LogReads
	history    historyFaults
	// memory is the node's memory limit in bytes, or 0 for none.
	memory atomic.Uint64
	// diskFaults counts the active disk faults that keep the node from serving.
	diskFaults atomic.Int32

	mu        sync.Mutex // guards the fields below; not held while a node starts or stops
	node      *cluster.Node
	startup   *startup // non-nil while a node is starting
	state     *fsm.Machine
	joinAddrs []string // the other nodes' Raft addresses, once the node has to join as a new member
	observer  startObserver
	diskLoss
}

// A startObserver is called before a node starts. If the start succeeds, its result is called with the node, and must not
// block or call the machine.
type startObserver func() func(*cluster.Node)

func (m *machine) setStartObserver(observer startObserver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observer = observer
}

// observeStart calls the machine's observer, if it has one.
func (m *machine) observeStart() func(*cluster.Node) {
	m.mu.Lock()
	observer := m.observer
	m.mu.Unlock()
	if observer == nil {
		return func(*cluster.Node) {}
	}
	return observer()
}

// startup is a call of cluster.Open in progress.
type startup struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// restart starts a new node. If the previous one exited on its own, restart cleans it up first.
func (m *machine) restart(ctx context.Context) error {
	if m.running() == nil {
		m.end(false)
	}
	return m.start(ctx)
}

// start opens a node on the machine.
func (m *machine) start(ctx context.Context) error {
	if m.running() != nil {
		return fmt.Errorf("node %s is already running", m.id)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	begun := &startup{cancel, make(chan struct{})}
	defer close(begun.done)
	cfg, err := m.beginStart(begun)
	if err != nil {
		return err
	}
	started := m.observeStart()
	m.net.Up()
	node, err := cluster.Open(ctx, cfg)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.startup == begun {
		m.startup = nil
	}
	if err != nil {
		return fmt.Errorf("node %s: %w", m.id, err)
	}
	m.node = node
	m.history.nodeStarted(m.disk.Files())
	started(node)
	return nil
}

// running returns the node, or nil if there is none or it is shutting down.
func (m *machine) running() *cluster.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.node == nil {
		return nil
	}
	select {
	case <-m.node.Done():
		return nil
	default:
	}
	if m.node.Err() != nil {
		return nil
	}
	return m.node
}

// replica returns the state machine of the most recently started node.
func (m *machine) replica() *fsm.Machine {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// cause returns the reason why the node is not running, or nil if it is.
func (m *machine) cause() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.node == nil {
		return errors.New("the node was stopped")
	}
	return m.node.Err()
}

// beginStart records that a node is being started, and returns its configuration.
func (m *machine) beginStart(o *startup) (cluster.Config, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lost { // the cluster may have raised its feature level without this node
		m.cfg.Host.Level = 0
	}
	cfg := m.cfg
	if len(m.joinAddrs) > 0 {
		cfg.Peers = nil
		cfg.Join = m.joinAddrs
	}
	if m.lost && !m.shouldRun {
		return cfg, fmt.Errorf("node %s was stopped during startup", m.id)
	}
	m.startup = o
	return cfg, nil
}

// takeNode detaches the node from the machine and returns it, or nil if there is none.
func (m *machine) takeNode() *cluster.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	node := m.node
	m.node = nil
	return node
}

// abort cancels a startup in progress and waits for it to return. A machine that lost its disk then
// starts no node until replace is called again.
func (m *machine) abort(powerCut bool) {
	m.mu.Lock()
	m.shouldRun = false
	begun := m.startup
	m.mu.Unlock()
	if begun == nil {
		return
	}
	begun.cancel()
	m.net.Down()
	m.disk.Cut(!powerCut)
	m.gate.Open()
	<-begun.done
}

// stop shuts down the node gracefully, if there is one.
func (m *machine) stop() error {
	m.abort(false)
	node := m.takeNode()
	if node == nil {
		return nil
	}
	defer func() { m.history.nodeEnded(m.replica().Progress().Index) }()
	m.gate.Open()
	return node.Close()
}

// kill terminates the node immediately. If only the process dies, the machine resets its connections.
// After a power cut, the machine stops responding.
func (m *machine) kill(powerCut bool) (lostEntries int) {
	m.abort(powerCut)
	return m.end(powerCut)
}

// end kills the node, if one has finished starting.
func (m *machine) end(powerCut bool) (lostEntries int) {
	node := m.takeNode()
	if node == nil {
		return 0
	}
	m.net.Down()
	lostEntries = m.disk.Cut(!powerCut)
	m.gate.Open()      // lets its goroutines exit; the network and disk are already cut off
	m.logReader.Open() // the next process starts with unblocked output
	node.Kill()
	m.history.nodeEnded(m.replica().Progress().Index)
	if powerCut {
		m.history.powerCut(m.disk.Files(), m.replica().Progress().Index)
	} else {
		m.net.Up()
	}
	return lostEntries
}

// isVoter reports whether the node is serving and is not being replaced, which means that it is a voter.
func (m *machine) isVoter() bool { return m.isServing() && !m.isLost() }

// isServing reports whether the node is running, not paused and has a working disk. It may be a non-voter.
func (m *machine) isServing() bool {
	return m.running() != nil && !m.gate.IsShut() && m.diskFaults.Load() == 0
}

// host returns the machine's resources in the form that a node uses.
func (m *machine) host(onDisk bool) host.Host {
	h := host.Host{
		Network:       m.net,
		Clock:         m.clock,
		Memory:        m.memory.Load,
		WrapTransport: m.raftFaults.Wrap,
		BeforeReadLog: m.logReads.Pass,
		OnOpen: func(state *fsm.Machine) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.state = state
		},
	}
	if onDisk {
		h.WrapDisk = m.disk.Wrap
	} else {
		h.OpenDisk = m.disk.Open
	}
	return h
}
