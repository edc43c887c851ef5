//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/load"
)

// postgres is one PostgreSQL server.
type postgres struct {
	bin     string // directory of its binaries
	waiters int
	as      *syscall.Credential // user to run the server as; nil for the current one
}

// poolConnections is the number of connections that the server allows for pools, in addition to one per
// waiter.
const poolConnections = 100

func (*postgres) Name() string { return "postgres" }

func (p *postgres) Find(ctx context.Context) (About, error) {
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if err != nil {
		return About{}, err
	}
	if path, err := exec.LookPath("initdb"); err == nil {
		found = append(found, path)
	}
	if len(found) == 0 {
		return About{}, fmt.Errorf("initdb: %w (Debian: apt-get install postgresql)", ErrAbsent)
	}
	p.bin = filepath.Dir(found[len(found)-1])
	if p.as, err = unprivileged(); err != nil {
		return About{}, err
	}
	text, err := proc.Run(ctx, proc.Spec{Path: filepath.Join(p.bin, "postgres"), Args: []string{"--version"}})
	if err != nil {
		return About{}, err
	}
	return About{Name: "PostgreSQL", Version: strings.TrimPrefix(text, "postgres (PostgreSQL) "),
		Settings: "one server, no replica; fsync and synchronous_commit on; otherwise default, except for the connection limit"}, nil
}

// unprivileged returns a user for the server if this process runs as root, because PostgreSQL does not
// run as root.
func unprivileged() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, errU := strconv.ParseUint(u.Uid, 10, 32)
		gid, errG := strconv.ParseUint(u.Gid, 10, 32)
		return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(errU, errG)
	}
	return nil, errors.New("cannot run PostgreSQL as root: create the user \"postgres\" or \"nobody\"")
}

func (*postgres) Columns(c workload.Case) []string { return columns(new(postgresRunning).Variants(c)) }

func (p *postgres) Start(ctx context.Context, dir string, _ Options) (Running, error) {
	if p.as != nil {
		if err := os.Chown(dir, int(p.as.Uid), int(p.as.Gid)); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	data := filepath.Join(dir, "data")
	if _, err := proc.Run(ctx, proc.Spec{Path: filepath.Join(p.bin, "initdb"), Dir: dir, As: p.as,
		Args: []string{"-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C"}}); err != nil {
		return nil, err
	}
	addr := loopback.FreeAddr()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	server, err := proc.Start(proc.Spec{
		Path: filepath.Join(p.bin, "postgres"), Dir: dir, As: p.as, OnOrphan: syscall.SIGQUIT, Ready: "ready to accept connections",
		Args: []string{"-D", data, "-c", "listen_addresses=" + host, "-c", "port=" + port, "-c", "unix_socket_directories=",
			"-c", "logging_collector=off",
			"-c", "max_connections=" + strconv.Itoa(p.waiters+poolConnections)},
	})
	if err != nil {
		return nil, err
	}
	r := &postgresRunning{server: server, dsn: fmt.Sprintf("host=%s port=%s user=postgres dbname=postgres sslmode=disable", host, port)}
	if err = server.WaitReady(ctx); err == nil {
		err = r.prepare(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, r.Stop())
	}
	return r, nil
}

type postgresRunning struct {
	server *proc.Process
	dsn    string
}

// Stop requests an immediate shutdown, because the data is discarded.
func (r *postgresRunning) Stop() error { return r.server.Stop(syscall.SIGQUIT, stopTimeout) }

// prepare creates the table. The fill factor of 50 leaves free space in each page, so that an update
// stays in the row's page and need not change the index.
func (r *postgresRunning) prepare(ctx context.Context) (err error) {
	conn, err := pgx.Connect(ctx, r.dsn)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()
	_, err = conn.Exec(ctx, `CREATE TABLE semaphore (
	name text PRIMARY KEY,
	owner text,
	token bigint NOT NULL DEFAULT 0,
	expires timestamptz NOT NULL DEFAULT '-infinity'
) WITH (fillfactor = 50)`)
	return err
}

func (*postgresRunning) Pids(context.Context) ([]int, error) { return nil, nil }

// Variants implements [Running]. A shared client is a connection pool.
func (r *postgresRunning) Variants(c workload.Case) []Variant {
	if c.Clients.External() {
		return nil
	}
	switch {
	case c.Mode == load.Handoff && c.Clients == workload.PerWorker:
		return []Variant{
			{Column: "PostgreSQL, row lock", Open: r.dedicated(newPostgresTx)},
			{Column: "PostgreSQL, advisory lock", Open: r.dedicated(newPostgresAdvisory)},
		}
	case (c.Mode == load.Cycle || c.Mode == load.Poll) && c.Clients == workload.Shared:
		return []Variant{
			{Column: "PostgreSQL", Note: "pool of 16 connections", Open: r.pooled(16)},
			{Column: "PostgreSQL", Note: "pool of 64 connections", Open: r.pooled(64)},
		}
	}
	return nil
}
