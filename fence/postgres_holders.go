package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// HoldersSchema is [Schema] plus the table that [Postgres.AdvanceFence] and [Enter] need, with one
// row for each holder in the newest fence. A transaction locks its holder's row, so a new holder
// waits only for holders whose locks ended before its own was granted.
//
// HoldersSchema creates whatever is missing in the current schema, also after a table was dropped. Any
// number of processes may run it at each start: if nothing is missing, it locks neither table.
//
// The trigger treats writers that use single tokens, such as [Advance], as exclusive holders, so
// they can keep writing to the same resources.
const HoldersSchema = `DO $do$
DECLARE
	tokens  regclass := to_regclass(quote_ident(current_schema()) || '.sema_fence');
	holders regclass := to_regclass(quote_ident(current_schema()) || '.sema_fence_holder');
BEGIN
	IF holders IS NOT NULL AND EXISTS (SELECT FROM pg_trigger WHERE tgrelid = tokens AND tgname = 'sema_fence_advanced') THEN
		RETURN;
	END IF;
	PERFORM pg_advisory_xact_lock(1936026977); -- concurrent runs take turns

	CREATE TABLE IF NOT EXISTS sema_fence (
		resource text   PRIMARY KEY,
		token    bigint NOT NULL CHECK (token > 0)
	);
	CREATE TABLE IF NOT EXISTS sema_fence_holder (
		resource text   NOT NULL REFERENCES sema_fence ON DELETE CASCADE,
		number   bigint NOT NULL,
		beside   bigint NOT NULL, -- the newest holder that names this one, or 0 once one does not
		PRIMARY KEY (resource, number)
	);
	CREATE OR REPLACE FUNCTION sema_fence_advanced() RETURNS trigger
	LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$ BEGIN
		DELETE FROM sema_fence_holder WHERE resource = NEW.resource AND beside < NEW.token;
		INSERT INTO sema_fence_holder VALUES (NEW.resource, NEW.token, NEW.token) ON CONFLICT DO NOTHING;
		RETURN NULL;
	END $$;
	BEGIN
		CREATE TRIGGER sema_fence_advanced AFTER INSERT OR UPDATE OF token ON sema_fence
		FOR EACH ROW EXECUTE FUNCTION sema_fence_advanced();
	EXCEPTION WHEN duplicate_object THEN
		RETURN;
	END;

	-- Remove the past holders that were left while the trigger was missing.
	DELETE FROM sema_fence_holder h
	WHERE NOT EXISTS (SELECT FROM sema_fence f WHERE f.resource = h.resource AND f.token = h.beside);
	-- Dropping only sema_fence also drops the foreign key.
	IF NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = 'sema_fence_holder'::regclass AND contype = 'f') THEN
		ALTER TABLE sema_fence_holder ADD FOREIGN KEY (resource) REFERENCES sema_fence ON DELETE CASCADE;
	END IF;
END $do$`

// advanceFence stores a newer fence. It locks the resource's row first. The trigger runs last: it
// deletes the rows of former holders, and therefore waits for their transactions. The rows of current
// holders are only updated, which does not wait for FOR KEY SHARE.
const advanceFence = `WITH newest AS (
	INSERT INTO sema_fence AS f (resource, token) SELECT $1, ($2::bigint[])[1]
	WHERE NOT EXISTS (SELECT FROM sema_fence WHERE resource = $1 AND token > ($2::bigint[])[1])
	ON CONFLICT (resource) DO UPDATE SET token = excluded.token
	WHERE f.token <= excluded.token
	RETURNING resource, token
)
INSERT INTO sema_fence_holder (resource, number, beside)
SELECT resource, unnest($2::bigint[]), token FROM newest
ON CONFLICT (resource, number) DO UPDATE SET beside = excluded.beside`

// rejectFormer stops former holders from entering new transactions. Otherwise one that always has a
// transaction open would block the next holder forever. It skips rows that another session is changing,
// because the two could deadlock.
const rejectFormer = `UPDATE sema_fence_holder SET beside = 0
WHERE resource = $1 AND number IN (
	SELECT number FROM sema_fence_holder
	WHERE resource = $1 AND number <> ALL ($2::bigint[]) AND beside > 0 AND beside < ($2::bigint[])[1]
	FOR NO KEY UPDATE SKIP LOCKED
)`

const enter = `SELECT FROM sema_fence_holder WHERE resource = $1 AND number = $2 AND beside > 0 FOR KEY SHARE`

// AdvanceFence implements [FenceStore] using the tables created by [HoldersSchema]. To protect
// other writes to the database, call it before the transaction and call [Enter] inside the
// transaction.
//
// If this holder is the first to write since earlier holders lost the lock, AdvanceFence waits for
// their open transactions.
func (p Postgres) AdvanceFence(ctx context.Context, resource, fence string) error {
	incoming, err := parseRow(resource, fence)
	if err != nil {
		return err
	}
	if current, err := p.isCurrent(ctx, resource, incoming[0]); current || err != nil {
		return err
	}
	numbers := "{" + fence + "}"
	if _, err := exec(ctx, p.DB, rejectFormer, resource, numbers); err != nil {
		return fmt.Errorf("fence: reject holders older than %s on %q: %w", fence, resource, err)
	}
	rows, err := exec(ctx, p.DB, advanceFence, resource, numbers)
	if err != nil {
		return fmt.Errorf("fence: advance %q to %s: %w", resource, fence, err)
	}
	if rows > 0 {
		return nil
	}
	// A newer holder wrote first, but its fence may include this one.
	if current, err := p.isCurrent(ctx, resource, incoming[0]); current || err != nil {
		return err
	}
	return formerHolderError(resource, incoming[0])
}

func parseRow(resource, fence string) (list, error) {
	incoming, err := parseList("fence", fence)
	if err != nil {
		return nil, err
	}
	return incoming, checkRow(resource, incoming[0])
}

// isCurrent reports whether the newest fence includes the holder. If the holder is marked as a former
// one, the error matches ErrStale.
func (p Postgres) isCurrent(ctx context.Context, resource string, number uint64) (bool, error) {
	var beside int64
	err := p.DB.QueryRowContext(ctx, "SELECT beside FROM sema_fence_holder WHERE resource = $1 AND number = $2",
		resource, int64(number)).Scan(&beside)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return false, nil
	case sqlState(err) == undefinedTable:
		return false, missingHoldersError(err)
	case err != nil:
		return false, fmt.Errorf("fence: look up holder %d of %q: %w", number, resource, err)
	case beside == 0:
		return false, formerHolderError(resource, number)
	}
	return true, nil
}

func missingHoldersError(err error) error {
	return missingTableError("sema_fence_holder", "search_path", "HoldersSchema", err)
}

func formerHolderError(resource string, number uint64) error {
	return fmt.Errorf("%w (resource %q, number %d)", ErrStale, resource, number)
}

// Enter is like [Advance], but concurrent holders do not wait for each other's transactions. Call
// [Postgres.AdvanceFence] with the same arguments before the transaction begins, and call Enter
// before any other statement in tx. Until tx ends, no client that acquired the lock after this
// holder lost it is admitted.
//
// The errors, the idle limit and the rule for ordering several resources are the same as for
// Advance.
func Enter(ctx context.Context, tx *sql.Tx, resource, fence string) error {
	incoming, err := parseRow(resource, fence)
	if err != nil {
		return err
	}
	if err := setIdleLimit(ctx, sqlTx{tx}); err != nil {
		return err
	}
	rows, err := exec(ctx, tx, enter, resource, int64(incoming[0]))
	if sqlState(err) == undefinedTable {
		return missingHoldersError(err)
	}
	if err != nil {
		return fmt.Errorf("fence: enter %q as holder %d: %w", resource, incoming[0], err)
	}
	if rows > 0 {
		return nil
	}
	var advanced bool
	if err := tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT FROM sema_fence WHERE resource = $1 AND token >= $2)",
		resource, int64(incoming[0])).Scan(&advanced); err != nil {
		return fmt.Errorf("fence: look up the newest holder of %q: %w", resource, err)
	}
	if !advanced {
		return fmt.Errorf("fence: holder %d is not registered for %q: call Postgres.AdvanceFence before the transaction",
			incoming[0], resource)
	}
	return formerHolderError(resource, incoming[0])
}
