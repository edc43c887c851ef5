//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/overload/internal/busy"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// leaderTimeout limits the request for the leader of an idle cluster, or before a fault.
const leaderTimeout = 30 * time.Second

// setup describes a testbed.
type setup struct {
	name   string // appears in the log, and in the names of profiles and log directories
	system string
	locks  int    // number of Go holders
	tls    bool   // whether all connections use mutual TLS
	cores  string // a value of -cores
}

// testbed is a new cluster of three nodes and the processes that load it.
type testbed struct {
	*bench
	setup
	allCPUs  []int  // to restore after separate cores; otherwise nil
	nodeLogs string // directory of the nodes' logs; empty without -logs and -log-dir
	data     string // directory of the nodes
	cluster  peer.Cluster
	leader   int               // index of the last known leader
	killed   []int             // indexes of the nodes that a fault has killed
	gateway  *proc.Process     // nil unless the system is the gateway
	pprof    map[string]string // addresses for profiles, by server name; empty without -profile
	target   busy.Target
	holders  *busy.Holders
	scripts  []*busy.Script
	load     *busy.Load
}

// start starts a testbed with holders and without busy clients. The caller must call stop.
func (b *bench) start(ctx context.Context, s setup) (_ *testbed, err error) {
	t := &testbed{bench: b, setup: s, pprof: make(map[string]string)}
	if t.data, err = os.MkdirTemp(b.scratch, s.system); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, t.stop())
		}
	}()
	endpoints, err := t.startServers(ctx)
	if err != nil {
		return nil, err
	}
	t.target = busy.Target{Protocol: s.system, Endpoints: endpoints, TLS: t.cluster.ClientFiles()}
	if t.load, err = busy.StartLoad(ctx, t.target, b.Processes, s.cores == separateCores); err != nil {
		return nil, err
	}
	if t.holders, err = busy.StartHolders(ctx, t.target, s.locks, b.TTL); err != nil {
		return nil, err
	}
	return t, nil
}

// startServers returns the endpoints for clients.
func (t *testbed) startServers(ctx context.Context) (endpoints []string, err error) {
	p := t.sema
	if t.system == busy.Etcd {
		p = t.etcd
	}
	cpus, err := t.divideCPUs()
	if err != nil {
		return nil, err
	}
	if err := t.createLogDir(); err != nil {
		return nil, err
	}
	running, err := p.Start(ctx, t.data, peer.Options{TLS: t.tls, Profile: t.profile != "", CPUs: cpus, LogDir: t.nodeLogs})
	if err != nil {
		return nil, err
	}
	t.cluster = running.(peer.Cluster)
	if err := t.findLeader(ctx, leaderTimeout); err != nil {
		return nil, err
	}
	if profiler, ok := running.(peer.Profiler); ok && t.profile != "" {
		addrs, err := profiler.ProfileAddrs(ctx)
		if err != nil {
			return nil, err
		}
		for i, node := range t.nodes() {
			t.pprof[nodeName(node)] = addrs[i]
		}
	}
	switch t.system {
	case busy.Etcd: // etcd's client would connect to every endpoint
		return []string{t.cluster.Endpoints()[t.leader]}, nil
	case busy.Gateway:
		var flags []string
		if t.profile != "" {
			t.pprof[busy.Gateway] = loopback.FreeAddr()
			flags = []string{"--pprof-addr", t.pprof[busy.Gateway]}
		}
		var addr string
		t.gateway, addr, err = running.(peer.GatewayStarter).StartGateway(ctx, flags...)
		return []string{addr}, err
	}
	return t.cluster.Endpoints(), nil
}

// divideCPUs returns the CPUs of the servers, or nil if cores are shared. It moves this process to the other CPUs, so
// that the clients inherit those.
func (t *testbed) divideCPUs() (servers []int, err error) {
	if t.cores != separateCores {
		return nil, nil
	}
	if t.allCPUs, err = proc.CPUs(); err != nil {
		return nil, err
	}
	half := len(t.allCPUs) / 2
	return t.allCPUs[:half], proc.Pin(os.Getpid(), t.allCPUs[half:])
}

// findLeader updates t.leader. It leaves it unchanged if no node reports a leader in time.
func (t *testbed) findLeader(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for {
		leader, err := t.cluster.Leader(ctx)
		if err == nil {
			t.leader = leader
			return nil
		}
		if busy.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("find the leader: %w", err)
		}
	}
}

// nodes returns the indexes of the nodes, the leader's first.
func (t *testbed) nodes() []int { return []int{t.leader, (t.leader + 1) % 3, (t.leader + 2) % 3} }

func nodeName(index int) string { return fmt.Sprint("n", index+1) }

// server is a node or the gateway.
type server struct {
	name string
	*proc.Process
}

// servers returns the leader, the followers and any gateway, without the nodes that a fault has killed.
func (t *testbed) servers() (all []server) {
	for _, i := range t.nodes() {
		if !slices.Contains(t.killed, i) {
			all = append(all, server{nodeName(i), t.cluster.Node(i).Process})
		}
	}
	if t.gateway != nil {
		all = append(all, server{busy.Gateway, t.gateway})
	}
	return all
}

// crashed returns an error if a server has exited unexpectedly.
func (t *testbed) crashed() error {
	for _, s := range t.servers() {
		if err := s.Err(); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// collect adds what the busy clients have done since the previous call to tl.
func (t *testbed) collect(tl *timeline) error {
	record, err := t.load.Take()
	if err := errors.Join(err, t.crashed()); err != nil {
		return err
	}
	tl.add(record)
	return nil
}

// checkHolders stops the busy clients, so that even a collapsed cluster can respond, and then counts the lost locks.
func (t *testbed) checkHolders(ctx context.Context) (*busy.Losses, error) {
	if err := t.load.Stop(); err != nil {
		return nil, err
	}
	losses, err := t.holders.Check(ctx)
	if err != nil {
		return nil, err
	}
	return &losses, nil
}

// stop kills all processes and removes their data.
func (t *testbed) stop() error {
	var errs []error
	if t.logs && t.cluster != nil {
		errs = append(errs, t.printLogs())
	}
	if t.load != nil {
		errs = append(errs, t.load.Stop())
	}
	if t.holders != nil {
		errs = append(errs, t.holders.Kill())
	}
	for _, s := range t.scripts {
		errs = append(errs, s.Stop())
	}
	if t.gateway != nil {
		errs = append(errs, t.gateway.Kill())
	}
	if t.cluster != nil {
		errs = append(errs, t.cluster.Stop())
	}
	if t.allCPUs != nil {
		errs = append(errs, proc.Pin(os.Getpid(), t.allCPUs))
	}
	return errors.Join(append(errs, os.RemoveAll(t.data))...)
}
