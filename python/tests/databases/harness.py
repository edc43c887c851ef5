"""A database of the tests' own on each server, and the scenarios that several test files run in it."""

import os
import sqlite3
import tempfile
import threading
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any
from urllib.parse import urlsplit

import pytest
from support import PATIENCE, wait_until

from semanode import fence

POSTGRES, MYSQL, MARIADB = "postgres", "mysql", "mariadb"
SERVERS = POSTGRES, MYSQL, MARIADB
SQLITE = "sqlite"


class Database:
    """A new database with the tables sema_fence and account. Its methods use a connection with autocommit."""

    def __init__(self, server: str) -> None:
        variable = f"SEMA_TEST_{server.upper()}"
        if not os.environ.get(variable):
            pytest.skip(f"{variable} is not set: run .ci/run fencing")
        address = urlsplit(os.environ[variable])
        self.server = server
        self.is_postgres = server == POSTGRES
        self.name = f"sema_{uuid.uuid4().hex}"
        self.url = address._replace(path=self.name).geturl()
        self.address = {"host": address.hostname, "port": address.port, "user": address.username}
        self.schema = fence.POSTGRES_SCHEMA if self.is_postgres else fence.MYSQL_SCHEMA
        self._initial_database = address.path.lstrip("/")
        self._administer(f"CREATE DATABASE {self.name}")
        self._connection = self._connect(self.name)
        self._create_tables()

    def _create_tables(self) -> None:
        self.execute(self.schema)
        self.execute("CREATE TABLE account (id integer PRIMARY KEY, balance integer NOT NULL)")

    def close(self) -> None:
        self._connection.close()
        self._administer(f"DROP DATABASE {self.name}")

    def reset(self) -> None:
        """Forget all tokens, and create the accounts 1 and 2 with a balance of 0."""
        self.execute("DELETE FROM sema_fence")
        self.execute("DELETE FROM account")
        self.execute("INSERT INTO account VALUES (1, 0), (2, 0)")

    def execute(self, sql: str, *parameters: object) -> list[tuple[Any, ...]]:
        with self._connection.cursor() as cursor:
            cursor.execute(sql, parameters or None)
            return list(cursor.fetchall()) if cursor.description else []

    def balances(self) -> list[int]:
        return [balance for (balance,) in self.execute("SELECT balance FROM account ORDER BY id")]

    def tokens(self) -> dict[str, int]:
        rows = self.execute("SELECT resource, token FROM sema_fence")
        return {name if isinstance(name, str) else name.decode(): token for name, token in rows}

    def has_waiting_check(self, name: str) -> bool:
        """Report whether a token check waits for the row of a name, which another transaction must have locked."""
        if self.is_postgres:
            waiting = "SELECT 1 FROM pg_stat_activity WHERE datname = %s AND wait_event_type = 'Lock'"
            return bool(self.execute(waiting, self.name))
        running = "SELECT 1 FROM information_schema.processlist WHERE db = %s AND info LIKE %s"
        return bool(self.execute(running, self.name, f"INSERT INTO sema_fence%{name.encode().hex()}%"))

    def _administer(self, sql: str) -> None:
        with closing(self._connect(self._initial_database)) as connection, connection.cursor() as cursor:
            cursor.execute(sql)

    def _connect(self, name: str) -> Any:
        if self.is_postgres:
            import psycopg

            return psycopg.connect(**self.address, dbname=name, autocommit=True)
        import pymysql

        return pymysql.connect(**self.address, database=name, autocommit=True, ssl_disabled=True)


class SqliteDatabase(Database):
    """The same tables in a temporary file."""

    def __init__(self) -> None:
        self._directory = tempfile.TemporaryDirectory()
        self.server = SQLITE
        self.is_postgres = False
        self.name = os.path.join(self._directory.name, "test.db")
        self.url = f"sqlite:///{self.name}"
        self.address = {}
        self.schema = fence.SQLITE_SCHEMA
        self._connection = sqlite3.connect(self.name, isolation_level=None, timeout=0)
        self.execute("PRAGMA journal_mode = WAL")
        self._create_tables()

    def close(self) -> None:
        self._connection.close()
        self._directory.cleanup()

    def execute(self, sql: str, *parameters: object) -> list[tuple[Any, ...]]:
        return list(self._connection.execute(sql.replace("%s", "?"), parameters))


Writer = Callable[[Callable[[], None]], object]
"""Acquires a lock, reads, calls its argument, and writes."""


def overlap(
    database: Database, name: str, end_lock: Callable[[], object], first: Writer, second: Writer
) -> list[BaseException | None]:
    """Pause one writer between its read and its write, end its lock, and start another. Return their errors.

    The first writer resumes when the second has read or waits for the row of `name`. The second writes last.
    """
    first_has_read, second_has_read, resume_first = threading.Event(), threading.Event(), threading.Event()

    def pause_first() -> None:
        first_has_read.set()
        assert resume_first.wait(PATIENCE)

    def pause_second() -> None:
        second_has_read.set()
        paused.exception(PATIENCE)

    def second_cannot_continue() -> bool:
        return second_has_read.is_set() or successor.done() or database.has_waiting_check(name)

    with ThreadPoolExecutor(2) as threads:
        try:
            paused = threads.submit(first, pause_first)
            wait_until(lambda: first_has_read.is_set() or paused.done(), "the first writer reads")
            assert first_has_read.is_set(), paused.result()
            end_lock()
            successor = threads.submit(second, pause_second)
            wait_until(second_cannot_continue, "the second writer reads or waits")
        finally:
            resume_first.set()
    return [paused.exception(), successor.exception()]
