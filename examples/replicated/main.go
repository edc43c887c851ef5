// Replicated is an application with any number of replicas. Three of them embed a Sema node, the others connect to those
// as clients, and the elected replica runs the scheduled jobs. README.md shows how to start, scale and test it.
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
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/semanode/sema/client"
)

const electionName = "myapp/leader"

var (
	id       = flag.String("id", "", "this replica's ID; unless it is in -peers or -added, the replica is a client of $SEMANODE_ENDPOINTS")
	dataDir  = flag.String("data", "", "the node's persistent data directory")
	certDir  = flag.String("certs", "", "directory with ca.pem, ID.pem and ID-key.pem, which enable mutual TLS on the node")
	httpAddr = flag.String("http", "127.0.0.1:8080", "address for /livez, /readyz, /metrics and /leader")
	grpcAddr = flag.String("grpc", "127.0.0.1:7362", "the node's address for other replicas and semanode commands")
	peerList = flag.String("peers", "n1=127.0.0.1:7371,n2=127.0.0.1:7372,n3=127.0.0.1:7373", "Raft addresses of the initial nodes; never change this list")
	added    = flag.String("added", "", "Raft addresses of the nodes that were added later, in the format of -peers")
	ttl      = flag.Duration("ttl", 15*time.Second, "how long no job runs after the elected replica crashes")
	cleanup  = flag.Duration("cleanup", 2*time.Second, "interval of the cleanup job")

	clockTokens = flag.Bool("clock-tokens", false, "raise the small fencing tokens of an older cluster; cannot be undone")
)

var version = "dev" // set with -ldflags "-X main.version=v2"

func main() {
	flag.Parse()
	jobs := []job{
		{name: "report", schedule: gocron.CronJob("*/2 * * * * *", true), period: 2 * time.Second, work: work},
		{name: "cleanup", schedule: gocron.DurationJob(*cleanup), period: *cleanup, work: work},
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, jobs); err != nil {
		log.Fatal(err)
	}
}

// work stands in for a real job, which must stop when ctx is done, and have its database check token before it
// reads or writes.
func work(ctx context.Context, period string, token uint64) error {
	select {
	case <-time.After(100 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run runs one replica until ctx is done, or its node or HTTP server fails.
func run(ctx context.Context, jobs []job, options ...gocron.SchedulerOption) error {
	listener, err := net.Listen("tcp", *httpAddr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	mux := http.NewServeMux()
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	served := make(chan error, 1)
	go func() {
		served <- server.Serve(listener)
		cancel()
	}()

	err = withLocks(ctx, mux, func(ctx context.Context, c *client.Client) error {
		return runJobs(ctx, c, mux, client.LockOptions{Owner: *httpAddr, TTL: *ttl}, jobs, options...)
	})

	err = errors.Join(err, server.Close())
	if failure := <-served; !errors.Is(failure, http.ErrServerClosed) {
		return errors.Join(err, failure)
	}
	return err
}

// runJobs campaigns until ctx is done, and runs the jobs while this replica is elected. It is the same on every replica.
func runJobs(ctx context.Context, c *client.Client, mux *http.ServeMux, candidate client.LockOptions, jobs []job,
	options ...gocron.SchedulerOption) error {
	// The campaign outlives ctx, so that running jobs can finish after a signal.
	election, err := c.Campaign(context.WithoutCancel(ctx), electionName, candidate)
	if err != nil {
		return err
	}
	mux.Handle("GET /leader", leaderHandler(election))
	scheduler, err := newScheduler(c, election, candidate.TTL, jobs, options...)
	if err != nil {
		return err
	}
	scheduler.Start()
	<-ctx.Done()

	if stuck := scheduler.Shutdown(); stuck != nil {
		return stuck // do not resign while a job may be running: let the term expire
	}
	resigning, cancel := context.WithTimeout(context.Background(), candidate.TTL/3)
	defer cancel()
	if err := election.Close(resigning); err != nil {
		slog.Warn("failed to resign, the term will expire", "error", err)
	}
	return nil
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
