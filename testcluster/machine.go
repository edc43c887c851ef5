package testcluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/host/gate"
	"github.com/semanode/sema/internal/host/memdisk"
	"github.com/semanode/sema/internal/host/memnet"
)

// machine is what a node runs on: a disk, clocks and a connection to the network. It outlives the node. The node
// reaches all of them through a gate, which is shut while the machine is paused.
type machine struct {
	id   string
	cfg  cluster.Config
	gate gate.Gate
	// logReader is shut while nobody reads the node's log output.
	logReader  gate.Gate
	net        *memnet.Host
	clock      *clock
	disk       *memdisk.Disk
	raftFaults *raftFaults
	// logReads can stop the goroutines that read raft's log in order to send it.
	logReads logReads
	// memory is how many bytes the node may use; 0 is no limit.
	memory atomic.Uint64
	// diskFaults counts the present faults of the disk that keep the node from serving.
	diskFaults atomic.Int32

	mu        sync.Mutex // guards what follows; not held while a node starts or ends
	node      *cluster.Node
	opening   *opening // a node that starts; nil if none does
	state     *fsm.Machine
	joinAddrs []string // of the other nodes, for a node that was replaced and has to join
	diskLoss
}

// opening is a start of a node that is under way.
type opening struct {
	cancel context.CancelFunc
	over   chan struct{}
}

// restart starts a node after the last one has ended. If that one ended by itself, it is cleaned up first.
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
	begun := &opening{cancel, make(chan struct{})}
	defer close(begun.over)
	cfg, err := m.beginStart(begun)
	if err != nil {
		return err
	}
	m.net.Up()
	node, err := cluster.Open(ctx, cfg)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.opening == begun {
		m.opening = nil
	}
	if err != nil {
		return fmt.Errorf("node %s: %w", m.id, err)
	}
	m.node = node
	return nil
}

// running returns the node, nil if there is none or it is ending.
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
		return nil // it is ending
	}
	return m.node
}

// replica returns the state machine of the newest node.
func (m *machine) replica() *fsm.Machine {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// cause returns why the node has ended by itself, or nil.
func (m *machine) cause() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.node == nil {
		return errors.New("the node was stopped")
	}
	return m.node.Err()
}

// beginStart records that a node is being started, and returns its configuration.
func (m *machine) beginStart(o *opening) (cluster.Config, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	cfg := m.cfg
	if len(m.joinAddrs) > 0 {
		cfg.Peers, cfg.Join = nil, m.joinAddrs
	}
	if m.lost && !m.shouldRun {
		return cfg, fmt.Errorf("node %s was stopped during startup", m.id)
	}
	m.opening = o
	return cfg, nil
}

// takeNode removes the node from the machine and returns it, nil if there is none.
func (m *machine) takeNode() *cluster.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	node := m.node
	m.node = nil
	return node
}

// abort ends a start that is under way, and waits for that. A machine whose disk was lost starts no node until replace
// is called again.
func (m *machine) abort(powerCut bool) {
	m.mu.Lock()
	m.shouldRun = false
	begun := m.opening
	m.mu.Unlock()
	if begun == nil {
		return
	}
	begun.cancel()
	m.net.Down()
	m.disk.Cut(!powerCut)
	m.gate.Open()
	<-begun.over
}

// stop closes the node as its operator would, if there is one.
func (m *machine) stop() error {
	m.abort(false)
	node := m.takeNode()
	if node == nil {
		return nil
	}
	m.gate.Open()
	return node.Close()
}

// kill ends the node at once. If only the process dies, the machine resets its connections. If the power is cut, it
// does not answer any more.
func (m *machine) kill(powerCut bool) memdisk.Lost {
	m.abort(powerCut)
	return m.end(powerCut)
}

// end kills a node that has started.
func (m *machine) end(powerCut bool) memdisk.Lost {
	node := m.takeNode()
	if node == nil {
		return memdisk.Lost{}
	}
	m.net.Down()
	gone := m.disk.Cut(!powerCut)
	m.gate.Open()      // so that its goroutines can end; they reach nothing any more
	m.logReader.Open() // the next node has a new reader
	node.Kill()
	if !powerCut {
		m.net.Up()
	}
	return gone
}

// votes reports whether the node serves and has a vote, as far as the machine knows.
func (m *machine) votes() bool { return m.serves() && !m.isLost() }

// serves reports whether the node serves, with a vote or without.
func (m *machine) serves() bool {
	return m.running() != nil && !m.gate.IsShut() && m.diskFaults.Load() == 0
}

// host is what the node runs on.
func (m *machine) host(onDisk bool) host.Host {
	h := host.Host{
		Network:       m.net,
		Clock:         m.clock,
		Memory:        m.memory.Load,
		WrapTransport: m.raftFaults.wrap,
		BeforeReadLog: m.logReads.pass,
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
