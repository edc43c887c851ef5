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

// Schema creates the table of [Advance] and [Postgres], in PostgreSQL: one row for each resource,
// with the highest token seen. It can be run repeatedly. If a row is deleted, old tokens are
// accepted again, so delete only rows of resources that will never be written again.
const Schema = `CREATE TABLE IF NOT EXISTS sema_fence (
	resource text   PRIMARY KEY,
	token    bigint NOT NULL CHECK (token > 0)
)`

// The row is locked until the transaction ends, also when WHERE is false, and
// WHERE is evaluated on the row's newest committed version. Equal tokens must
// update too: a row that is not updated is not counted.
const advance = `INSERT INTO sema_fence AS f (resource, token) VALUES ($1, $2)
ON CONFLICT (resource) DO UPDATE SET token = excluded.token
WHERE f.token <= excluded.token`

// IdleLimit is how long a transaction may be idle between two statements after [Advance] or [Enter]. A holder that is
// paused there has a row of the resource locked, so the next holder waits until the database ends the session.
const IdleLimit = 10 * time.Second

// limitIdle sets that limit for the transaction, in milliseconds, unless a lower one is set. 0 means no limit.
const limitIdle = `SELECT set_config(name, LEAST(NULLIF(setting::bigint, 0), $1)::text, true)
FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'`

// Advance checks the token of a transaction. Call it before all other statements in tx. It makes
// token the highest of the resource in the table of [Schema], and locks the row of the resource
// until tx ends. Other transactions that advance the same resource wait for that, whatever their
// token, so none can write between the check and the writes of tx.
//
// If a holder is paused, they do not wait long: PostgreSQL ends the session of a transaction that
// is idle for longer than [IdleLimit], or than its idle_in_transaction_session_timeout if that is
// lower, and nothing of it is written. So do work that takes longer before the transaction, or set
// another limit after Advance, with SET LOCAL.
//
// It returns an error that matches [ErrStale] if a higher token was seen: roll back. Tokens of zero
// and above 1<<63 - 1, the maximum of a bigint, and resources that are invalid as names are refused
// with [sema.ErrInvalid] before anything is sent. Every other error is the database's. Under
// REPEATABLE READ or SERIALIZABLE, it may be a conflict with another transaction (SQLSTATE 40001):
// run the transaction again.
//
// A transaction that advances several resources must do so in the same order everywhere, such as by
// name. Otherwise two transactions may wait for each other.
func Advance(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	if err := checkRow(resource, token); err != nil {
		return err
	}
	if err := setIdleLimit(ctx, tx); err != nil {
		return err
	}
	return advanceRow(ctx, tx, resource, token)
}

func setIdleLimit(ctx context.Context, tx *sql.Tx) error {
	if _, err := tx.ExecContext(ctx, limitIdle, IdleLimit.Milliseconds()); err != nil {
		return fmt.Errorf("fence: set the transaction's idle timeout: %w", err)
	}
	return nil
}

// Postgres is a [Store] in the table of [Schema], so that a [Gate] still knows the highest tokens
// after a restart. Each Advance is a transaction of its own, and so does not protect other writes
// to the database. For those, use the function [Advance]. Errors are the same.
//
// With [HoldersSchema] it is a [FenceStore], too.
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
	// It may be a holder's who was beside the newest.
	var several bool
	if err := p.DB.QueryRowContext(ctx, "SELECT to_regclass('sema_fence_holder') IS NOT NULL").Scan(&several); err != nil {
		return fmt.Errorf("fence: check for table sema_fence_holder: %w", err)
	}
	if several {
		if known, errKnown := p.knows(ctx, resource, token); known || errKnown != nil {
			return errKnown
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
