//go:build linux

package nodes

import (
	"context"
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// AccessFile is a placeholder in [HostsConfig.Flags] for the path of an access file that admits [HostsConfig.AccessToken].
const AccessFile = "access.yaml"

// HostsConfig describes a cluster in which each node has its own IP address and the ports that the manual uses.
type HostsConfig struct {
	Semanode    string   // path of the executable
	Dir         string   // for data directories and logs
	Hosts       []string // IPv4 addresses in the suite's own network namespace
	AccessToken string   // for the suite and the clients under test
	Flags       []string // further flags of every node; see AccessFile
	// TLS is for the suite's own requests, if Flags enable TLS. Nodes with TLS advertise a closed port, so that no client can
	// bypass its endpoint.
	TLS *tls.Config
}

// StartOnHosts is like [Start], but the nodes have no proxies, so only the faults of a [Node] apply to them.
func StartOnHosts(ctx context.Context, cfg HostsConfig) (*Cluster, error) {
	c := &Cluster{}
	if err := c.startOnHosts(ctx, cfg); err != nil {
		c.Close()
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	return c, nil
}

func (c *Cluster) startOnHosts(ctx context.Context, cfg HostsConfig) error {
	var peers []string
	for i, host := range cfg.Hosts {
		n := cfg.newNode(fmt.Sprint("n", i+1), host)
		c.nodes = append(c.nodes, n)
		peers = append(peers, n.ID+"="+n.raftAddr)
	}
	for _, n := range c.nodes {
		n.args = slices.Concat([]string{cfg.Semanode, "serve",
			"--id", n.ID,
			"--data-dir", filepath.Join(cfg.Dir, n.ID),
			"--peers", strings.Join(peers, ","),
			"--raft-addr", n.raftAddr,
			"--grpc-addr", n.clientAddr,
			"--grpc-advertise", n.advertised,
			"--metrics-addr", n.metricsAddr,
		}, cfg.Flags)
		if i := slices.Index(n.args, AccessFile); i >= 0 {
			n.args[i] = n.accessPath
		}
		if err := n.writeAccessFile(); err != nil {
			return err
		}
		if err := n.run(); err != nil {
			return err
		}
	}
	return c.AwaitReady(ctx)
}

func (cfg HostsConfig) newNode(id, host string) *Node {
	n := &Node{
		ID:          id,
		clientAddr:  host + ":7362",
		advertised:  host + ":7362",
		raftAddr:    host + ":7373",
		metricsAddr: host + ":7390",
		logPath:     filepath.Join(cfg.Dir, id+".log"),
		accessPath:  filepath.Join(cfg.Dir, id+".yaml"),
		suiteToken:  cfg.AccessToken,
	}
	if cfg.TLS != nil {
		n.advertised = host + ":1"
		n.transport.DialContext = (&tls.Dialer{Config: cfg.TLS}).DialContext
	}
	return n
}

// Hide restarts a node of [StartOnHosts] on other client and metrics ports, so that a proxy considers it down. Its peers
// and the suite still reach it. reveal restarts it on its usual ports. Neither waits until the node is ready.
func (n *Node) Hide() (reveal func() error, err error) {
	clientAddr := n.clientAddr
	metricsAddr := n.metricsAddr
	reveal = func() error { return n.restartAt(clientAddr, metricsAddr) }
	host, _, _ := strings.Cut(clientAddr, ":")
	return reveal, n.restartAt(host+":8362", host+":8390")
}

func (n *Node) restartAt(clientAddr, metricsAddr string) error {
	restart := n.Crash()
	n.clientAddr = clientAddr
	n.metricsAddr = metricsAddr
	n.args[slices.Index(n.args, "--grpc-addr")+1] = clientAddr
	n.args[slices.Index(n.args, "--metrics-addr")+1] = metricsAddr
	return restart()
}
