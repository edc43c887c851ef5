// Package localcluster runs a cluster whose nodes are all in this process.
package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/lib/system/errno"
	"github.com/semanode/sema/internal/server/host"
)

const (
	Host      = "127.0.0.1" // the default of Config.Listen
	FirstPort = 7362        // the default client port of node n1
	MaxNodes  = 9

	readyTimeout = 10 * time.Second
)

var errNotReady = errors.New("the node is not ready")

// Config describes a cluster.
type Config struct {
	Dir    string // the data of each node is in Dir/ID
	Peers  []cluster.Peer
	Listen string // the IP address on which the nodes accept clients
	// Port is the client port of the first node, and the others have the following ones. A node whose port is in
	// use picks a free one, as all nodes do if Port is 0.
	Port   int
	Logger hclog.Logger          // optional
	Tune   func(*cluster.Config) // optional; changes the configuration of each node
}

// Cluster is a running cluster.
type Cluster struct {
	Nodes []*cluster.Node // n1, n2, …
	Addrs []string        // client addresses, as seen from this machine
	Ended chan error      // receives the reason when a node stops; nil after Close or Kill

	configs []cluster.Config
	watch   sync.WaitGroup // goroutines that send to Ended
}

// Open starts a node for each peer, and waits until the cluster is ready. On error or cancellation, no node is left running.
func Open(ctx context.Context, c Config) (_ *Cluster, err error) {
	// Nodes that cannot reach each other would wait for a leader forever.
	if err := loopback.Check(ctx); err != nil {
		return nil, err
	}
	l := &Cluster{Ended: make(chan error, len(c.Peers))}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
		}
	}()
	listen := cmp.Or(c.Listen, Host)
	memory := host.System().Memory() / uint64(len(c.Peers)) // all nodes share the machine's memory
	for i, peer := range c.Peers {
		cfg := cluster.Config{
			ID:          peer.ID,
			DataDir:     filepath.Join(c.Dir, peer.ID),
			RaftAddr:    peer.Addr,
			GRPCAddr:    net.JoinHostPort(listen, strconv.Itoa(c.Port+i)),
			Insecure:    true, // for development only
			Peers:       c.Peers,
			ClusterName: "dev",
			MaxMemory:   memory,
			Page:        true,

			LogSegmentSize: 1 << 20, // enough for development
		}
		cfg.Host.Dedicated = true
		if c.Logger != nil {
			cfg.Logger = c.Logger.Named(peer.ID)
		}
		if c.Tune != nil {
			c.Tune(&cfg)
		}
		var node *cluster.Node
		if c.Port != 0 {
			node, err = cluster.Open(ctx, cfg)
		}
		if c.Port == 0 || errno.Is(err, syscall.EADDRINUSE) {
			var free string
			if free, err = loopback.Reserve(); err != nil {
				return nil, fmt.Errorf("node %s: %w", peer.ID, err)
			}
			cfg.GRPCAddr = withPort(listen, free)
			node, err = cluster.Open(ctx, cfg)
		}
		if errors.Is(err, cluster.ErrDataMissing) {
			return nil, fmt.Errorf("node %s: %w. Do the same for the other nodes in %s", peer.ID, err, c.Dir)
		}
		if err != nil {
			return nil, fmt.Errorf("node %s: %w", peer.ID, err)
		}
		l.Nodes = append(l.Nodes, node)
		l.configs = append(l.configs, cfg)
		if net.ParseIP(listen).IsUnspecified() {
			l.Addrs = append(l.Addrs, withPort(Host, cfg.GRPCAddr))
		} else {
			l.Addrs = append(l.Addrs, cfg.GRPCAddr)
		}
		l.watch.Go(func() {
			<-node.Done()
			l.Ended <- node.Err()
		})
	}
	return l, l.awaitReady(ctx)
}

// awaitReady waits for a leader, and then for at most readyTimeout until all nodes are ready. Raft names a leader
// before its first commit, and until then the cluster reports that it has none.
func (l *Cluster) awaitReady(ctx context.Context) error {
	if err := l.Nodes[0].WaitLeader(ctx); err != nil {
		return err
	}
	limited, cancel := context.WithTimeoutCause(ctx, readyTimeout, errNotReady)
	defer cancel()
	for _, node := range l.Nodes {
		err := node.WaitReady(limited)
		if errors.Is(err, errNotReady) {
			return nil // a node that lost its data never becomes ready, but the others can serve clients
		}
		if err != nil {
			return fmt.Errorf("node %s: %w", node.ID(), err)
		}
	}
	return nil
}

// Restart replaces a node that has stopped with a new one on the same data. It must not run concurrently with other
// uses of the cluster, and Ended does not report the new node.
func (l *Cluster) Restart(ctx context.Context, stopped *cluster.Node) error {
	i := slices.Index(l.Nodes, stopped)
	node, err := cluster.Open(ctx, l.configs[i])
	if err != nil {
		return fmt.Errorf("node %s: %w", stopped.ID(), err)
	}
	l.Nodes[i] = node
	if err := node.WaitReady(ctx); err != nil { // the node may have no logger for the reason
		return fmt.Errorf("node %s is not ready (%s): %w", node.ID(), strings.Join(node.Unready(), "; "), err)
	}
	return nil
}

func withPort(host, addr string) string {
	_, port, _ := net.SplitHostPort(addr) // addr is valid
	return net.JoinHostPort(host, port)
}

// Peers returns the members of the cluster in dir or, if there is none, of a new cluster with
// addresses from newAddr. nodes is the requested size; 0 means the existing size, or 3.
func Peers(dir string, nodes int, newAddr func() (string, error)) ([]cluster.Peer, error) {
	if _, err := cluster.ReadFounding(dir); err == nil {
		return nil, exit.Usagef("%s is the data directory of a single node: choose another directory, or start that node with serve", dir)
	}
	for i := range MaxNodes {
		founding, err := cluster.ReadFounding(filepath.Join(dir, nodeID(i)))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return nil, err
		case nodes != 0 && nodes != len(founding.Peers):
			return nil, exit.Usagef("%s contains a cluster of %d nodes, not %d: omit --nodes, or choose another directory",
				dir, len(founding.Peers), nodes)
		}
		return founding.Peers, nil
	}
	peers := make([]cluster.Peer, cmp.Or(nodes, 3))
	for i := range peers {
		addr, err := newAddr()
		if err != nil {
			return nil, err
		}
		peers[i] = cluster.Peer{ID: nodeID(i), Addr: addr}
	}
	return peers, nil
}

func nodeID(i int) string { return "n" + strconv.Itoa(i+1) }

// Leader returns the leader, or nil.
func (l *Cluster) Leader() *cluster.Node {
	for _, node := range l.Nodes {
		if node.IsLeader() {
			return node
		}
	}
	return nil
}

// Close closes all nodes concurrently and waits for them.
func (l *Cluster) Close() error {
	errs := make([]error, len(l.Nodes))
	var closing sync.WaitGroup
	for i, node := range l.Nodes {
		closing.Go(func() { errs[i] = node.Close() })
	}
	closing.Wait()
	l.watch.Wait()
	return errors.Join(errs...)
}
