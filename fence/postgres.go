package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/semanode/sema"
)

// Schema creates the PostgreSQL table used by [AdvanceLock], [Advance] and [Postgres], with one row per
// resource that stores the highest token seen. It is idempotent. Deleting a row makes stale tokens valid
// again, so follow docs/guides/fencing-details.md#pruning. The search_path of every writer must lead to the same table.
const Schema = `CREATE TABLE IF NOT EXISTS sema_fence (
	resource text   PRIMARY KEY,
	token    bigint NOT NULL CHECK (token > 0)
)`

// advance locks the row until the transaction ends, even if the WHERE clause is false. PostgreSQL
// evaluates that clause on the row's newest committed version. Equal tokens must also update the row,
// because only updated rows are counted.
const advance = `INSERT INTO sema_fence AS f (resource, token) VALUES ($1, $2)
ON CONFLICT (resource) DO UPDATE SET token = excluded.token
WHERE f.token <= excluded.token`

// IdleLimit is how long a PostgreSQL transaction may be idle between statements after [AdvanceLock],
// [Advance] or [Enter]. A holder that is paused in a transaction keeps a row locked, so the next holder
// waits until the database terminates the session.
const IdleLimit = 10 * time.Second

// limitIdle sets the transaction's idle timeout, in milliseconds, unless a lower one is set. A setting
// of 0 means no limit. current_setting includes a unit, which the cast to interval parses. The view
// pg_settings has plain milliseconds, but building it costs more than the rest of the check.
const limitIdle = `SELECT set_config('idle_in_transaction_session_timeout', LEAST(NULLIF(own, 0), $1)::text, true)
FROM CAST(extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval) * 1000 AS bigint) AS own`

// requireTransaction fails outside a transaction, as on a pool or after a COMMIT statement.
// It takes only the table lock that advance takes anyway.
const requireTransaction = `LOCK TABLE sema_fence IN ROW EXCLUSIVE MODE`

// Advance fences a PostgreSQL transaction with a resource name and a token, such as one from
// [FromContext]. A program that holds the lock itself should use [AdvanceLock].
//
// Call Advance before any other statement in tx, and then read and write in tx. It records token as the
// resource's highest in the table created by [Schema], and locks the resource's row until tx ends.
// Other transactions that advance the same resource wait for that lock, whatever their token, so
// none can write between the check and the writes of tx.
//
// If a holder pauses between statements, PostgreSQL terminates the session, and rolls the
// transaction back, once it has been idle for [IdleLimit] or for
// idle_in_transaction_session_timeout, whichever is lower. For slower work, commit one fenced
// transaction that reads and use another to write, or change the limit with SET LOCAL after Advance.
//
// A session is not idle in the middle of a statement. A holder that pauses while it sends COPY data or
// receives a large result therefore blocks the others until it resumes or its connection closes.
// transaction_timeout does not end such a session either, but pg_terminate_backend does.
//
// If a higher token has been seen, the error matches [ErrStale] and the caller must roll back.
// Advance returns [sema.ErrInvalid], without contacting the database, if the resource name is
// invalid or the token is zero or above 1<<63 - 1, the maximum of a bigint. Any other error comes
// from the database. Under REPEATABLE READ or SERIALIZABLE it may be a serialization failure
// (SQLSTATE 40001), in which case the caller should retry the transaction.
//
// To avoid deadlocks, transactions that advance several resources must all use the same order, for
// example by name.
func Advance(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	if err := checkRow(resource, token); err != nil {
		return err
	}
	if err := setIdleLimit(ctx, sqlTx{tx}); err != nil {
		return err
	}
	return advanceRow(ctx, tx, resource, token)
}

// A postgresTx runs the statements of the token check.
type postgresTx interface {
	exec(ctx context.Context, statement string, args ...any) error
	scan(ctx context.Context, dest any, statement string, args ...any) (found bool, err error)
	advance(ctx context.Context, name string, token uint64) (accepted bool, err error)
}

// sqlTx implements postgresTx. It writes with Exec, on which callers' SQL mocks depend.
type sqlTx struct{ *sql.Tx }

func (tx sqlTx) exec(ctx context.Context, statement string, args ...any) error {
	_, err := tx.ExecContext(ctx, statement, args...)
	return err
}

func (tx sqlTx) scan(ctx context.Context, dest any, statement string, args ...any) (found bool, err error) {
	return queryFunc[*sql.Rows](tx.QueryContext).scan(ctx, dest, statement, args...)
}

func (tx sqlTx) advance(ctx context.Context, name string, token uint64) (accepted bool, err error) {
	rows, err := exec(ctx, tx.Tx, advance, name, int64(token))
	return rows > 0, err
}

// advancePostgres implements [AdvanceLock] and [AdvanceFunc] for sorted names.
func advancePostgres(ctx context.Context, tx postgresTx, names []string, token uint64) error {
	if err := setIdleLimit(ctx, tx); err != nil {
		return err
	}
	if err := tx.exec(ctx, requireTransaction); err != nil {
		return postgresError(names[0], err)
	}
	for _, name := range names {
		accepted, err := tx.advance(ctx, name, token)
		if err != nil {
			return postgresError(name, err)
		}
		if accepted {
			continue
		}
		stale := &StaleError{Name: name, Token: token}
		_, err = tx.scan(ctx, &stale.StoredToken, "SELECT token FROM sema_fence WHERE resource = $1", name)
		if err != nil {
			return postgresError(name, err)
		}
		return stale
	}
	return nil
}

// SQLSTATE codes of PostgreSQL.
const (
	noActiveTransaction = "25P01"
	undefinedTable      = "42P01"
)

// sqlState returns the SQLSTATE of a driver's error, or "" if it has none.
func sqlState(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}

// postgresError wraps an error of the driver, or reports its cause if that is a mistake of the caller.
func postgresError(name string, err error) error {
	switch sqlState(err) {
	case noActiveTransaction:
		return noTransactionError("a pool, or a connection outside a transaction")
	case undefinedTable:
		return missingTableError("sema_fence", "search_path", "Schema", err)
	}
	return checkFailedError(name, err)
}

func setIdleLimit(ctx context.Context, tx postgresTx) error {
	if err := tx.exec(ctx, limitIdle, IdleLimit.Milliseconds()); err != nil {
		return fmt.Errorf("fence: set the transaction's idle timeout: %w", err)
	}
	return nil
}

// Postgres is a [Store] backed by the table created by [Schema], so that a [Gate] remembers the
// highest tokens across restarts. Each call to its Advance method is a separate transaction and
// does not protect other writes to the database. For those, use the function [Advance], which
// returns the same errors.
//
// With [HoldersSchema], Postgres is also a [FenceStore].
type Postgres struct {
	DB *sql.DB // any PostgreSQL driver
}

// Advance implements [Store].
func (p Postgres) Advance(ctx context.Context, resource string, token uint64) error {
	if err := checkRow(resource, token); err != nil {
		return err
	}
	err := advanceRow(ctx, p.DB, resource, token)
	if !errors.Is(err, ErrStale) {
		return err
	}
	// The token may belong to a holder that is concurrent with the newest one.
	var hasHolders bool
	if err := p.DB.QueryRowContext(ctx, "SELECT to_regclass('sema_fence_holder') IS NOT NULL").Scan(&hasHolders); err != nil {
		return fmt.Errorf("fence: check for table sema_fence_holder: %w", err)
	}
	if hasHolders {
		if current, lookupErr := p.isCurrent(ctx, resource, token); current || lookupErr != nil {
			return lookupErr
		}
	}
	return err
}

func checkRow(resource string, token uint64) error {
	if err := checkResource(resource); err != nil {
		return err
	}
	if token == 0 || token > math.MaxInt64 {
		return &sema.InvalidError{Field: "token", Value: strconv.FormatUint(token, 10),
			Limit: "1 to 9223372036854775807, the maximum of a bigint"}
	}
	return nil
}

func advanceRow(ctx context.Context, db execer, resource string, token uint64) error {
	rows, err := exec(ctx, db, advance, resource, int64(token))
	if sqlState(err) == undefinedTable {
		return postgresError(resource, err)
	}
	if err != nil {
		return fmt.Errorf("fence: advance %q to %d: %w", resource, token, err)
	}
	if rows == 0 {
		return fmt.Errorf("%w (resource %q, token %d)", ErrStale, resource, token)
	}
	return nil
}

type execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// exec returns the number of changed rows.
func exec(ctx context.Context, db execer, query string, args ...any) (int64, error) {
	result, err := db.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
