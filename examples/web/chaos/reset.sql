TRUNCATE account, ledger;
INSERT INTO account (id, balance) VALUES (1, 0), (2, 0);

-- Make each transaction last at least 0.2 s, so that faults hit it even on a busy machine.
CREATE OR REPLACE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.2); RETURN NULL; END';
CREATE OR REPLACE TRIGGER delay BEFORE INSERT ON ledger EXECUTE FUNCTION delay();
