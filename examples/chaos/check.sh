#!/bin/sh
# Fails if the balance in the database at $DATABASE_URL differs from the sum of the ledger.
set -eu

# One statement reads both tables from the same snapshot.
row=$(psql -XAt -c 'SELECT balance, (SELECT coalesce(sum(amount), 0) FROM ledger) FROM account' "$DATABASE_URL")
balance=${row%|*} deposits=${row#*|}
echo "balance $balance after $deposits deposits"
[ "$balance" -eq "$deposits" ]
