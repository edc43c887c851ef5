package fence

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// MySQLSchema creates the table that [AdvanceLock] uses in MySQL and MariaDB. It is idempotent, and the
// rule for deleting rows is that of [Schema]. Names are stored as bytes, because a collation could treat
// different names as equal. The version counts the resource's fenced transactions.
const MySQLSchema = `CREATE TABLE IF NOT EXISTS sema_fence (
	resource VARBINARY(512) PRIMARY KEY,
	token    BIGINT NOT NULL CHECK (token > 0),
	version  BIGINT NOT NULL DEFAULT 0
) ENGINE = InnoDB`

// These statements take the name in hexadecimal, so that the connection's character set cannot change it.
// None depends on the number of affected rows, whose meaning varies with the connection's flags.
const (
	// mysqlLockRow creates the row or locks it. It must not change an existing row, because a transaction
	// sees its own changes, which would hide an old snapshot.
	mysqlLockRow = `INSERT INTO sema_fence (resource, token) VALUES (UNHEX(?), ?) ON DUPLICATE KEY UPDATE token = token`

	mysqlReadLatest   = `SELECT token, version FROM sema_fence WHERE resource = UNHEX(?) FOR UPDATE`
	mysqlReadSnapshot = `SELECT version FROM sema_fence WHERE resource = UNHEX(?)`
	mysqlStoreToken   = `UPDATE sema_fence SET token = ?, version = version + 1 WHERE resource = UNHEX(?)`
)

// Error numbers of MySQL and MariaDB.
const (
	mysqlNoSuchTable     = 1146
	mysqlLockWaitTimeout = 1205
	mysqlNoSuchSavepoint = 1305
)

// isMySQL reports whether a result of version() is from MySQL or MariaDB, such as "8.4.2". That of
// PostgreSQL begins with the product's name.
func isMySQL(version string) bool {
	return version != "" && '0' <= version[0] && version[0] <= '9'
}

// advanceMySQL implements [AdvanceLock] for sorted names.
//
// At REPEATABLE READ, the first plain SELECT of a transaction takes the snapshot that all later ones read.
// advanceMySQL therefore locks every row before its own first plain SELECT. If the snapshot then differs
// from the locked rows, the caller took it earlier, and it lacks the writes of a fenced transaction.
func advanceMySQL(ctx context.Context, tx *sql.Tx, names []string, token uint64) error {
	if err := checkMySQLTransaction(ctx, tx); err != nil {
		return err
	}
	versions := make([]int64, len(names))
	for i, name := range names {
		version, err := lockMySQLRow(ctx, tx, name, token)
		if err != nil {
			return err
		}
		versions[i] = version
	}
	for i, name := range names {
		if err := checkSnapshot(ctx, tx, name, versions[i]); err != nil {
			return err
		}
	}
	for _, name := range names {
		if _, err := tx.ExecContext(ctx, mysqlStoreToken, int64(token), toHex(name)); err != nil {
			return mysqlError(name, err)
		}
	}
	return nil
}

// checkMySQLTransaction fails if the server has ended the transaction, as it does after a deadlock or a
// statement such as CREATE TABLE. database/sql does not notice that, and each further statement would commit
// separately. MySQL has no variable for this state, but a savepoint lasts only as long as its transaction.
func checkMySQLTransaction(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "SAVEPOINT sema_fence_check")
	if err == nil {
		_, err = tx.ExecContext(ctx, "RELEASE SAVEPOINT sema_fence_check")
	}
	if hasMySQLNumber(err, mysqlNoSuchSavepoint) {
		return noTransactionError("ended by a deadlock or a statement")
	}
	if err != nil {
		return fmt.Errorf("fence: check that the transaction is open: %w", err)
	}
	return nil
}

// lockMySQLRow locks the row of a name, checks the token, and returns the row's latest version.
func lockMySQLRow(ctx context.Context, tx *sql.Tx, name string, token uint64) (version int64, err error) {
	if _, err := tx.ExecContext(ctx, mysqlLockRow, toHex(name), int64(token)); err != nil {
		return 0, mysqlError(name, err)
	}
	var stored uint64
	if err := tx.QueryRowContext(ctx, mysqlReadLatest, toHex(name)).Scan(&stored, &version); err != nil {
		return 0, mysqlError(name, err)
	}
	if stored > token {
		return 0, &StaleError{Name: name, Token: token, StoredToken: stored}
	}
	return version, nil
}

// checkSnapshot fails unless the transaction's snapshot has the latest version of the name's row.
func checkSnapshot(ctx context.Context, tx *sql.Tx, name string, latest int64) error {
	var visible int64
	err := tx.QueryRowContext(ctx, mysqlReadSnapshot, toHex(name)).Scan(&visible)
	missing := errors.Is(err, sql.ErrNoRows)
	if err != nil && !missing {
		return mysqlError(name, err)
	}
	if missing || visible != latest {
		return fmt.Errorf("%w (lock %q)", ErrOldSnapshot, name)
	}
	return nil
}

func toHex(name string) string { return hex.EncodeToString([]byte(name)) }

// mysqlError wraps an error of the driver, and adds the likely cause if there is one.
func mysqlError(name string, err error) error {
	switch {
	case hasMySQLNumber(err, mysqlNoSuchTable):
		return missingTableError("sema_fence", "database", "MySQLSchema", err)
	case hasMySQLNumber(err, mysqlLockWaitTimeout):
		return fmt.Errorf("fence: timed out waiting for the row of %q, probably because an earlier holder is paused "+
			"in its transaction: roll back and retry, or end that holder's database session: %w", name, err)
	}
	return checkFailedError(name, err)
}

// hasMySQLNumber reports whether err is the server's error with the given number. It reads the message,
// because this package imports no driver, and the errors of go-sql-driver/mysql have no method for it.
func hasMySQLNumber(err error, number int) bool {
	return err != nil && strings.Contains(err.Error(), fmt.Sprintf("Error %d", number))
}
