// Package rediscmd implements the redis-gateway command, and runs the gateway for dev.
package rediscmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/daemon"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/system/tuning"
	"github.com/semanode/sema/internal/redis"
	"github.com/semanode/sema/internal/wire/identity"
	"github.com/semanode/sema/transport/tlsfiles"
)

const help = `Run a gateway through which Redis lock libraries take Sema locks. A key is a
lock name, so these libraries and "semanode lock" exclude each other. The
gateway supports only the commands and Lua scripts that string locks need. It
is not a cache.

The gateway keeps no state, and starts even while the cluster is down. Once it
listens, it prints one line to stdout and notifies systemd (Type=notify). Logs
go to stderr. With --metrics-addr, /readyz reports whether the cluster responds.

Every client of the gateway has the permissions of the gateway's certificate or
access token. An address that other machines can reach requires TLS and a
password, or --insecure. The gateway reloads certificates when they change and
on SIGHUP, which also reloads the password.

On SIGTERM or SIGINT, the gateway finishes the commands in progress and exits.
Locks stay held.` + output.DocsLink + "docs/clients/redis.md"

const example = `  semanode redis-gateway
  semanode redis-gateway --listen unix:/run/app/sema.sock
  semanode redis-gateway --listen :6390 --password-file password \
    --listen-tls-cert gateway.pem --listen-tls-key gateway-key.pem`

// reservedFiles is how many file descriptors the gateway may need besides those of its clients.
const reservedFiles = 256

type flags struct {
	listen       string
	socketMode   socketMode
	passwordFile string
	cert, key    string
	insecure     bool
	server       redis.Config
	cluster      connect.Flags
	processors   int
	maxMemory    daemon.Size
	debug        *daemon.DebugAddrs
	log          *daemon.LogFlags
}

// New returns the redis-gateway command.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "redis-gateway",
		Short:      "Let Redis lock libraries take Sema locks",
		SuggestFor: strings.Fields("redis gateway valkey redlock"),
		Long:       help,
		Example:    example,
		Args:       cobra.NoArgs,
	}
	f := &flags{socketMode: ownerOnly}
	set := cmd.Flags()
	set.StringVar(&f.listen, "listen", "127.0.0.1:"+defaultPort, "`ADDRESS` to listen on: HOST:PORT, an IP address, or unix:PATH")
	set.Var(&f.socketMode, "socket-mode", "permissions of the Unix socket, an octal `MODE`; 0660 admits its group")
	set.StringVar(&f.passwordFile, "password-file", "", "require the password in this `FILE` from the gateway's clients")
	set.StringVar(&f.cert, "listen-tls-cert", "", "enable TLS for the gateway's clients with this certificate `FILE`")
	set.StringVar(&f.key, "listen-tls-key", "", "key `FILE` for --listen-tls-cert")
	set.BoolVar(&f.insecure, "insecure", false, "allow remote connections without TLS or without a password")
	f.cluster.AddEndpoints(cmd)
	set.DurationVar(&f.cluster.Timeout, "rpc-timeout", redis.DefaultCommandTimeout, "how long to retry a request")
	set.IntVar(&f.server.MaxConnections, "max-connections", redis.DefaultMaxConnections, "accept at most `N` connections at a time")
	set.BoolVar(&f.server.AllowPlainSet, "allow-plain-set", false,
		"let SET create a key without NX, as the test suites of some libraries do")
	set.IntVar(&f.processors, "processors", 0, "use `N` CPUs; 0 means $GOMAXPROCS if set, otherwise half of them")
	set.Var(&f.maxMemory, "max-memory", "memory target of the garbage collector, a `SIZE` such as 400MB (default the cgroup limit)")
	f.debug = daemon.AddDebugFlags(cmd)
	f.log = daemon.AddLogFlags(cmd, "info")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return f.run(cmd) }
	return cmd
}

// validate returns the address to listen on, or the errors of all flags, joined. It reads no files.
func (f *flags) validate() (Address, error) {
	addr, err := ParseAddress("listen", f.listen)
	errs := []error{err, settings.ValidateProcessors(f.processors), f.debug.Validate()}
	if err == nil && !addr.Local() && !f.insecure && (f.cert == "" || f.passwordFile == "") {
		errs = append(errs, settings.Invalid("listen", f.listen, "a loopback address or unix:PATH; "+
			"any other address requires --listen-tls-cert, --listen-tls-key and --password-file, or --insecure"))
	}
	if (f.cert == "") != (f.key == "") {
		errs = append(errs, exit.Usagef("--listen-tls-cert and --listen-tls-key require each other"))
	}
	if f.server.MaxConnections < 1 {
		errs = append(errs, settings.Invalid("max-connections", f.server.MaxConnections, "1 or more"))
	}
	return addr, errors.Join(errs...)
}

func (f *flags) run(cmd *cobra.Command) error {
	exit.IgnoreBrokenPipe() // never undone, because the final error is written after run returns
	output.MakeAsync(cmd)
	hangups := daemon.CatchHangups()
	defer hangups.Stop()
	addr, err := f.validate()
	if err != nil {
		return err
	}
	log, _ := f.log.Loggers(cmd.ErrOrStderr())
	cfg := Config{Address: addr, socketMode: f.socketMode, server: f.server, Logger: log}
	cfg.server.CommandTimeout = f.cluster.Timeout
	if cfg.server.Password, err = readPassword(f.passwordFile); err != nil {
		return err
	}
	f.cluster.Logger = log
	conn, err := f.cluster.Open()
	if err != nil {
		return err
	}
	defer conn.Close()
	cfg.Client = conn.Client
	var reloadable []*tlsfiles.Files
	if conn.TLS != nil {
		reloadable = append(reloadable, conn.TLS)
	}
	if f.cert != "" {
		files, err := tlsfiles.Open(tlsfiles.Config{Cert: f.cert, Key: f.key, Use: tlsfiles.Server, Logger: log.Named("tls")})
		if err != nil {
			return fmt.Errorf("TLS for clients (--listen-tls-cert, --listen-tls-key): %w", err)
		}
		defer files.Close()
		if identity.CheckNode(files.Leaf()) == nil {
			log.Warn(`--listen-tls-cert can join a cluster that trusts its CA: replace it with one from "semanode cert gateway"`)
		}
		cfg.tls = files.Server()
		reloadable = append(reloadable, files)
	}
	hangups.Reload(reloadable...)
	f.prepareProcess(cmd, log)
	if !addr.Local() && (cfg.tls == nil || cfg.server.Password == "") {
		log.Warn("accepting remote connections without TLS or without a password", "tls", cfg.tls != nil, "password", cfg.server.Password != "")
	}
	return f.serve(cmd, cfg)
}

// prepareProcess logs the start and tunes the runtime. It affects the whole process.
func (f *flags) prepareProcess(cmd *cobra.Command, log hclog.Logger) {
	daemon.RedirectLogs(cmd.ErrOrStderr())
	daemon.LogStart(cmd, log)
	for _, warning := range settings.Of(cmd).Warnings {
		log.Warn(warning)
	}
	daemon.CheckFileLimit(log, uint64(f.server.MaxConnections)+reservedFiles)
	tuning.Processors(f.processors)
	tuning.HeapFloor()
	daemon.LimitHeap(cmd.Context(), uint64(f.maxMemory))
}

// serve runs the gateway until the command's context is done or a listener fails.
func (f *flags) serve(cmd *cobra.Command, cfg Config) (err error) {
	ctx := cmd.Context()
	log := cfg.Logger
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	var opened atomic.Pointer[Gateway]
	servers, err := f.debug.Open(ctx, log, func(metrics prometheus.Gatherer) http.Handler { return healthHandler(opened.Load, metrics) })
	if err != nil {
		return exit.UnlessInterrupted(ctx, err)
	}
	defer func() { err = errors.Join(err, servers.Close()) }() // last, so that they can report that the gateway is stopping
	cfg.server.Metrics = servers.Metrics
	gateway, err := Open(ctx, cfg)
	if err != nil {
		return exit.UnlessInterrupted(ctx, err)
	}
	opened.Store(gateway)
	fmt.Fprintf(cmd.OutOrStdout(), "Redis gateway is ready: clients at %s\n", gateway.Addr())
	daemon.NotifyReady(log, "accepting connections")
	// The first check connects to the cluster, and reveals wrong settings before a client does.
	if err := gateway.ready(ctx); err != nil && ctx.Err() == nil {
		log.Warn("cluster is not available; commands fail until it is", "endpoints", f.cluster.Endpoints, "error", err)
	}
	for {
		select {
		case <-hangups:
			gateway.reloadPassword(f.passwordFile)
			continue
		case <-ctx.Done():
			log.Info("stopping", "cause", context.Cause(ctx))
			daemon.NotifyStopping(log)
		case err = <-servers.Failed:
		case err = <-gateway.Failed():
		}
		return errors.Join(err, gateway.Close())
	}
}
