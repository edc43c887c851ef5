-- Creates the tables and the trigger of docs/guides/fencing-shared.md in PostgreSQL. Send it as one statement.
-- It adds whatever the first schema in search_path lacks, so a program can run it at each start.
--
-- sema_fence_holder has a row for each holder in the newest fence. A transaction locks only its own holder's row, so current
-- holders do not block each other. A newer fence deletes the rows of past holders, and therefore waits for their transactions.
DO $do$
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
END $do$
