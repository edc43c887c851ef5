// Replicated is an application with three or more replicas. Each embeds a Sema node, and the elected replica runs
// the scheduled jobs. README.md shows how to start, add and remove replicas.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
)

var (
	id       = flag.String("id", "", "this replica's ID in -peers or -added")
	dataDir  = flag.String("data", "", "persistent data directory")
	httpAddr = flag.String("http", "127.0.0.1:8080", "address for /livez, /readyz, /metrics and /leader")
	grpcAddr = flag.String("grpc", "127.0.0.1:7362", "address for semanode commands, such as status and remove")
	peerList = flag.String("peers", "n1=127.0.0.1:7371,n2=127.0.0.1:7372,n3=127.0.0.1:7373", "Raft addresses of the initial replicas; never change this list")
	added    = flag.String("added", "", "Raft addresses of the replicas that were added later, in the format of -peers")
	ttl      = flag.Duration("ttl", 15*time.Second, "how long no job runs after the elected replica crashes")
)

var version = "dev" // set with -ldflags "-X main.version=v2"

func main() {
	flag.Parse()
	jobs := []job{
		{name: "report", schedule: gocron.CronJob("*/2 * * * * *", true), period: 2 * time.Second, work: work},
		{name: "cleanup", schedule: gocron.DurationJob(2 * time.Second), period: 2 * time.Second, work: work},
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, jobs); err != nil {
		log.Fatal(err)
	}
}

// work stands in for a real job, which must stop when ctx is done, and have its database check token before it
// reads or writes.
func work(ctx context.Context, token uint64) error {
	select {
	case <-time.After(100 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run runs one replica until ctx is done or its node fails. It stops the jobs first, then the campaign,
// the node, and finally the health checks.
func run(ctx context.Context, jobs []job, options ...gocron.SchedulerOption) (err error) {
	metrics := prometheus.NewRegistry()
	config, err := nodeConfig(metrics)
	if err != nil {
		return err
	}

	// Serve the health checks before Open, which can take a while. Until it returns, the replica is
	// live but not ready.
	var opened atomic.Pointer[cluster.Node]
	mux := http.NewServeMux()
	mux.Handle("/", cluster.NewHTTPHandler(opened.Load, metrics))
	listener, err := net.Listen("tcp", *httpAddr)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	defer server.Close()

	node, err := cluster.Open(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }() // transfers Raft leadership first
	opened.Store(node)
	c := node.Client()
	defer c.Close()

	// The campaign outlives ctx, so that running jobs can finish after a signal.
	election, err := c.Campaign(context.WithoutCancel(ctx), "myapp/leader", client.LockOptions{Owner: *httpAddr, TTL: *ttl})
	if err != nil {
		return err
	}
	mux.Handle("GET /leader", leaderHandler(election))
	scheduler, err := newScheduler(c, election, jobs, append(options, gocron.WithStopTimeout(*ttl))...)
	if err != nil {
		return err
	}
	scheduler.Start()

	select {
	case <-ctx.Done():
	case <-node.Done(): // for example because its disk failed
		err = node.Err()
	case err = <-served:
	}

	if stuck := scheduler.Shutdown(); stuck != nil {
		return errors.Join(err, stuck) // do not resign while a job may be running: let the term expire
	}
	resigning, cancel := context.WithTimeout(context.Background(), *ttl/3)
	defer cancel()
	if err := election.Close(resigning); err != nil {
		slog.Warn("failed to resign, the term will expire", "error", err)
	}
	return err
}

// nodeConfig returns the node's configuration. Addresses other than loopback also require TLS and
// PeerTLS; see docs/operating/security.md.
func nodeConfig(metrics prometheus.Registerer) (cluster.Config, error) {
	peers, err := cluster.ParsePeers(*peerList)
	if err != nil {
		return cluster.Config{}, err
	}
	all, err := cluster.ParsePeers(strings.TrimSuffix(*peerList+","+*added, ","))
	if err != nil {
		return cluster.Config{}, fmt.Errorf("-added: %w", err)
	}
	config := cluster.Config{
		ID: *id, DataDir: *dataDir, GRPCAddr: *grpcAddr, Peers: peers, Metrics: metrics, Version: version,
		Logger: hclog.New(&hclog.LoggerOptions{Name: "sema", Level: hclog.Warn}),
	}
	for _, peer := range all {
		if peer.ID == *id {
			config.RaftAddr = peer.Addr
		} else {
			config.Join = append(config.Join, peer.Addr) // used by a replica that is new or has lost its disk
		}
	}
	if config.RaftAddr == "" {
		return config, fmt.Errorf("-id %q is not in -peers %s: list a new replica in -added", *id, *peerList)
	}
	return config, nil
}

// leaderHandler responds with 200 on the elected replica, and with 503 and that replica's address on the others.
func leaderHandler(election *client.Election) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, token, ok := election.Term(); ok {
			fmt.Fprintln(w, "elected with token", token)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		if addr, err := election.Leader(ctx); err != nil {
			http.Error(w, "the leader is unknown: "+err.Error(), http.StatusServiceUnavailable)
		} else {
			http.Error(w, "the leader is "+addr, http.StatusServiceUnavailable)
		}
	}
}
