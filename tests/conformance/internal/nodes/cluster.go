//go:build linux

// Package nodes runs a cluster of semanode processes on loopback and injects faults into it.
//
// Each node has two proxies: one for its peers and one for the client under test. The suite itself uses the HTTP
// API directly, so network faults never affect what it observes.
package nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/httpproxy"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/proc"
)

// maxIdleConns lets concurrent requests of the suite reuse their connections.
const maxIdleConns = 16

// Config describes a cluster.
type Config struct {
	Semanode string // path of the executable
	Dir      string // for data directories and logs
	Size     int
	// MaxMemory is the memory limit of each node. The default is the minimum, so that a few hundred waiters fill a node.
	MaxMemory string
	// RejectHTTP2 makes the proxies for the client under test accept only HTTP/1.1.
	RejectHTTP2 bool
	// Balancers is the number of load balancers in front of the nodes. If there are any, they are the only endpoints, and
	// every node advertises the address of the first, so that a leader hint cannot lead around them.
	Balancers int
	// HTTPBalancer is like one of Balancers, but it balances requests instead of connections, and checks health.
	HTTPBalancer bool
	// Advertise, if not empty, is the address that every node advertises instead of its proxy's.
	Advertise string
	// HTTPProxies puts a reverse proxy between each node and its proxy for the client under test.
	HTTPProxies bool
	// Metrics makes the nodes serve their metrics, which [Cluster.Commands] requires.
	Metrics bool
	// AccessTokens, if not empty, turns on access control. Each node accepts these tokens, and one for the suite.
	AccessTokens []string
	// IssuerKeys, if not empty, is a key set whose JWTs have the identity of AccessTokens. See package jwttest.
	IssuerKeys string
	// RequestRate, if not zero, gives AccessTokens a separate identity, which may send this many requests per second.
	RequestRate int
	// Backup is the path of a backup from which to restore the nodes. If it is empty, they start without data.
	Backup string
	// Generation is the --generation of that restore.
	Generation int
}

// Cluster is a running cluster.
type Cluster struct {
	nodes        []*Node // the target is first, the observer last
	balancers    []*Balancer
	httpBalancer *HTTPBalancer
	fillers      sync.WaitGroup
}

// Node is a member of a cluster.
type Node struct {
	ID string
	// Proxy carries all traffic between this node and the client under test.
	Proxy *proxy.Proxy
	// HTTPProxy is between Proxy and the node. It is nil unless [Config.HTTPProxies] is set.
	HTTPProxy *httpproxy.Proxy

	clientAddr, raftAddr string // behind the proxies
	advertised           string // the address in leader hints
	metricsAddr          string
	raftProxy            *proxy.Proxy
	args                 []string // the command line
	logPath              string
	process              *proc.Process
	transport            http.Transport

	// These are empty without access control.
	accessPath   string
	suiteToken   string
	clientTokens []string
	requestRate  int
	issuers      string // that section of the access file; empty without Config.IssuerKeys
}

// Start starts a cluster and waits until it grants locks. The caller must call Close, unless there is an error.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	c := &Cluster{}
	if err := c.start(ctx, cfg); err != nil {
		c.Close()
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, cfg Config) error {
	var peers []string
	for i := range cfg.Size {
		n := &Node{ID: fmt.Sprint("n", i+1), clientAddr: loopback.FreeAddr(), raftAddr: loopback.FreeAddr()}
		n.transport.MaxIdleConnsPerHost = maxIdleConns
		c.nodes = append(c.nodes, n)
		if err := n.listen(cfg); err != nil {
			return err
		}
		if cfg.RejectHTTP2 {
			n.Proxy.RejectHTTP2()
		}
		if cfg.Metrics || cfg.HTTPBalancer { // this port also serves the health checks
			n.metricsAddr = loopback.FreeAddr()
		}
		n.advertised = cmp.Or(cfg.Advertise, n.Proxy.Addr())
		peers = append(peers, n.ID+"="+n.raftProxy.Addr())
	}
	for range cfg.Balancers {
		if err := c.addBalancer(); err != nil {
			return err
		}
	}
	if cfg.HTTPBalancer {
		if err := c.addHTTPBalancer(cfg); err != nil {
			return err
		}
	}
	for _, n := range c.nodes {
		if err := n.start(ctx, cfg, peers); err != nil {
			return err
		}
	}
	if cfg.Backup != "" { // it has the feature level, and leaves the first token to the scenario
		return c.awaitCall(ctx, "list", nil)
	}
	return c.AwaitReady(ctx)
}

// AwaitReady waits until every node grants locks.
func (c *Cluster) AwaitReady(ctx context.Context) error {
	// A shared lock is granted only after the leader has enabled the current feature level.
	return c.awaitCall(ctx, "acquire", fields{"name": "ready", "shared": true, "timeout": "1h"})
}

// awaitCall waits until a call succeeds at every node, and the nodes advertise the right addresses.
func (c *Cluster) awaitCall(ctx context.Context, method string, request fields) error {
	for _, n := range c.nodes {
		if err := poll.Until(ctx, func(ctx context.Context) error { return n.call(ctx, method, request, nil) }); err != nil {
			return err
		}
	}
	return poll.Until(ctx, c.checkAdvertised)
}

func (c *Cluster) addBalancer() error {
	b, err := startBalancer(c.nodes)
	if err != nil {
		return err
	}
	c.balancers = append(c.balancers, b)
	for _, n := range c.nodes {
		n.advertised = c.Balancer().Proxy.Addr()
	}
	return nil
}

// checkAdvertised verifies that a leader hint cannot lead around a fault.
func (c *Cluster) checkAdvertised(ctx context.Context) error {
	status, err := c.Observer().Status(ctx)
	if err != nil {
		return err
	}
	for _, n := range c.nodes {
		if addr := status.Advertised[n.ID]; addr != n.advertised {
			return fmt.Errorf("%s advertises %q instead of %s", n.ID, addr, n.advertised)
		}
	}
	return nil
}

func (n *Node) listen(cfg Config) (err error) {
	target := n.clientAddr
	if cfg.HTTPProxies {
		if n.HTTPProxy, err = httpproxy.Listen(loopback.FreeAddr(), n.clientAddr); err != nil {
			return err
		}
		target = n.HTTPProxy.Addr()
	}
	if n.Proxy, err = proxy.ListenAndRecord(loopback.FreeAddr(), target); err != nil {
		return err
	}
	n.raftProxy, err = proxy.Listen(loopback.FreeAddr(), func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", n.raftAddr)
	})
	return err
}

func (n *Node) start(ctx context.Context, cfg Config, peers []string) error {
	member := []string{"--id", n.ID, "--data-dir", filepath.Join(cfg.Dir, n.ID), "--peers", strings.Join(peers, ",")}
	if cfg.Backup != "" {
		restore := []string{"snapshot", "restore", cfg.Backup, "--generation", fmt.Sprint(cfg.Generation)}
		if err := runCommand(ctx, cfg.Semanode, append(restore, member...)...); err != nil {
			return err
		}
	}
	n.logPath = filepath.Join(cfg.Dir, n.ID+".log")
	n.args = []string{cfg.Semanode, "serve",
		"--raft-addr", n.raftAddr,
		"--raft-advertise", n.raftProxy.Addr(),
		"--grpc-addr", n.clientAddr,
		"--grpc-advertise", n.advertised,
		"--max-memory", cmp.Or(cfg.MaxMemory, "64MB"),
	}
	n.args = append(n.args, member...)
	if n.metricsAddr != "" {
		n.args = append(n.args, "--metrics-addr", n.metricsAddr)
	}
	if len(cfg.AccessTokens) > 0 {
		n.accessPath = filepath.Join(cfg.Dir, n.ID+".yaml")
		n.suiteToken = NewAccessToken()
		n.clientTokens = slices.Clone(cfg.AccessTokens)
		n.requestRate = cfg.RequestRate
		if err := n.trustKeys(cfg.IssuerKeys); err != nil {
			return err
		}
		if err := n.writeAccessFile(); err != nil {
			return err
		}
		n.args = append(n.args, "--access-file", n.accessPath)
	}
	return n.run()
}

func (n *Node) run() (err error) {
	n.process, err = proc.Start(proc.Command(n.args[0], n.args[1:]...), n.logPath)
	return err
}

// Close kills the nodes and closes their proxies.
func (c *Cluster) Close() {
	if c.httpBalancer != nil {
		c.httpBalancer.close()
	}
	for _, b := range c.balancers {
		b.Proxy.Close()
	}
	for _, n := range c.nodes {
		if n.process != nil {
			n.process.Kill()
		}
		for _, p := range []*proxy.Proxy{n.Proxy, n.raftProxy} {
			if p != nil {
				p.Close()
			}
		}
		if n.HTTPProxy != nil {
			n.HTTPProxy.Close()
		}
		n.transport.CloseIdleConnections()
	}
	c.fillers.Wait()
}

// Nodes returns all nodes. The target is first, and the observer last.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// Target returns the node that faults apply to. Without a balancer, it is the first of the Endpoints.
func (c *Cluster) Target() *Node { return c.nodes[0] }

// Observer returns the node that the suite uses. It differs from the target unless the cluster has only one node.
func (c *Cluster) Observer() *Node { return c.nodes[len(c.nodes)-1] }

// Balancers returns the load balancers.
func (c *Cluster) Balancers() []*Balancer { return c.balancers }

// Balancer returns the first load balancer, which must exist.
func (c *Cluster) Balancer() *Balancer { return c.balancers[0] }

// Endpoints returns the addresses for the client under test: those of the balancers, or else the proxies of the nodes.
func (c *Cluster) Endpoints() []string {
	if c.httpBalancer != nil {
		return []string{c.httpBalancer.front.Addr()}
	}
	var addrs []string
	for _, b := range c.balancers {
		addrs = append(addrs, b.Proxy.Addr())
	}
	if addrs != nil {
		return addrs
	}
	for _, n := range c.nodes {
		addrs = append(addrs, n.Proxy.Addr())
	}
	return addrs
}

// Role is the Raft role of a node.
type Role string

// The roles.
const (
	Leader   Role = "leader"
	Follower Role = "follower"
)

// SelectTarget makes a node with the given role the target. It reorders the nodes, so nothing may use the cluster concurrently.
func (c *Cluster) SelectTarget(ctx context.Context, role Role) error {
	return poll.Until(ctx, func(ctx context.Context) error {
		status, err := c.Observer().Status(ctx)
		if err != nil {
			return err
		}
		if status.Leader == "" {
			return errors.New("the cluster has no leader")
		}
		i := slices.IndexFunc(c.nodes, func(n *Node) bool { return (n.ID == status.Leader) == (role == Leader) })
		c.nodes[0], c.nodes[i] = c.nodes[i], c.nodes[0]
		return nil
	})
}
