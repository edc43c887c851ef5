package fence

import (
	"context"
	"fmt"

	"github.com/semanode/sema"
)

// Rows is the result of a query, such as a *sql.Rows or a pgx.Rows. It must release its resources when
// Next returns false.
type Rows interface {
	Next() bool
	Scan(dest ...any) error
	Err() error
}

// AdvanceFunc is like [AdvanceLock], for a PostgreSQL transaction that is not a *sql.Tx. query must run one
// statement in that transaction, with args as the values of $1 and $2. It is usually a method value:
//
//	fence.AdvanceFunc(ctx, tx.Query, lock.Info())                           // pgx
//	fence.AdvanceFunc(ctx, tx.Statement.ConnPool.QueryContext, lock.Info()) // GORM
//	fence.AdvanceFunc(ctx, tx.QueryContext, lock.Info())                    // sqlx
//
// The statements are constant, and the lock's names appear only in args.
//
// AdvanceFunc returns the errors of AdvanceLock. It also returns [sema.ErrInvalid], and stores nothing, if
// query runs outside a transaction, as the method of a pool does, or if the database is MySQL or MariaDB.
// If query itself fails because its transaction has ended, the error wraps that of query.
func AdvanceFunc[R Rows](ctx context.Context, query func(ctx context.Context, statement string, args ...any) (R, error), lock sema.Info) error {
	names, err := exclusiveNames(lock)
	if err != nil {
		return err
	}
	if query == nil {
		return noTransactionError("nil")
	}
	tx := queryFunc[R](query)
	var version string
	if _, err := tx.scan(ctx, &version, "SELECT version()"); err != nil {
		return fmt.Errorf("fence: detect whether the database is PostgreSQL: %w", err)
	}
	if isMySQL(version) {
		return &sema.InvalidError{Field: "database", Value: version,
			Limit: "PostgreSQL, because AdvanceFunc does not detect a pool or an old snapshot in MySQL or MariaDB: " +
				"pass the *sql.Tx to fence.AdvanceLock"}
	}
	return advancePostgres(ctx, tx, names, lock.Token)
}

// A queryFunc runs one statement in the caller's transaction. It has the form of Query instead of QueryRow,
// because GORM's QueryRowContext drops the error of a failed prepare, and returns a row whose Scan panics.
type queryFunc[R Rows] func(ctx context.Context, statement string, args ...any) (R, error)

func (query queryFunc[R]) exec(ctx context.Context, statement string, args ...any) error {
	_, err := query.scan(ctx, new(string), statement, args...)
	return err
}

func (query queryFunc[R]) advance(ctx context.Context, name string, token uint64) (accepted bool, err error) {
	return query.scan(ctx, new(int64), advance+" RETURNING token", name, int64(token))
}

// scan runs a statement that returns at most one value, stores that in dest, and reports whether there was one.
func (query queryFunc[R]) scan(ctx context.Context, dest any, statement string, args ...any) (found bool, err error) {
	rows, err := query(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	for rows.Next() { // continues after an error, because the last call closes rows
		found = true
		err = rows.Scan(dest)
	}
	if err != nil {
		return false, err
	}
	return found, rows.Err()
}
