package servecmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/network/loopback"
)

const (
	localClusterName = "dev"
	localHost        = "127.0.0.1"
	firstGRPCPort    = 7362 // port of node n1; n2 has the next one
	maxLocalNodes    = 9
)

// localCluster is a whole cluster in this process, on loopback.
type localCluster struct {
	nodes []*cluster.Node // n1, n2, …
	addrs []string        // where clients on this machine reach them
	ended chan error      // gets the reason for the end of each node, nil for Close and Kill
	watch sync.WaitGroup  // goroutines that wait for the end of nodes
}

// openLocal starts a node for each peer, with its data in dir/ID, and waits for a leader. Clients
// reach the nodes at the IP address listen. After an error, or if ctx ends, no node is left running.
func openLocal(ctx context.Context, dir, listen string, peers []cluster.Peer, logger hclog.Logger) (_ *localCluster, err error) {
	l := &localCluster{ended: make(chan error, len(peers))}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
		}
	}()
	memory := host.System().Memory() / uint64(len(peers)) // all nodes share the machine's memory
	for i, peer := range peers {
		cfg := cluster.Config{
			ID:          peer.ID,
			DataDir:     filepath.Join(dir, peer.ID),
			RaftAddr:    peer.Addr,
			GRPCAddr:    net.JoinHostPort(listen, strconv.Itoa(firstGRPCPort+i)),
			Insecure:    true, // for trying things out
			Peers:       peers,
			ClusterName: localClusterName,
			Logger:      logger.Named(peer.ID),
			MaxMemory:   memory,
			Page:        true,

			LogSegmentSize: 1 << 20, // enough for trying things out
		}
		node, err := cluster.Open(ctx, cfg)
		if errors.Is(err, syscall.EADDRINUSE) { // perhaps the port for clients
			cfg.GRPCAddr = withPort(listen, loopback.FreeAddr())
			node, err = cluster.Open(ctx, cfg)
		}
		if err != nil {
			return nil, fmt.Errorf("node %s: %w", peer.ID, err)
		}
		l.nodes = append(l.nodes, node)
		if net.ParseIP(listen).IsUnspecified() {
			l.addrs = append(l.addrs, withPort(localHost, cfg.GRPCAddr))
		} else {
			l.addrs = append(l.addrs, cfg.GRPCAddr)
		}
		l.watch.Go(func() {
			<-node.Done()
			l.ended <- node.Err()
		})
	}
	return l, l.nodes[0].WaitLeader(ctx)
}

// withPort returns the address of a host with the port of another address.
func withPort(host, addr string) string {
	_, port, _ := net.SplitHostPort(addr) // it is a valid one
	return net.JoinHostPort(host, port)
}

// localPeers returns the members of the cluster in dir or, if there is none, those of a new one
// with addresses from newAddr. nodes is the wanted number; 0 means as many as there are, or 3.
func localPeers(dir string, nodes int, newAddr func() string) ([]cluster.Peer, error) {
	if _, err := cluster.ReadFounding(dir); err == nil {
		return nil, exit.Usagef("%s is the data directory of a single node: choose another directory, or start that node with serve", dir)
	}
	for i := range maxLocalNodes {
		founding, err := cluster.ReadFounding(filepath.Join(dir, localID(i)))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return nil, err
		case nodes != 0 && nodes != len(founding.Peers):
			return nil, exit.Usagef("%s contains a cluster of %d nodes, not %d: omit --nodes, or choose another directory", dir, len(founding.Peers), nodes)
		}
		return founding.Peers, nil
	}
	if nodes == 0 {
		nodes = 3
	}
	peers := make([]cluster.Peer, nodes)
	for i := range peers {
		peers[i] = cluster.Peer{ID: localID(i), Addr: newAddr()}
	}
	return peers, nil
}

func localID(i int) string { return "n" + strconv.Itoa(i+1) }

// Endpoints returns the addresses for clients on this machine, in the order of the nodes.
func (l *localCluster) Endpoints() []string { return l.addrs }

// Leader returns the leader, nil if there is none.
func (l *localCluster) Leader() *cluster.Node {
	for _, node := range l.nodes {
		if node.IsLeader() {
			return node
		}
	}
	return nil
}

// Close closes all nodes at the same time, and waits for them.
func (l *localCluster) Close() error {
	errs := make([]error, len(l.nodes))
	var closing sync.WaitGroup
	for i, node := range l.nodes {
		closing.Go(func() { errs[i] = node.Close() })
	}
	closing.Wait()
	l.watch.Wait()
	return errors.Join(errs...)
}
