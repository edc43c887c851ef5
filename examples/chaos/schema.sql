-- Each run starts with new data, so that the check counts only its deposits.
DROP TABLE IF EXISTS account, ledger;

-- Each deposit adds 1 to the balance and a row to the ledger, in one transaction.
CREATE TABLE account (balance bigint NOT NULL, id bigint PRIMARY KEY DEFAULT 1);
CREATE TABLE ledger (amount bigint NOT NULL);
INSERT INTO account VALUES (0);

-- The highest fencing token seen for each resource.
CREATE TABLE IF NOT EXISTS sema_fence (
	resource text   PRIMARY KEY,
	token    bigint NOT NULL CHECK (token > 0)
);
DELETE FROM sema_fence WHERE resource = 'account';
