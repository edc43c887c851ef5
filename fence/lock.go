package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/semanode/sema"
)

// AdvanceLock fences a transaction with an exclusive lock, in PostgreSQL, MySQL or MariaDB. Call it
// before any other statement in tx, and then read and write in tx. Data that was read before the call
// may be out of date, so read it again. lock is the result of the Info method of a client.Lock, or the
// value that [sema.Isolate] passes to its work.
//
// AdvanceLock stores the lock's token for each of its names, in the table created by [Schema] or
// [MySQLSchema], and locks those rows until tx ends. No other fenced transaction on these names can run
// in between. It locks the rows in the order of the names' bytes, as the Python and TypeScript clients
// do, so that multi-locks do not deadlock.
//
// Only the database decides whether the token is valid. AdvanceLock does not contact the cluster, and
// succeeds for a lock that was lost or released until a later holder has committed its own token.
//
// After any error, the caller must roll tx back:
//
//   - A [*StaleError], which matches [ErrStale], means that the table has a higher token.
//   - [ErrOldSnapshot] means that tx read from MySQL or MariaDB too early.
//   - [sema.ErrInvalid] means that tx is not open, that lock does not describe the caller's own lock, or
//     that one of its names can have several holders. For such locks, see [Enter].
//   - Any other error wraps that of the driver. Retry the transaction after a deadlock or a serialization
//     failure.
//
// A holder that pauses inside tx blocks the next holder. In PostgreSQL, AdvanceLock limits the idle time
// as [Advance] does. MySQL and MariaDB have no such limit for a single transaction; see docs/guides/fencing.md.
func AdvanceLock(ctx context.Context, tx *sql.Tx, lock sema.Info) error {
	names, err := exclusiveNames(lock)
	if err != nil {
		return err
	}
	if tx == nil {
		return noTransactionError("nil")
	}
	// This query reads no table, so it does not start a snapshot in MySQL.
	var version string
	err = tx.QueryRowContext(ctx, "SELECT version()").Scan(&version)
	if errors.Is(err, sql.ErrTxDone) {
		return noTransactionError("already committed or rolled back")
	}
	if err != nil {
		return fmt.Errorf("fence: detect whether the database is PostgreSQL, MySQL or MariaDB: %w", err)
	}
	if isMySQL(version) {
		return advanceMySQL(ctx, tx, names, lock.Token)
	}
	return advancePostgres(ctx, sqlTx{tx}, names, lock.Token)
}

// exclusiveNames returns the sorted names of the lock, or an error if its token cannot fence them.
func exclusiveNames(lock sema.Info) ([]string, error) {
	hasStatus := lock.Status != 0 // an Info that was built from a name and a token has none
	notAcquired := hasStatus && lock.Status != sema.Acquired
	if lock.Token == 0 || notAcquired {
		return nil, &sema.InvalidError{Field: "lock", Value: lock.Name,
			Limit: "a lock that the caller has acquired: pass the result of Lock.Info, or the Info from Isolate"}
	}
	var names []string
	for _, part := range lock.Parts() {
		if err := checkRow(part.Name, lock.Token); err != nil {
			return nil, err
		}
		if part.Shared || part.Permits > max(1, part.Weight) {
			return nil, &sema.InvalidError{Field: "lock", Value: part.Name,
				Limit: "an exclusive lock, but this name can have several holders: use fence.Enter (see docs/guides/fencing-shared.md)"}
		}
		names = append(names, part.Name)
	}
	slices.Sort(names)
	return names, nil
}

func noTransactionError(state string) error {
	return &sema.InvalidError{Field: "transaction", Value: state,
		Limit: "an open transaction, because the check protects only the statements in it: begin a new one"}
}
