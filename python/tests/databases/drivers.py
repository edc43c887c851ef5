"""Every supported kind of connection behind one blocking interface, so that the same tests run on all of them."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    AsyncExitStack,
    ExitStack,
    asynccontextmanager,
    closing,
    contextmanager,
    suppress,
)
from dataclasses import dataclass
from functools import cache, partial
from typing import Any

from databases.harness import MARIADB, MYSQL, POSTGRES, SQLITE, Database

from semanode import Lock, fence


@dataclass
class Connection:
    """A connection on which `transaction` commits at the end of its block, or rolls back after an exception."""

    advance: Callable[[Lock], Any]
    execute: Callable[[str], Any]
    """Runs a statement, and returns the first value of its result, if it has one."""
    transaction: Callable[[], Any]

    def read(self, account: int) -> int:
        return int(self.execute(f"SELECT balance FROM account WHERE id = {account}"))

    def write(self, account: int, balance: int) -> None:
        self.execute(f"UPDATE account SET balance = {balance} WHERE id = {account}")


Driver = Callable[..., AbstractContextManager[Connection]]
"""Connects to a database. With `autocommit=True`, a statement outside `transaction` is committed at once."""


def first_value(row: Any) -> Any:
    return next(iter(row.values() if isinstance(row, Mapping) else row))


def execute_on(cursor: Any, sql: str) -> Any:
    cursor.execute(sql)
    return first_value(cursor.fetchall()[0]) if sql.startswith("SELECT") else None


async def execute_on_async(cursor: Any, sql: str) -> Any:
    await cursor.execute(sql)
    return first_value((await cursor.fetchall())[0]) if sql.startswith("SELECT") else None


@contextmanager
def committing(connection: Any, begin: Callable[[], object] = lambda: None) -> Iterator[None]:
    begin()
    try:
        yield
    except BaseException:
        connection.rollback()
        raise
    connection.commit()


def blocking(connect: Callable[..., AsyncIterator[Connection]]) -> Driver:
    """Give an asynchronous driver an event loop of its own."""

    @contextmanager
    def driver(database: Database, **options: Any) -> Iterator[Connection]:
        with closing(asyncio.new_event_loop()) as loop:
            run = loop.run_until_complete

            @contextmanager
            def entered(manager: AbstractAsyncContextManager[Any]) -> Iterator[Any]:
                value = run(manager.__aenter__())
                with ExitStack() as stack:
                    stack.push(lambda *error: run(manager.__aexit__(*error)))
                    yield value

            with entered(asynccontextmanager(connect)(database, **options)) as connection:
                yield Connection(
                    lambda lock: run(connection.advance(lock)),
                    lambda sql: run(connection.execute(sql)),
                    lambda: entered(connection.transaction()),
                )

    return driver


@contextmanager
def psycopg3(database: Database, autocommit: bool = True, pipeline: bool = False) -> Iterator[Connection]:
    import psycopg

    with psycopg.connect(database.url, autocommit=autocommit) as conn, ExitStack() as stack:
        if pipeline:
            stack.enter_context(conn.pipeline())
        yield Connection(partial(fence.advance, conn), partial(execute_on, conn.cursor()), conn.transaction)


@contextmanager
def psycopg3_cursor(database: Database, kind: str, autocommit: bool = False) -> Iterator[Connection]:
    import psycopg
    from psycopg.rows import dict_row, scalar_row

    options = {"cursor_factory": getattr(psycopg, kind), "row_factory": scalar_row}
    with psycopg.connect(database.url, autocommit=autocommit, **options) as conn:
        cursor = conn.cursor(row_factory=dict_row)
        yield Connection(partial(fence.advance, cursor), partial(execute_on, cursor), partial(committing, conn))


@blocking
async def psycopg3_async(
    database: Database, autocommit: bool = False, pipeline: bool = False
) -> AsyncIterator[Connection]:
    import psycopg
    from psycopg.rows import dict_row

    conn = await psycopg.AsyncConnection.connect(database.url, autocommit=autocommit, row_factory=dict_row)
    async with conn, AsyncExitStack() as stack:
        if pipeline:
            await stack.enter_async_context(conn.pipeline())
        yield Connection(partial(fence.advance_async, conn), partial(execute_on_async, conn.cursor()), conn.transaction)


@contextmanager
def psycopg2(database: Database, autocommit: bool = True) -> Iterator[Connection]:
    import psycopg2

    with closing(psycopg2.connect(database.url)) as conn:
        conn.autocommit = autocommit  # `with conn` then sends BEGIN only with the first statement
        yield Connection(partial(fence.advance, conn), partial(execute_on, conn.cursor()), lambda: conn)


@contextmanager
def psycopg2_cursor(database: Database, autocommit: bool = False) -> Iterator[Connection]:
    import psycopg2.extras

    with closing(psycopg2.connect(database.url, cursor_factory=psycopg2.extras.RealDictCursor)) as conn:
        conn.autocommit = autocommit
        cursor = conn.cursor()
        yield Connection(partial(fence.advance, cursor), partial(execute_on, cursor), partial(committing, conn))


@blocking
async def asyncpg(database: Database, autocommit: bool = True, pooled: bool = False) -> AsyncIterator[Connection]:
    import asyncpg

    async with AsyncExitStack() as stack:
        if pooled:
            pool = await stack.enter_async_context(asyncpg.create_pool(database.url, min_size=1, ssl=False))
            conn = await stack.enter_async_context(pool.acquire())
        else:
            conn = await asyncpg.connect(database.url, ssl=False)
            stack.push_async_callback(conn.close)
        yield Connection(partial(fence.advance_async, conn), conn.fetchval, conn.transaction)


@contextmanager
def pymysql(database: Database, autocommit: bool = True) -> Iterator[Connection]:
    import pymysql

    with pymysql.connect(**database.address, database=database.name, autocommit=autocommit, ssl_disabled=True) as conn:
        transaction = partial(committing, conn, conn.begin)
        yield Connection(partial(fence.advance, conn), partial(execute_on, conn.cursor()), transaction)


@contextmanager
def pymysql_cursor(database: Database, autocommit: bool = False) -> Iterator[Connection]:
    """Also has a character set that lacks most letters, and counts matched instead of changed rows."""
    import pymysql
    from pymysql.constants.CLIENT import FOUND_ROWS

    options = {"cursorclass": pymysql.cursors.SSDictCursor, "charset": "latin1", "client_flag": FOUND_ROWS}
    options |= {"database": database.name, "autocommit": autocommit, "ssl_disabled": True}
    with pymysql.connect(**database.address, **options) as conn, conn.cursor() as cursor:
        yield Connection(partial(fence.advance, cursor), partial(execute_on, cursor), partial(committing, conn))


@blocking
async def aiomysql(database: Database, autocommit: bool = True) -> AsyncIterator[Connection]:
    import aiomysql

    @asynccontextmanager
    async def transaction() -> AsyncIterator[None]:
        await conn.begin()
        try:
            yield
        except BaseException:
            await conn.rollback()
            raise
        await conn.commit()

    options = {"db": database.name, "autocommit": autocommit, "cursorclass": aiomysql.DictCursor}
    async with aiomysql.connect(**database.address, **options) as conn, conn.cursor() as cursor:
        yield Connection(partial(fence.advance_async, conn), partial(execute_on_async, cursor), transaction)


@contextmanager
def sqlite(database: Database, autocommit: bool = False) -> Iterator[Connection]:
    with closing(sqlite3.connect(database.name, isolation_level=None if autocommit else "DEFERRED")) as conn:
        conn.row_factory = lambda cursor, row: {"value": row[0]}
        yield Connection(partial(fence.advance, conn), partial(execute_on, conn.cursor()), lambda: conn)


@contextmanager
def sqlite_cursor(database: Database, autocommit: bool = True) -> Iterator[Connection]:
    with closing(sqlite3.connect(database.name, isolation_level=None)) as conn:
        cursor = conn.cursor()
        transaction = partial(committing, conn, lambda: conn.execute("BEGIN"))
        yield Connection(partial(fence.advance, cursor), partial(execute_on, cursor), transaction)


@blocking
async def aiosqlite(database: Database, autocommit: bool = False) -> AsyncIterator[Connection]:
    import aiosqlite

    @asynccontextmanager
    async def transaction() -> AsyncIterator[None]:
        try:
            yield
        except BaseException:
            await conn.rollback()
            raise
        await conn.commit()

    async with aiosqlite.connect(database.name, isolation_level=None if autocommit else "DEFERRED") as conn:
        conn.row_factory = lambda cursor, row: {"value": row[0]}
        cursor = await conn.cursor()
        yield Connection(partial(fence.advance_async, conn), partial(execute_on_async, cursor), transaction)


@cache
def set_up_django() -> None:
    import django
    from django.conf import settings

    with suppress(ImportError):  # tests on SQLite also run without the drivers
        import pymysql

        pymysql.install_as_MySQLdb()
    databases = {alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"} for alias in ("default", "other")}
    settings.configure(DATABASES=databases, INSTALLED_APPS=["semanode.django"])
    django.setup()


@contextmanager
def django_database(database: Database, alias: str = "default") -> Iterator[None]:
    """Give a database an alias in Django, in this thread."""
    set_up_django()
    from django.db import connections
    from django.db.utils import ConnectionHandler

    settings = {key.upper(): value for key, value in database.address.items()}
    settings["NAME"] = database.name
    backend = {POSTGRES: "postgresql", SQLITE: "sqlite3"}.get(database.server, "mysql")
    settings["ENGINE"] = f"django.db.backends.{backend}"
    settings["OPTIONS"] = {"ssl_disabled": True} if backend == "mysql" else {}
    with closing(ConnectionHandler({"default": {}, alias: settings})[alias]) as connection:
        connections[alias] = connection
        try:
            yield
        finally:
            del connections[alias]


@contextmanager
def django(database: Database, autocommit: bool = True) -> Iterator[Connection]:
    with django_database(database):
        from django.db import connection, transaction

        def execute(sql: str) -> Any:
            with connection.cursor() as cursor:
                return execute_on(cursor, sql)

        yield Connection(partial(fence.advance, connection), execute, transaction.atomic)


def engine_options(database: Database, dbapi: str, autocommit: bool = False) -> dict[str, Any]:
    return {
        "url": database.url.replace("://", f"+{dbapi}://"),
        "isolation_level": "AUTOCOMMIT" if autocommit else None,
        "connect_args": {"pymysql": {"ssl_disabled": True}, "asyncpg": {"ssl": False}}.get(dbapi, {}),
    }


def scalar(sql: str, result: Any) -> Any:
    return result.scalar() if sql.startswith("SELECT") else None


@contextmanager
def sqlalchemy(database: Database, dbapi: str, kind: str, autocommit: bool = False) -> Iterator[Connection]:
    from sqlalchemy import create_engine, orm, text

    engine = create_engine(**engine_options(database, dbapi, autocommit))
    sessions = orm.sessionmaker(engine)
    connect = {"connection": engine.connect, "session": sessions, "scoped": partial(orm.scoped_session, sessions)}
    try:
        with closing(connect[kind]()) as tx:
            yield Connection(partial(fence.advance, tx), lambda sql: scalar(sql, tx.execute(text(sql))), tx.begin)
    finally:
        engine.dispose()


@blocking
async def sqlalchemy_async(
    database: Database, dbapi: str, kind: str, autocommit: bool = False
) -> AsyncIterator[Connection]:
    from sqlalchemy import text
    from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker, create_async_engine

    async def execute(sql: str) -> Any:
        return scalar(sql, await tx.execute(text(sql)))

    engine = create_async_engine(**engine_options(database, dbapi, autocommit))
    if kind == "connection":
        tx = await engine.connect()
    elif kind == "session":
        tx = async_sessionmaker(engine)()
    else:
        tx = async_scoped_session(async_sessionmaker(engine), scopefunc=lambda: 1)
    try:
        yield Connection(partial(fence.advance_async, tx), execute, tx.begin)
    finally:
        await tx.close()
        await engine.dispose()


POSTGRES_DRIVERS: dict[str, Driver] = {
    "psycopg3": psycopg3,
    "psycopg3-pipeline": partial(psycopg3, pipeline=True),
    "psycopg3-client-cursor": partial(psycopg3_cursor, kind="ClientCursor"),
    "psycopg3-raw-cursor": partial(psycopg3_cursor, kind="RawCursor"),
    "psycopg3-async": psycopg3_async,
    "psycopg3-async-pipeline": partial(psycopg3_async, pipeline=True),
    "psycopg2": psycopg2,
    "psycopg2-dict-cursor": psycopg2_cursor,
    "asyncpg": asyncpg,
    "asyncpg-pool": partial(asyncpg, pooled=True),
    "django": django,
    "sqlalchemy-session": partial(sqlalchemy, dbapi="psycopg", kind="session"),
    "sqlalchemy-scoped": partial(sqlalchemy, dbapi="psycopg2", kind="scoped"),
    "sqlalchemy-connection": partial(sqlalchemy, dbapi="psycopg2", kind="connection"),
    "sqlalchemy-async-session": partial(sqlalchemy_async, dbapi="asyncpg", kind="session"),
    "sqlalchemy-async-scoped": partial(sqlalchemy_async, dbapi="asyncpg", kind="scoped"),
    "sqlalchemy-async-connection": partial(sqlalchemy_async, dbapi="psycopg", kind="connection"),
}
MYSQL_DRIVERS: dict[str, Driver] = {
    "pymysql": pymysql,
    "pymysql-dict-cursor": pymysql_cursor,
    "aiomysql": aiomysql,
    "django": django,
    "sqlalchemy-session": partial(sqlalchemy, dbapi="pymysql", kind="session"),
    "sqlalchemy-async-connection": partial(sqlalchemy_async, dbapi="aiomysql", kind="connection"),
}
SQLITE_DRIVERS: dict[str, Driver] = {
    "sqlite3": sqlite,
    "sqlite3-cursor": sqlite_cursor,
    "aiosqlite": aiosqlite,
    "django": django,
    "sqlalchemy-session": partial(sqlalchemy, dbapi="pysqlite", kind="session"),
    "sqlalchemy-async-session": partial(sqlalchemy_async, dbapi="aiosqlite", kind="session"),
}
DRIVERS = {POSTGRES: POSTGRES_DRIVERS, MYSQL: MYSQL_DRIVERS, MARIADB: MYSQL_DRIVERS, SQLITE: SQLITE_DRIVERS}


def error_code(error: BaseException | None) -> str | int | None:
    """Return the SQLSTATE or the error number of a driver's error, which a framework may have wrapped."""
    assert error is not None
    if isinstance(error, sqlite3.Error):
        return error.sqlite_errorcode
    code = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
    if error.args and isinstance(error.args[0], int):
        return error.args[0]
    return code or error_code(error.__cause__)
