package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/pprof"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

const (
	// maxDebugConns limits the connections to each debug port. See [connLimit].
	maxDebugConns = 64
	// profileTimeout is how long a profile may take.
	profileTimeout = 5 * time.Minute
)

// DebugAddrs are the addresses of the two optional HTTP ports: one for metrics and health checks, and
// one for profiles. An empty address disables the port.
type DebugAddrs struct {
	metricsAddr string
	pprofAddr   string
}

// AddDebugFlags adds --metrics-addr and --pprof-addr to cmd.
func AddDebugFlags(cmd *cobra.Command) *DebugAddrs {
	var o DebugAddrs
	cmd.Flags().StringVar(&o.metricsAddr, "metrics-addr", "",
		"`HOST:PORT` for /metrics, /livez and /readyz, such as\n127.0.0.1:7390 (default off)")
	cmd.Flags().StringVar(&o.pprofAddr, "pprof-addr", "", "loopback `HOST:PORT` for /debug/pprof/, such as 127.0.0.1:7391\n(default off)")
	return &o
}

// Validate returns the errors of both addresses, joined.
func (o *DebugAddrs) Validate() error {
	var errs []error
	if o.metricsAddr != "" && !settings.HasPort(o.metricsAddr) {
		errs = append(errs, settings.Invalid("metrics-addr", o.metricsAddr, "HOST:PORT"))
	}
	if o.pprofAddr != "" && (!settings.HasPort(o.pprofAddr) || !OnLoopback(o.pprofAddr)) {
		errs = append(errs, settings.Invalid("pprof-addr", o.pprofAddr,
			"a loopback HOST:PORT, such as 127.0.0.1:7391, because profiles expose memory contents; use port forwarding for remote access"))
	}
	return errors.Join(errs...)
}

// OnLoopback reports whether addr is reachable only from this machine.
func OnLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// DebugServers serve metrics, health and profiles over HTTP.
type DebugServers struct {
	Metrics prometheus.Registerer // nil if the metrics port is disabled
	Failed  chan error            // receives the error of a server that stops by itself; buffered for all servers

	servers []*http.Server
	wg      sync.WaitGroup
}

// Open starts the servers. handler returns the handler of the metrics port. On error, nothing is left
// running.
func (o *DebugAddrs) Open(ctx context.Context, logger hclog.Logger,
	handler func(prometheus.Gatherer) http.Handler) (_ *DebugServers, err error) {
	s := &DebugServers{Failed: make(chan error, 2)}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if o.metricsAddr != "" {
		registry := prometheus.NewRegistry()
		registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
		s.Metrics = registry
		if err := s.serve(ctx, "metrics", o.metricsAddr, handler(registry), 30*time.Second, logger); err != nil {
			return nil, err
		}
	}
	if o.pprofAddr != "" {
		if err := s.serve(ctx, "pprof", o.pprofAddr, pprofHandler(), profileTimeout, logger); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// serve listens on addr and serves h in a new goroutine.
func (s *DebugServers) serve(ctx context.Context, what, addr string, h http.Handler,
	writeTimeout time.Duration, logger hclog.Logger) error {
	var lc net.ListenConfig
	lis, err := lc.Listen(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("%s address: %w", what, err)
	}
	server := NewHTTPServer(h, writeTimeout, maxDebugConns)
	s.servers = append(s.servers, server)
	s.wg.Go(func() {
		if err := server.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
			s.Failed <- fmt.Errorf("serving %s on %s: %w", what, lis.Addr(), err)
		}
	})
	logger.Info("serving "+what, "addr", lis.Addr().String())
	return nil
}

// NewHTTPServer returns a server for h with timeouts and a connection limit.
func NewHTTPServer(h http.Handler, writeTimeout time.Duration, maxConns int) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    8 << 10,
		ErrorLog:          log.New(io.Discard, "", 0), // do not log malformed requests
		ConnState:         newConnLimit(maxConns).connState,
	}
}

// pprofHandler serves /debug/pprof/, which net/http/pprof registers only on the default mux.
func pprofHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// Close stops the servers and waits for them. It is idempotent.
func (s *DebugServers) Close() error {
	var errs []error
	for _, server := range s.servers {
		errs = append(errs, server.Close())
	}
	s.wg.Wait()
	return errors.Join(errs...)
}
