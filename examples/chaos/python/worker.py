"""Deposits into an account in the database at $DATABASE_URL. Without --fence, it can lose updates."""

import argparse
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg
from psycopg.rows import TupleRow

import semanode

ADVANCE = """
INSERT INTO sema_fence AS f (resource, token) VALUES ('account', %s)
ON CONFLICT (resource) DO UPDATE SET token = excluded.token
WHERE f.token <= excluded.token
"""


class StaleToken(Exception):
    """The database has seen the token of a later holder."""


@contextmanager
def transaction(db: psycopg.Connection[TupleRow], token: int | None) -> Iterator[None]:
    """Run a transaction that is fenced with token, or unfenced if token is None."""
    with db.transaction():
        if token is not None:
            db.execute("SET LOCAL idle_in_transaction_session_timeout = '10s'")
            if db.execute(ADVANCE, [token]).rowcount == 0:
                raise StaleToken(f"token {token} is stale")
        yield


def deposit(db: psycopg.Connection[TupleRow], token: int | None) -> int:
    """Add 1 to the balance and return the result."""
    # Fence the read too. Otherwise the previous holder could still write after it.
    with transaction(db, token):
        [(balance,)] = db.execute("SELECT balance FROM account")

    time.sleep(0.5)  # slow work, outside any transaction

    # Calling lock.check() here would make a late write rarer, but the process can pause right after it.
    with transaction(db, token):
        db.execute("UPDATE account SET balance = %s", [balance + 1])
        db.execute("INSERT INTO ledger VALUES (1)")
    return int(balance + 1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--fence", action="store_true", help="check the fencing token in each transaction")
    args = parser.parse_args()

    client = semanode.Client()  # reads $SEMANODE_ENDPOINTS
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
        while True:
            try:
                with client.lock("account", ttl=2) as lock:
                    balance = deposit(db, lock.token if args.fence else None)
                    print(f"token {lock.token} wrote balance {balance}", flush=True)
            except (semanode.LockLost, StaleToken) as error:
                print(error, flush=True)


if __name__ == "__main__":
    main()
