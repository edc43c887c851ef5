#!/bin/sh
# Takes 1 from the first account, and adds $CREDIT to the second, in one transaction.
exec semanode lock accounts --ttl 2s -- psql -Xq -o /dev/null -c "
	SELECT pg_sleep(0.2);
	UPDATE account SET balance = balance - 1 WHERE id = 1;
	UPDATE account SET balance = balance + $CREDIT WHERE id = 2;
	INSERT INTO ledger VALUES (1)" "$DATABASE_URL"
