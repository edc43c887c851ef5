//go:build unix

package peer

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/semanode/sema/internal/testkit/load"
)

// pooled makes the workers share a pool of at most maxConns connections.
func (r *postgresRunning) pooled(maxConns int32) func(context.Context, int) (*Access, error) {
	return func(ctx context.Context, workers int) (*Access, error) {
		cfg, err := pgxpool.ParseConfig(r.dsn)
		if err != nil {
			return nil, err
		}
		cfg.MaxConns = min(maxConns, int32(workers)+1)
		pool, err := pgxpool.NewWithConfig(ctx, cfg)
		if err != nil {
			return nil, err
		}
		return &Access{
			Dial: func(worker int) (load.Locker, error) {
				return &postgresRow{pool: pool, owner: fmt.Sprintf("worker-%d", worker)}, nil
			},
			Close: func() error { pool.Close(); return r.server.Err() },
		}, nil
	}
}

// postgresRow stores a lock as a row with its owner and expiry time.
type postgresRow struct {
	unsupportedLocker
	pool  *pgxpool.Pool
	owner string
	name  string // a lock whose row is known to exist
	token int64  // of the last grant
}

// TryAcquire is a single UPDATE. It writes nothing if another worker holds the lock.
func (l *postgresRow) TryAcquire(ctx context.Context, name string) (bool, error) {
	if l.name != name {
		if _, err := l.pool.Exec(ctx, `INSERT INTO semaphore (name) VALUES ($1) ON CONFLICT DO NOTHING`, name); err != nil {
			return false, err
		}
		l.name = name
	}
	err := l.pool.QueryRow(ctx, `UPDATE semaphore SET owner = $2, token = token + 1, expires = now() + $3
		WHERE name = $1 AND expires < now() RETURNING token`, name, l.owner, lockTTL).Scan(&l.token)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

func (l *postgresRow) Release(ctx context.Context, name string) error {
	_, err := l.pool.Exec(ctx, `UPDATE semaphore SET owner = NULL, expires = '-infinity' WHERE name = $1 AND token = $2`, name, l.token)
	return err
}

// dedicated gives each worker its own connection. The worker's lock has no TTL: it is released when the
// connection closes.
func (r *postgresRunning) dedicated(locker func(*pgx.Conn) load.Locker) func(context.Context, int) (*Access, error) {
	return func(ctx context.Context, _ int) (*Access, error) {
		return &Access{
			Dial: func(int) (load.Locker, error) {
				conn, err := pgx.Connect(ctx, r.dsn)
				if err != nil {
					return nil, err
				}
				return locker(conn), nil
			},
			Close: func() error { return r.server.Err() },
		}, nil
	}
}

// postgresTx holds a lock by keeping a transaction open that has locked a row.
type postgresTx struct {
	unsupportedLocker
	conn *pgx.Conn
	name string // a lock whose row is known to exist
	tx   pgx.Tx // nil unless the lock is held
}

func newPostgresTx(conn *pgx.Conn) load.Locker { return &postgresTx{conn: conn} }

func (l *postgresTx) Lock(ctx context.Context, name string) error {
	if l.name != name {
		if _, err := l.conn.Exec(ctx, `INSERT INTO semaphore (name) VALUES ($1) ON CONFLICT DO NOTHING`, name); err != nil {
			return err
		}
		l.name = name
	}
	tx, err := l.conn.Begin(ctx)
	if err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, `SELECT FROM semaphore WHERE name = $1 FOR UPDATE`, name); err != nil {
		return errors.Join(err, tx.Rollback(context.WithoutCancel(ctx)))
	}
	l.tx = tx
	return nil
}

func (l *postgresTx) Release(ctx context.Context, _ string) error {
	if l.tx == nil {
		return nil
	}
	err := l.tx.Commit(ctx)
	l.tx = nil
	return err
}

func (l *postgresTx) Close() error { return closeConn(l.conn) }

// postgresAdvisory uses advisory locks, which are in the server's memory, write nothing, and belong
// to the session.
type postgresAdvisory struct {
	unsupportedLocker
	conn *pgx.Conn
	held bool
}

func newPostgresAdvisory(conn *pgx.Conn) load.Locker { return &postgresAdvisory{conn: conn} }

func (l *postgresAdvisory) Lock(ctx context.Context, name string) error {
	_, err := l.conn.Exec(ctx, `SELECT pg_advisory_lock(hashtextextended($1, 0))`, name)
	l.held = err == nil
	return err
}

func (l *postgresAdvisory) Release(ctx context.Context, name string) error {
	if !l.held { // canceling a wait makes pgx close the connection, which releases the lock
		return nil
	}
	_, err := l.conn.Exec(ctx, `SELECT pg_advisory_unlock(hashtextextended($1, 0))`, name)
	l.held = false
	return err
}

func (l *postgresAdvisory) Close() error { return closeConn(l.conn) }

func closeConn(conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return conn.Close(ctx)
}
