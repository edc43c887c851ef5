"""Adapters that run the statements of the token check on a driver's connection. None of them imports its driver."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, nullcontext
from dataclasses import dataclass
from typing import Any

from semanode._errors import InvalidRequest
from semanode.fence._protocol import Claim, Rows, Transaction, check_mysql, check_postgres, check_sqlite


async def check_database(database: str, tx: Transaction, driver_connection: Callable[[], Any], claim: Claim) -> None:
    """Run the check for a database, whose name is Django's vendor or SQLAlchemy's dialect."""
    if database == "postgresql":
        await check_postgres(tx, claim)
    elif database in ("mysql", "mariadb"):
        await check_mysql(tx, claim)
    elif database == "sqlite":
        await check_sqlite(tx, lambda: bool(driver_connection().in_transaction), claim)
    else:
        raise InvalidRequest(f"cannot fence a transaction in {database}: use PostgreSQL, MySQL, MariaDB or SQLite")


def with_placeholders(sql: str, style: str) -> str:
    """Convert the "?" placeholders of a statement to a DB-API parameter style, or to "numeric_dollar"."""
    if style == "qmark":
        return sql
    if style != "numeric_dollar":
        return sql.replace("?", "%s")
    for number in range(1, sql.count("?") + 1):
        sql = sql.replace("?", f"${number}", 1)
    return sql


def class_names(value: object) -> list[str]:
    """Return "package.Class" for the class of a value and for its bases. Tracing proxies forward `__class__`."""
    return [f"{cls.__module__.partition('.')[0]}.{cls.__name__}" for cls in value.__class__.__mro__]


def _as_tuples(rows: Iterable[Any]) -> Rows:
    """Undo the effect of a dictionary cursor."""
    return [tuple(row.values() if isinstance(row, Mapping) else row) for row in rows]


@dataclass(frozen=True, slots=True)
class DBAPI:
    """psycopg 2, PyMySQL, mysqlclient and Django."""

    connection: Any
    how_to_begin: str

    async def query(self, sql: str, *parameters: object) -> Rows:
        with self.connection.cursor() as cursor:
            cursor.execute(with_placeholders(sql, "format"), parameters)
            return _as_tuples(cursor.fetchall()) if cursor.description else []


@dataclass(frozen=True, slots=True)
class Sqlite:
    connection: Any
    how_to_begin = 'call `conn.execute("BEGIN")` first'

    async def query(self, sql: str, *parameters: object) -> Rows:
        with closing(self.connection.cursor()) as cursor:
            cursor.row_factory = None
            return list(cursor.execute(sql, parameters))


@dataclass(frozen=True, slots=True)
class Aiosqlite:
    connection: Any
    how_to_begin = 'call `await conn.execute("BEGIN")` first'

    async def query(self, sql: str, *parameters: object) -> Rows:
        async with self.connection.execute(sql, parameters) as cursor:
            cursor.row_factory = None
            return list(await cursor.fetchall())


@dataclass(frozen=True, slots=True)
class Aiomysql:
    connection: Any
    how_to_begin = "call `await conn.begin()` first"

    async def query(self, sql: str, *parameters: object) -> Rows:
        async with self.connection.cursor() as cursor:
            await cursor.execute(with_placeholders(sql, "format"), parameters)
            return _as_tuples(await cursor.fetchall()) if cursor.description else []


@dataclass(frozen=True, slots=True)
class Asyncpg:
    connection: Any
    how_to_begin = "make the call inside `async with conn.transaction():`"

    async def query(self, sql: str, *parameters: object) -> Rows:
        return _as_tuples(await self.connection.fetch(with_placeholders(sql, "numeric_dollar"), *parameters))


@dataclass(frozen=True, slots=True)
class Psycopg:
    connection: Any
    how_to_begin = "make the call inside `with conn.transaction():`"

    async def query(self, sql: str, *parameters: object) -> Rows:
        with self.connection.cursor(row_factory=_tuple_row) as cursor:
            with _synchronized(self.connection):
                cursor.execute(_for_psycopg(sql, cursor), parameters)
            return _as_tuples(cursor.fetchall()) if cursor.description else []


@dataclass(frozen=True, slots=True)
class AsyncPsycopg:
    connection: Any
    how_to_begin = "make the call inside `async with conn.transaction():`"

    async def query(self, sql: str, *parameters: object) -> Rows:
        async with self.connection.cursor(row_factory=_tuple_row) as cursor:
            async with _synchronized(self.connection):
                await cursor.execute(_for_psycopg(sql, cursor), parameters)
            return _as_tuples(await cursor.fetchall()) if cursor.description else []


def _tuple_row(cursor: object) -> type[tuple[Any, ...]]:
    """A psycopg row factory, which overrides that of the connection."""
    return tuple


def _synchronized(connection: Any) -> Any:
    """Return a block after which the results have arrived. In pipeline mode, a nested pipeline has that effect."""
    return connection.pipeline() if connection.pgconn.pipeline_status else nullcontext()


def _for_psycopg(sql: str, cursor: object) -> str:
    names = class_names(cursor)
    is_raw = "psycopg.RawCursor" in names or "psycopg.AsyncRawCursor" in names
    return with_placeholders(sql, "numeric_dollar" if is_raw else "format")
