#!/bin/sh
# Fails if the ledger in the database at $DATABASE_URL is empty, or its sum differs from the balance.
set -eu

# One statement reads both tables from the same snapshot.
row=$(psql -XAt -c 'SELECT balance, (SELECT coalesce(sum(amount), 0) FROM ledger) FROM account' "$DATABASE_URL")
balance=${row%|*} deposits=${row#*|}
echo "balance $balance after $deposits deposits"
[ "$deposits" -gt 0 ] && [ "$balance" -eq "$deposits" ]
