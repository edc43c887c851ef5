"""Selects the check for the caller's object by the names of its classes, so that no driver has to be imported."""

from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from operator import attrgetter, call
from typing import Any

from semanode._blocks import _django
from semanode._errors import InvalidRequest
from semanode.fence._drivers import (
    DBAPI,
    Aiomysql,
    Aiosqlite,
    Asyncpg,
    AsyncPsycopg,
    Psycopg,
    Sqlite,
    check_database,
    class_names,
)
from semanode.fence._protocol import Claim, check_mysql, check_postgres, check_sqlite
from semanode.fence._sqlalchemy import check_async_connection, check_async_session, check_connection, check_session

Check = Callable[[Claim], Coroutine[Any, Any, None]]


async def _check_django(connection: Any, claim: Claim) -> None:
    fix = f"make the call inside `with transaction.atomic(using={connection.alias!r}):`"
    await check_database(connection.vendor, DBAPI(connection, fix), lambda: connection.connection, claim)
    _django.record_check(connection.alias, claim.token, claim.names)


_BLOCKING: Mapping[str, Callable[[Any], Check]] = {
    "psycopg.Connection": lambda tx: partial(check_postgres, Psycopg(tx)),
    "psycopg2.connection": lambda tx: partial(check_postgres, DBAPI(tx, "make the call inside `with conn:`")),
    "pymysql.Connection": lambda tx: partial(check_mysql, DBAPI(tx, "call `conn.begin()` first")),
    "MySQLdb.Connection": lambda tx: partial(check_mysql, DBAPI(tx, "call `conn.begin()` first")),
    "sqlite3.Connection": lambda tx: partial(check_sqlite, Sqlite(tx), lambda: tx.in_transaction),
    "django.ConnectionProxy": lambda tx: partial(_check_django, tx),
    "django.BaseDatabaseWrapper": lambda tx: partial(_check_django, tx),
    "sqlalchemy.Connection": lambda tx: partial(check_connection, tx),
    "sqlalchemy.Session": lambda tx: partial(check_session, tx),
}

_ASYNC: Mapping[str, Callable[[Any], Check]] = {
    "psycopg.AsyncConnection": lambda tx: partial(check_postgres, AsyncPsycopg(tx)),
    "asyncpg.Connection": lambda tx: partial(check_postgres, Asyncpg(tx)),
    "asyncpg.PoolConnectionProxy": lambda tx: partial(check_postgres, Asyncpg(tx)),
    "aiomysql.Connection": lambda tx: partial(check_mysql, Aiomysql(tx)),
    "aiosqlite.Connection": lambda tx: partial(check_sqlite, Aiosqlite(tx), lambda: tx.in_transaction),
    "sqlalchemy.AsyncConnection": lambda tx: partial(check_async_connection, tx),
    "sqlalchemy.AsyncSession": lambda tx: partial(check_async_session, tx),
}

_OWNERS: Mapping[str, Callable[[Any], object]] = {
    "psycopg.BaseCursor": attrgetter("connection"),
    "psycopg.BaseTransaction": attrgetter("connection"),
    "psycopg2.cursor": attrgetter("connection"),
    "pymysql.Cursor": attrgetter("connection"),
    "MySQLdb.BaseCursor": attrgetter("connection"),
    "aiomysql.Cursor": attrgetter("connection"),
    "sqlite3.Cursor": attrgetter("connection"),
    "django.CursorWrapper": attrgetter("db"),
    "sqlalchemy.scoped_session": call,
    "sqlalchemy.async_scoped_session": call,
}
"""The objects that stand for a connection or session, and how to get it."""

_POOLS = {
    "psycopg_pool.BasePool",
    "psycopg2.AbstractConnectionPool",
    "asyncpg.Pool",
    "aiomysql.Pool",
    "sqlalchemy.Pool",
    "sqlalchemy.Engine",
    "sqlalchemy.AsyncEngine",
    "sqlalchemy.sessionmaker",
    "sqlalchemy.async_sessionmaker",
}


def check_for(tx: object) -> Check:
    """Return the check for a blocking driver. It never suspends."""
    owner = _owner(tx)
    adapt = _look_up(_BLOCKING, owner)
    if adapt:
        return adapt(owner)
    if _look_up(_ASYNC, owner):
        raise InvalidRequest(f"{class_names(tx)[0]} is asynchronous: use `await fence.advance_async(tx, lock)`")
    raise _unusable(
        tx,
        "a connection or cursor of psycopg 2, psycopg 3, PyMySQL, mysqlclient or sqlite3, django.db.connection, or a "
        "SQLAlchemy Session or Connection",
    )


def async_check_for(tx: object) -> Check:
    """Return the check for an asynchronous driver."""
    owner = _owner(tx)
    adapt = _look_up(_ASYNC, owner)
    if adapt:
        return adapt(owner)
    if _look_up(_BLOCKING, owner):
        fix = "use `fence.advance(tx, lock)` in the thread that runs the transaction, for example with lock.to_thread"
        raise InvalidRequest(f"{class_names(tx)[0]} is not asynchronous: {fix}")
    raise _unusable(
        tx,
        "an asynchronous connection or cursor of psycopg 3 or aiomysql, an asyncpg or aiosqlite connection, or a "
        "SQLAlchemy AsyncSession or AsyncConnection",
    )


def _look_up[T](table: Mapping[str, T], tx: object) -> T | None:
    """Return the entry for the most specific class of an object."""
    for name in class_names(tx):
        if name in table:
            return table[name]
    return None


def _owner(tx: object) -> object:
    get_owner = _look_up(_OWNERS, tx)
    return get_owner(tx) if get_owner else tx


def _unusable(tx: object, accepted: str) -> InvalidRequest:
    names = class_names(tx)
    if not _POOLS.isdisjoint(names):
        return InvalidRequest(
            f"cannot fence {names[0]}, because a pool or engine would run the token check outside the transaction: "
            "pass the connection or session that runs the transaction"
        )
    return InvalidRequest(f"cannot fence {names[0].removeprefix('builtins.')}: tx must be {accepted}")
