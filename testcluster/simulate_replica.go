package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/host/gate"
	"github.com/semanode/sema/internal/wakeup"
)

// Replica is one process of the program that [Simulate] runs. Simulate closes its client and its node.
type Replica struct {
	// ID names the replica's machine, and is the same after a restart. It is n1, n2 and so on for replicas that embed
	// a node, and c1, c2 and so on for the others.
	ID string
	// Client is the replica's client.
	Client *client.Client
	// Node is the embedded node, or nil if the replica is only a client.
	Node *cluster.Node

	actor   actor
	host    *replicaHost
	process *process
	exited  atomic.Bool
}

var errReplicaEnded = fmt.Errorf("testcluster: the replica was killed or has exited: %w", context.Canceled)

// Do runs an effect on a shared resource, such as a read, a write or a payment, and returns its error. It then runs
// [SimulateOptions.Check]. Effects run one at a time, so they need no mutex, and one must not wait for another or call
// Do. Keep a database transaction within one effect.
//
// Do may inject a fault just before the effect. After a pause, the effect still runs, like a request that was already
// in flight, so a fake store must check its context before Do and not in the effect. If the replica was killed, Do
// returns an error that wraps [context.Canceled], without running the effect.
//
// what names the effect in the timeline. Names that differ only in words with digits, such as "write account/1" and
// "write account/2", are one kind of effect. The kinds take turns at getting faults; see [SimulateOptions.Duration].
func (r *Replica) Do(what string, effect func() error) error {
	s := r.host.sim
	r.host.gate.Pass(nil)
	if r.exited.Load() || r.killed() {
		<-time.After(spinDelay)
		return errReplicaEnded
	}
	pending := s.intercept(r, what)
	defer close(pending.done)
	if !r.beginEffect() {
		return errReplicaEnded
	}
	defer func() { <-s.effectLock }()
	subject := fmt.Sprintf("the effect %q of %s", what, r.ID)
	watchdog := time.AfterFunc(s.patience(), func() {
		s.fail(fmt.Errorf("%s has not returned after %v: an effect must not call Do or wait for another effect", subject, s.patience()))
	})
	defer watchdog.Stop()
	err := s.call(subject, effect)
	violation := s.call("Check", s.opts.Check)
	s.recordEffect(pending, err, violation)
	return err
}

// beginEffect acquires the effect lock, unless the replica was killed.
func (r *Replica) beginEffect() bool {
	s := r.host.sim
	select {
	case s.effectLock <- struct{}{}:
	case <-s.ctx.Done():
		return false
	}
	if r.killed() {
		<-s.effectLock
		return false
	}
	return true
}

// killed reports whether the replica was killed. After a failure, all count as killed, so that the test can inspect
// the state that caused it.
func (r *Replica) killed() bool { return r.process.killed.Load() || r.host.sim.ctx.Err() != nil }

// replicaHost is a machine that runs the program. Only one goroutine may start, shut down and kill it.
type replicaHost struct {
	sim     *simulation
	id      string
	gate    *gate.Gate
	machine *machine // nil if the program embeds no node
	client  *Client  // nil if it does
	process *process // the most recent one
}

// process is the program from a start of its host until it is stopped or killed.
type process struct {
	cancel context.CancelFunc
	killed atomic.Bool
	done   chan struct{}
}

func (s *simulation) createHosts() (hosts []*replicaHost) {
	if !s.opts.ClientsOnly {
		for _, m := range s.c.machines {
			hosts = append(hosts, &replicaHost{sim: s, id: m.id, gate: &m.gate, machine: m})
		}
	}
	for range s.opts.Clients {
		cl := s.c.Client()
		hosts = append(hosts, &replicaHost{sim: s, id: cl.Name, gate: &cl.gate, client: cl})
	}
	return hosts
}

// start starts the node, if the host has one, and the program.
func (h *replicaHost) start() {
	ctx, cancel := context.WithCancel(h.sim.ctx)
	p := &process{cancel: cancel, done: make(chan struct{})}
	h.process = p
	if h.machine != nil {
		if err := h.sim.c.ensureRunning(h.machine); err != nil {
			h.sim.fail(err)
		}
	}
	go func() {
		defer close(p.done)
		for ctx.Err() == nil {
			if err := h.runProgram(ctx, p); err != nil && ctx.Err() == nil {
				h.sim.fail(err)
			}
			wakeup.Sleep(ctx, time.Second)
		}
	}()
}

// runProgram calls the program once, with a new client.
func (h *replicaHost) runProgram(ctx context.Context, p *process) (err error) {
	s := h.sim
	r := &Replica{ID: h.id, actor: actor{h.id}, host: h, process: p}
	if r.Node, r.Client, err = h.connect(p); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		r.exited.Store(true)
		err = r.Client.Close()
		cancel()
	}()
	s.record(&r.actor, "starts")
	_ = s.call("the program of "+h.id, func() error { // call reports a panic itself
		defer func() {
			if r.killed() {
				_ = recover() // a real process would not have run this code
			}
		}()
		s.program(ctx, r)
		return nil
	})
	h.gate.Pass(nil) // a paused process cannot exit
	if !p.killed.Load() {
		s.record(&r.actor, "exits")
	}
	return nil
}

func (h *replicaHost) connect(p *process) (*cluster.Node, *client.Client, error) {
	if h.machine == nil {
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := h.client.net.Dial(ctx, addr)
			if err == nil && p.killed.Load() {
				return nil, errors.Join(errReplicaEnded, conn.Close())
			}
			return conn, err
		}
		cl, err := h.sim.c.connect(h.client, endpoints(h.sim.c.IDs()), grpc.WithContextDialer(dial))
		return nil, cl, err
	}
	node := h.machine.running()
	if node == nil {
		return nil, nil, fmt.Errorf("the node of %s has stopped: the program must not close Replica.Node", h.id)
	}
	return node, node.Client(), nil
}

// stopProgram cancels a program's context, and waits for it to return.
func (h *replicaHost) stopProgram(p *process) {
	s := h.sim
	p.cancel()
	select {
	case <-p.done:
	case <-s.ctx.Done(): // the run has already failed
	case <-time.After(s.patience()):
		s.fail(fmt.Errorf("the program of %s has not returned %v after its context was canceled: "+
			"it must return when its context is done, even if Replica.Do keeps failing", h.id, s.patience()))
	}
}

// shutDown stops the program and then its node, as a deployment does.
func (h *replicaHost) shutDown() {
	h.stopProgram(h.process)
	if h.machine == nil {
		return
	}
	if err := h.machine.stop(); err != nil {
		h.sim.fail(fmt.Errorf("stopping the node of %s: %w", h.id, err))
	}
}

// kill ends the process as SIGKILL does. Goroutines cannot be killed, so it cuts them off from the cluster and from
// effects, and cancels their context. Deferred calls thus release no lock. They may keep trying, so kill does not wait.
func (h *replicaHost) kill() {
	p := h.process
	p.killed.Store(true)
	if h.machine != nil {
		h.gate.Shut() // keeps the node from committing anything until it is killed
		p.cancel()
		h.machine.kill(false)
	} else {
		h.client.net.Down()
		h.client.net.Up() // resets the connections
	}
	p.cancel()
	h.sim.stopping.Go(func() { h.stopProgram(p) })
}
