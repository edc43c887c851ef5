//go:build linux

package busy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// Command is the first argument of a child process. A program that uses this package must then call [Serve] with the
// second argument.
const Command = "load"

const (
	readyLine = "the load process is ready"
	// processTimeout limits the start of a process and each request to it.
	processTimeout = time.Minute
)

// childConfig is the argument of a child process.
type childConfig struct {
	Target Target
	Addr   string

	// For busy clients. The process runs those whose ID modulo Processes is Index.
	Shared           string // path of the shared memory
	Index, Processes int
	Paced            bool // see StartLoad

	// For holders, if Shared is empty.
	Holders int
	TTL     time.Duration
}

// Process is a child process that runs clients.
type Process struct {
	*proc.Process
	Addr string // serves CPU profiles
}

func start(ctx context.Context, cfg childConfig) (*Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cfg.Addr = loopback.FreeAddr()
	arg, err := json.Marshal(cfg)
	if err != nil {
		return nil, err
	}
	p, err := proc.Start(proc.Spec{Path: self, Args: []string{Command, string(arg)}, Ready: readyLine})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, processTimeout)
	defer cancel()
	if err := p.WaitReady(ctx); err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return &Process{p, cfg.Addr}, nil
}

// Serve runs a child process until ctx ends.
func Serve(ctx context.Context, arg string, out io.Writer) error {
	var cfg childConfig
	err := json.Unmarshal([]byte(arg), &cfg)
	if err != nil {
		return fmt.Errorf("invalid configuration of a load process: %w", err)
	}
	if files := cfg.Target.TLS; files != nil {
		if cfg.Target.tlsConfig, err = files.Load(); err != nil {
			return err
		}
	}
	logging.Disable() // go-redis logs every failed dial
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	if cfg.Shared != "" {
		err = startCycles(ctx, cfg)
	} else {
		err = serveHolders(ctx, cfg, mux)
	}
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", cfg.Addr)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: mux}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve returns the error
	fmt.Fprintln(out, readyLine)
	return server.Serve(listener)
}
