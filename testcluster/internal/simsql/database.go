// Package simsql connects programs that run in virtual time to a real PostgreSQL server.
//
// Virtual time stands still during a request, so no request may wait in the server for another session. Each connection
// therefore has a lock timeout of 1 ms, and a blocked statement is undone and tried again after a virtual sleep. The server
// then sees neither deadlocks nor long idle times, so this package detects both itself.
//
// Package database/sql holds mutexes while it calls a driver, and a goroutine that waits for a mutex stops virtual time.
// It waits for them when a transaction's context is done, so every sleep of a statement must end with that context.
package simsql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// A Process is a simulated process that uses the database. Its methods must be safe for concurrent use.
type Process interface {
	// Life returns a context that is canceled when the process is killed or exits.
	Life() context.Context
	// AwaitResume returns when the process is not paused, or ctx is done.
	AwaitResume(ctx context.Context)
	// Do runs an effect, and may inject a fault around it.
	Do(Effect) error
	// Record adds an event to the timeline.
	Record(text string)
	// CountResult records the result of a kind of operation that did not pass through Do.
	CountResult(kind string, err error)
	// Fail ends the simulation with a failure.
	Fail(error)
}

// An Effect is a BEGIN, a COMMIT or a statement outside a transaction.
type Effect struct {
	Name    string
	IsBegin bool
	// Try makes one attempt. After [ErrBlocked], the caller must let other effects run, call Wait, and try again.
	Try  func() error
	Wait func() error
}

// ErrBlocked means that a statement had no effect, because another session holds a lock that it needs.
var ErrBlocked = errors.New("the statement is blocked by another session")

// Database has the connections of all processes of one simulation. The zero value is ready for use.
type Database struct {
	requests atomic.Int64

	// mu guards these fields and the state of all connections. It is held during requests, but never during a sleep.
	mu           sync.Mutex
	transactions []*transaction   // the open ones
	statements   map[string]error // see recordResult
}

// Requests returns a number that grows with each request to the server. It does not block.
func (db *Database) Requests() int64 { return db.requests.Load() }

// Open returns a pool for a process. Its connections are closed when the process ends.
func (db *Database) Open(p Process, d driver.Driver, dsn string) *sql.DB {
	return sql.OpenDB(connector{db: db, process: p, driver: d, dsn: dsn})
}

type connector struct {
	db      *Database
	process Process
	driver  driver.Driver
	dsn     string
}

func (c connector) Driver() driver.Driver { return c.driver }

// Connect fails the simulation on an error, which the program would take for the result of a fault.
func (c connector) Connect(context.Context) (driver.Conn, error) {
	life := c.process.Life()
	if life.Err() != nil {
		return nil, context.Cause(life)
	}
	c.db.requests.Add(1)
	session, err := c.openSession()
	if err != nil {
		err = fmt.Errorf("testcluster: Replica.Postgres: %w", err)
		c.process.Fail(err)
		return nil, err
	}
	conn := &conn{db: c.db, process: c.process, session: session}
	conn.stopWatching = context.AfterFunc(life, func() { conn.terminate(context.Cause(life)) })
	return conn, nil
}

// session is a connection of the real driver. Its methods get no cancelable context, because a request that is in flight
// arrives even if its caller gives up.
type session interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
}

func (c connector) openSession() (session, error) {
	if c.driver == nil {
		return nil, unsuitableDriver(errors.New("it is nil"))
	}
	raw, err := c.driver.Open(c.dsn)
	if err != nil {
		return nil, fmt.Errorf("cannot connect: %w: check the DSN, and that the server is running", err)
	}
	s, err := configure(raw)
	if err != nil {
		return nil, errors.Join(unsuitableDriver(err), raw.Close())
	}
	return s, nil
}

// configure sets the lock timeout, and checks that its errors can be recognized.
func configure(raw driver.Conn) (session, error) {
	s, ok := raw.(session)
	if !ok {
		return nil, fmt.Errorf("%T lacks BeginTx, ExecContext or QueryContext", raw)
	}
	if err := exec(s, "SET lock_timeout = 1"); err != nil {
		return nil, fmt.Errorf("cannot set lock_timeout: %w", err)
	}
	if sqlState(exec(s, "SELECT 1/0")) != divisionByZero {
		return nil, errors.New("its errors have no SQLState method")
	}
	return s, nil
}

func unsuitableDriver(cause error) error {
	return fmt.Errorf("unsuitable driver: %w: use a current version of github.com/jackc/pgx/v5/stdlib or github.com/lib/pq", cause)
}

func exec(s session, query string) error {
	_, err := s.ExecContext(context.Background(), query, nil)
	return err
}
