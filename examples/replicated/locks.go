package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/transport/tlsfiles"
)

var logger = hclog.New(&hclog.LoggerOptions{Name: "sema", Level: hclog.Warn})

// An application uses locks until ctx is done. It stops its work and closes its elections before it returns.
type application func(ctx context.Context, c *client.Client) error

// withLocks runs app with a client, and adds /livez, /readyz and /metrics to mux. Only the replicas in -peers and -added
// embed a node, so that all others can start and stop without a membership change.
func withLocks(ctx context.Context, mux *http.ServeMux, app application) error {
	peers, err := cluster.ParsePeers(*peerList)
	if err != nil {
		return err
	}
	voters, err := cluster.ParsePeers(strings.TrimSuffix(*peerList+","+*added, ","))
	if err != nil {
		return fmt.Errorf("-added: %w", err)
	}
	if slices.ContainsFunc(voters, func(p cluster.Peer) bool { return p.ID == *id }) {
		return withNode(ctx, nodeConfig(peers, voters), mux, app) // cluster.Open and node.Client
	}
	return withClient(ctx, mux, app) // client.ConfigFromEnv and client.New
}

func nodeConfig(peers, voters []cluster.Peer) cluster.Config {
	config := cluster.Config{ID: *id, DataDir: *dataDir, GRPCAddr: *grpcAddr, Peers: peers, ClockTokens: *clockTokens, Logger: logger}
	for _, voter := range voters {
		if voter.ID == *id {
			config.RaftAddr = voter.Addr
		} else {
			config.Join = append(config.Join, voter.Addr) // used by a node that is new or has lost its disk
		}
	}
	config.ListenBeforeBootstrap = true // matters only if -peers lists a single node
	config.Version = version
	return config
}

// withNode runs app with the in-process client of a new node.
func withNode(ctx context.Context, config cluster.Config, mux *http.ServeMux, app application) error {
	// Serve the health checks before Open, which can take a while. Until it returns, the replica is
	// live but not ready.
	var opened atomic.Pointer[cluster.Node]
	metrics := prometheus.NewRegistry()
	config.Metrics = metrics
	mux.Handle("/", cluster.NewHTTPHandler(opened.Load, metrics))

	if *certDir != "" {
		ca := filepath.Join(*certDir, "ca.pem")
		cert := filepath.Join(*certDir, *id+".pem")
		key := filepath.Join(*certDir, *id+"-key.pem")
		peer, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Node, CA: ca, Cert: cert, Key: key, Logger: config.Logger})
		if err != nil {
			return err
		}
		defer peer.Close()
		server, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Server, CA: ca, Cert: cert, Key: key, Logger: config.Logger})
		if err != nil {
			return err
		}
		defer server.Close()
		config.PeerTLS = peer.Current
		config.TLS = server.Server() // requires client certificates, because CA is set
	}

	node, err := cluster.Open(ctx, config)
	if err != nil {
		return err
	}
	opened.Store(node) // for the health checks
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-node.Done() // for example because its disk failed
		cancel()
	}()

	c := node.Client()
	err = app(ctx, c) // returns after ctx is done
	return errors.Join(err, c.Close(), node.Close(), node.Err())
}

// withClient runs app with a client of the other replicas' nodes. The environment has their addresses and the TLS settings.
func withClient(ctx context.Context, mux *http.ServeMux, app application) error {
	config, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	config.Logger = logger
	c, err := client.New(config)
	if err != nil {
		return err
	}
	defer c.Close()
	slog.Info("not in -peers or -added, running as a client", "id", *id, "endpoints", config.Endpoints)

	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.Handle("GET /readyz", readyHandler(c))
	mux.Handle("GET /metrics", promhttp.Handler())
	return app(ctx, c)
}

// readyHandler responds with 200 if c can read from the cluster.
func readyHandler(c *client.Client) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		if _, err := c.Get(ctx, electionName); err != nil && !errors.Is(err, sema.ErrNotFound) {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}
