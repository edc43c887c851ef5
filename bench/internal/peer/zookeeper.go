//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/workload"
)

// zooKeeper is an ensemble of three ZooKeeper servers, from the libraries of java/bench.
type zooKeeper struct{}

// ZooKeeper returns the peer that Curator uses. It is not part of [All], because it has no Go client here.
func ZooKeeper() Peer { return zooKeeper{} }

func (zooKeeper) Name() string { return "zookeeper" }

func (zooKeeper) Columns(c workload.Case) []string { return columns(new(zooKeeperRunning).Variants(c)) }

func (zooKeeper) Find(ctx context.Context) (About, error) {
	text, err := proc.Run(ctx, java("org.apache.zookeeper.version.VersionInfoMain"))
	if err != nil {
		return About{}, fmt.Errorf("ZooKeeper: %w (run \"make bench-java\"): %w", ErrAbsent, err)
	}
	if match := regexp.MustCompile(`version (\S+)`).FindStringSubmatch(text); match != nil {
		text = match[1]
	}
	return About{Name: "ZooKeeper", Version: text,
		Settings: "three processes with the default heap of zkServer.sh; no admin server; otherwise default"}, nil
}

func (zooKeeper) Start(ctx context.Context, dir string, opts Options) (_ Running, err error) {
	ids := opts.nodeIDs()
	r := &zooKeeperRunning{endpoints: freeAddrs(len(ids))}
	config := zooKeeperConfig(r.endpoints)
	var specs []proc.Spec
	for i, id := range ids {
		file, err := writeZooKeeperFiles(filepath.Join(dir, id), i+1, config)
		if err != nil {
			return nil, err
		}
		specs = append(specs, java("-Xmx1000m", "org.apache.zookeeper.server.quorum.QuorumPeerMain", file))
	}
	if r.nodes, err = startNodes(ctx, specs); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err = until(ctx, "wait for ZooKeeper's leader", func() error {
		_, err := r.leader(ctx)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, r.crashed(), r.Stop())
	}
	return r, nil
}

// zooKeeperConfig returns the settings that all servers share. The times are those of zoo_sample.cfg.
func zooKeeperConfig(endpoints []string) string {
	config := "tickTime=2000\ninitLimit=10\nsyncLimit=5\nstandaloneEnabled=false\nadmin.enableServer=false\n"
	for i, endpoint := range endpoints {
		addrs := freeAddrs(2)
		_, electionPort, _ := strings.Cut(addrs[1], ":")
		config += fmt.Sprintf("server.%d=%s:%s;%s\n", i+1, addrs[0], electionPort, endpoint)
	}
	return config
}

// writeZooKeeperFiles creates the directory of a server, and returns the path of its configuration.
func writeZooKeeperFiles(dir string, id int, config string) (string, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, "myid"), fmt.Appendln(nil, id), 0o644); err != nil {
		return "", err
	}
	file := filepath.Join(dir, "zoo.cfg")
	return file, os.WriteFile(file, []byte(config+"dataDir="+dir+"\n"), 0o644)
}

type zooKeeperRunning struct {
	nodes
	endpoints []string
}

func (r *zooKeeperRunning) Stop() error { return r.stop() }

func (r *zooKeeperRunning) Variants(c workload.Case) []Variant {
	if c.Clients != workload.Java {
		return nil
	}
	return []Variant{{Column: "ZooKeeper", Target: func(ctx context.Context) (Target, error) {
		i, err := r.leader(ctx)
		return Target{"zookeeper", rotate(r.endpoints, i)}, err
	}}}
}

func (r *zooKeeperRunning) Pids(ctx context.Context) ([]int, error) {
	i, err := r.leader(ctx)
	return rotate(r.pids(), i), err
}

// leader returns the index of the leader. It fails unless every server is the leader or follows it.
func (r *zooKeeperRunning) leader(ctx context.Context) (int, error) {
	var modes []string
	for _, endpoint := range r.endpoints {
		mode, err := zooKeeperMode(ctx, endpoint)
		if err != nil {
			return 0, err
		}
		modes = append(modes, mode)
	}
	i := slices.Index(modes, "leader")
	if i < 0 {
		return 0, fmt.Errorf("no leader among %v", modes)
	}
	return i, nil
}

// zooKeeperMode returns "leader" or "follower", from the server's response to the command srvr.
func zooKeeperMode(ctx context.Context, endpoint string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", endpoint)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(stopTimeout)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, "srvr"); err != nil {
		return "", err
	}
	text, err := io.ReadAll(conn)
	if err != nil {
		return "", err
	}
	_, rest, found := strings.Cut(string(text), "Mode: ")
	if !found {
		return "", fmt.Errorf("%s is not ready: %q", endpoint, text)
	}
	mode, _, _ := strings.Cut(rest, "\n")
	return mode, nil
}
