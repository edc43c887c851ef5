"""Fences a transaction in PostgreSQL, MySQL, MariaDB or SQLite, so that a holder that has lost its lock cannot write.

    from semanode import fence

    with client.lock("accounts/7") as lock:
        with conn.transaction():
            fence.advance(conn, lock)
            ...  # read and write
        lock.mark_done()

Begin the transaction with the check, and read and write inside it. Load again what was loaded before the check. Work
that is too slow for a transaction commits a transaction with only the check before it reads, and checks again when it
writes.

Create the table sema_fence once, with `POSTGRES_SCHEMA`, `MYSQL_SCHEMA` or `SQLITE_SCHEMA`. All languages use the same
table. For Django, see `semanode.django`.
"""

from semanode._lock import Lock
from semanode.fence._detect import async_check_for, check_for
from semanode.fence._protocol import MYSQL_SCHEMA, POSTGRES_SCHEMA, SQLITE_SCHEMA, Claim, run_blocking

__all__ = ["MYSQL_SCHEMA", "POSTGRES_SCHEMA", "SQLITE_SCHEMA", "advance", "advance_async"]


def advance(tx: object, lock: Lock) -> None:
    """Check the lock's token against the database and record it, as the first statement of a transaction.

    The row of each name of the lock stays locked until the transaction ends, so no other holder can pass its check
    before then, even if the lock is released or lost first. A rollback to an earlier savepoint undoes the check.

    Only the database decides whether the token is stale: a holder that was notified of a loss or a revocation passes
    until a successor has recorded its token.

    A holder that pauses in its transaction blocks its successor. PostgreSQL therefore ends the session once the
    transaction has been idle for 10 seconds, or for `idle_in_transaction_session_timeout` if that is lower. The other
    databases have no such limit for one transaction.

    Args:
        tx: A connection or cursor of psycopg 2, psycopg 3, PyMySQL, mysqlclient or sqlite3, `django.db.connection`, or
            a SQLAlchemy `Session` or `Connection`. Without autocommit, the check begins the transaction if none is open.
            For a `Session`, it fences only the default bind, and expires all objects, so that they are loaded again.
        lock: A held lock, all of whose names are exclusive.

    Raises:
        StaleToken: The database has seen a higher token. Roll back.
        OldSnapshot: In MySQL or MariaDB, the transaction has read before the check, and would miss the writes of an
            earlier holder. Roll back and retry.
        InvalidRequest: The check could not protect the data, for example because no transaction is open.
        NotHeld: The lock was released, or not acquired.
        SemaError: In MySQL or MariaDB, the wait for another holder's transaction timed out. The driver's error is the
            `__cause__`. All other errors of the driver, such as a deadlock or a serialization failure, are unchanged.
    """
    check = check_for(tx)
    run_blocking(check(Claim.of(lock)))


async def advance_async(tx: object, lock: Lock) -> None:
    """The same as `advance`, for coroutines. Nothing is checked unless the call is awaited.

    `tx` is an asynchronous connection or cursor of psycopg 3 or aiomysql, an asyncpg or aiosqlite connection, or a
    SQLAlchemy `AsyncSession` or `AsyncConnection`. An `AsyncSession` cannot reload an expired object when an attribute
    is read, so load the object again with `get`, `refresh` or a query.
    """
    check = async_check_for(tx)
    await check(Claim.of(lock))
