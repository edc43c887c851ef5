package simsql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
)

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
	if err := context.Cause(c.process.Life()); err != nil {
		return nil, err
	}
	c.db.requests.Add(1)
	session, err := c.openSession()
	if err != nil {
		err = fmt.Errorf("testcluster: Replica.Postgres: %w", err)
		c.process.Fail(err)
		return nil, err
	}
	return &sqlConn{conn: c.db.newConn(c.process, session), driver: session}, nil
}

// driverConn is a connection of the real driver. Its methods get no cancelable context, because a request that is in
// flight arrives even if its caller gives up.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
}

// driverSession implements [session] with the real driver.
type driverSession struct {
	driverConn
	isPgx bool
}

func (s *driverSession) exec(statements ...string) error {
	_, err := s.ExecContext(context.Background(), strings.Join(statements, "; "), nil)
	return err
}

func (c connector) openSession() (*driverSession, error) {
	if c.driver == nil {
		return nil, unsuitableDriver(errors.New("it is nil"))
	}
	raw, err := c.driver.Open(c.dsn)
	if err != nil {
		return nil, cannotConnect(err)
	}
	s, err := configure(raw)
	if err != nil {
		return nil, errors.Join(unsuitableDriver(err), raw.Close())
	}
	return s, nil
}

// configure sets the lock timeout, and checks that its errors can be recognized.
func configure(raw driver.Conn) (*driverSession, error) {
	withContexts, ok := raw.(driverConn)
	if !ok {
		return nil, fmt.Errorf("%T lacks BeginTx, ExecContext or QueryContext", raw)
	}
	s := &driverSession{driverConn: withContexts}
	if err := s.exec(shortenLockTimeout); err != nil {
		return nil, fmt.Errorf("cannot set lock_timeout: %w", err)
	}
	var coded codedError
	if !errors.As(s.exec("SELECT 1/0"), &coded) || coded.SQLState() != divisionByZero {
		return nil, errors.New("its errors have no SQLState method")
	}
	// Unlike the type of the connection, that of an error stays the same if the driver is wrapped for tracing.
	s.isPgx = fmt.Sprintf("%T", coded) == "*pgconn.PgError"
	return s, nil
}

func cannotConnect(cause error) error {
	return fmt.Errorf("cannot connect: %w: check the DSN, and that the server is running", cause)
}

func unsuitableDriver(cause error) error {
	return fmt.Errorf("unsuitable driver: %w: use a current version of github.com/jackc/pgx/v5/stdlib or github.com/lib/pq", cause)
}
