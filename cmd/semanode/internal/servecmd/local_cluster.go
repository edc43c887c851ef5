package servecmd

import (
	"cmp"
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

// localCluster is a cluster whose nodes all run in this process.
type localCluster struct {
	nodes []*cluster.Node // n1, n2, …
	addrs []string        // client addresses, as seen from this machine
	ended chan error      // receives the reason when a node stops; nil after Close or Kill
	watch sync.WaitGroup  // goroutines that send to ended
}

// openLocal starts a node for each peer, with its data in dir/ID, and waits for a leader. The nodes
// accept clients on the IP address listen. On error or cancellation, no node is left running.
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
			Insecure:    true, // for development only
			Peers:       peers,
			ClusterName: localClusterName,
			Logger:      logger.Named(peer.ID),
			MaxMemory:   memory,
			Page:        true,

			LogSegmentSize: 1 << 20, // enough for development
		}
		node, err := cluster.Open(ctx, cfg)
		if errors.Is(err, syscall.EADDRINUSE) { // the client port may be taken; try a free one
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

func withPort(host, addr string) string {
	_, port, _ := net.SplitHostPort(addr) // addr is valid
	return net.JoinHostPort(host, port)
}

// localPeers returns the members of the cluster in dir or, if there is none, of a new cluster with
// addresses from newAddr. nodes is the requested size; 0 means the existing size, or 3.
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
			return nil, exit.Usagef("%s contains a cluster of %d nodes, not %d: omit --nodes, or choose another directory",
				dir, len(founding.Peers), nodes)
		}
		return founding.Peers, nil
	}
	peers := make([]cluster.Peer, cmp.Or(nodes, 3))
	for i := range peers {
		peers[i] = cluster.Peer{ID: localID(i), Addr: newAddr()}
	}
	return peers, nil
}

func localID(i int) string { return "n" + strconv.Itoa(i+1) }

// Leader returns the leader, or nil.
func (l *localCluster) Leader() *cluster.Node {
	for _, node := range l.nodes {
		if node.IsLeader() {
			return node
		}
	}
	return nil
}

// Close closes all nodes concurrently and waits for them.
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
