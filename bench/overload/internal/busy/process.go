//go:build linux

package busy

import (
	"bytes"
	"context"
	"encoding/gob"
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
	"github.com/semanode/sema/internal/network/loopback"
)

// Command is the first argument of a child process. A program that calls [Start] must then call [Serve] with the
// second argument.
const Command = "load"

const (
	readyLine = "the load process is ready"
	// callTimeout limits the start of a process and each request to it.
	callTimeout = time.Minute
	// checkTimeout limits how long the holders wait for the cluster in [Process.CheckHolders].
	checkTimeout = 20 * time.Second
)

// Config configures a process.
type Config struct {
	Protocol  string
	Endpoints []string
	Holders   int           // number of holders; only one process of a cluster may have any
	TTL       time.Duration // of the holders' locks
}

// childConfig is the argument of a child process.
type childConfig struct {
	Config
	Addr string
}

// Process is a running load process. The caller must kill it.
type Process struct {
	*proc.Process
	Addr string // serves the requests of the methods, and CPU profiles
}

// Start starts a process without busy clients, and waits until its holders have their locks.
func Start(ctx context.Context, cfg Config) (*Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &Process{Addr: loopback.FreeAddr()}
	arg, err := json.Marshal(childConfig{cfg, p.Addr})
	if err != nil {
		return nil, err
	}
	if p.Process, err = proc.Start(proc.Spec{Path: self, Args: []string{Command, string(arg)}, Ready: readyLine}); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := p.WaitReady(ctx); err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return p, nil
}

// Add starts busy clients with the given IDs, all at once. It does not wait for them to connect.
func (p *Process) Add(ctx context.Context, ids []int) error {
	return p.call(ctx, "/add", ids, new(int))
}

// Take returns what the busy clients have done since the previous call.
func (p *Process) Take(ctx context.Context) (r Record, err error) {
	err = p.call(ctx, "/take", nil, &r)
	return r, err
}

// ReportedLosses returns the losses that the holders have reported so far.
func (p *Process) ReportedLosses(ctx context.Context) (l Losses, err error) {
	err = p.call(ctx, "/reported", nil, &l)
	return l, err
}

// CheckHolders is like ReportedLosses, but also checks that the cluster still has each holder's grant.
func (p *Process) CheckHolders(ctx context.Context) (l Losses, err error) {
	err = p.call(ctx, "/check", nil, &l)
	return l, err
}

func (p *Process) call(ctx context.Context, path string, ids []int, result any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var body bytes.Buffer
	if err := gob.NewEncoder(&body).Encode(ids); err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.Addr+path, &body)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return errors.Join(fmt.Errorf("load process: %w", err), p.Err())
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("load process: %s: %s", path, resp.Status)
	}
	return gob.NewDecoder(resp.Body).Decode(result)
}

// Serve runs a process that [Start] has started, until ctx ends.
func Serve(ctx context.Context, arg string, out io.Writer) error {
	var cfg childConfig
	if err := json.Unmarshal([]byte(arg), &cfg); err != nil {
		return fmt.Errorf("invalid configuration of a load process: %w", err)
	}
	logging.Disable() // go-redis logs every failed dial
	held, err := startHolders(ctx, cfg.Protocol, cfg.Endpoints, cfg.Holders, cfg.TTL)
	if err != nil {
		return fmt.Errorf("start the holders: %w", err)
	}
	var clients cyclers
	mux := http.NewServeMux()
	handle := func(path string, do func(ids []int) any) {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			var ids []int
			if err := gob.NewDecoder(r.Body).Decode(&ids); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			_ = gob.NewEncoder(w).Encode(do(ids)) // the parent reports an incomplete response
		})
	}
	handle("/add", func(ids []int) any {
		for _, id := range ids {
			clients.start(ctx, id, func() (locker, error) { return newLocker(cfg.Protocol, cfg.Endpoints, id, fmt.Sprint("busy/", id)) })
		}
		return len(ids)
	})
	handle("/take", func([]int) any { return clients.take() })
	handle("/reported", func([]int) any { return held.reported() })
	handle("/check", func([]int) any {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		return held.check(ctx)
	})
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)

	listener, err := net.Listen("tcp", cfg.Addr)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: mux}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve returns the error
	fmt.Fprintln(out, readyLine)
	return server.Serve(listener)
}
