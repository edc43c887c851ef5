"""The token check with every driver on every server."""

import sqlite3
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial

import pytest
from databases.drivers import DRIVERS, Connection, error_code
from databases.harness import MARIADB, MYSQL, POSTGRES, SERVERS, SQLITE, Database, Writer, overlap
from support import PATIENCE

from semanode import InvalidRequest, Lock, LockLost, OldSnapshot, SemaError, StaleToken
from semanode.testing import FakeCluster

Acquire = Callable[..., Lock]
Connect = Callable[..., AbstractContextManager[Connection]]


def every_driver(*servers: str) -> pytest.MarkDecorator:
    cases = [(server, driver) for server in servers or SERVERS for driver in DRIVERS[server]]
    return pytest.mark.parametrize(("server", "driver"), cases)


def one_driver(*servers: str) -> pytest.MarkDecorator:
    """For behavior that depends only on the server."""
    cases = [(server, "psycopg3" if server == POSTGRES else "pymysql") for server in servers or SERVERS]
    return pytest.mark.parametrize(("server", "driver"), cases)


@pytest.fixture
def connect(database: Database, driver: str) -> Connect:
    return partial(DRIVERS[database.server][driver], database)


@pytest.fixture
def conn(connect: Connect) -> Iterator[Connection]:
    with connect() as connection:
        yield connection


@pytest.fixture
def other(database: Database) -> Iterator[Connection]:
    """The connection of another holder."""
    with DRIVERS[database.server]["psycopg3" if database.is_postgres else "pymysql"](database) as connection:
        yield connection


def deposit(conn: Connection, lock: Lock, amount: int) -> None:
    with conn.transaction():
        conn.advance(lock)
        conn.write(1, conn.read(1) + amount)


def commit_token(conn: Connection, lock: Lock) -> None:
    with conn.transaction():
        conn.advance(lock)


def set_isolation(database: Database, conn: Connection, level: str) -> None:
    scope = "SESSION CHARACTERISTICS AS" if database.is_postgres else "SESSION"
    with conn.transaction():
        conn.execute(f"SET {scope} TRANSACTION ISOLATION LEVEL {level}")


@every_driver(*SERVERS, SQLITE)
def test_higher_and_equal_tokens_pass_and_lower_one_is_stale(
    database: Database, conn: Connection, acquire: Acquire
) -> None:
    old = acquire("a")
    deposit(conn, old, 1)
    new = acquire("a")
    deposit(conn, new, 10)
    deposit(conn, new, 100)
    with pytest.raises(StaleToken) as stale, conn.transaction():
        conn.write(2, 5)
        conn.advance(old)
    assert (stale.value.name, stale.value.token, stale.value.stored_token) == ("a", old.token, new.token)
    assert database.balances() == [111, 0]
    assert database.tokens() == {"a": new.token}


@every_driver(*SERVERS, SQLITE)
def test_largest_token_is_stored(database: Database, conn: Connection, fake: FakeCluster, acquire: Acquire) -> None:
    fake._memory._state._last_token = 2**63 - 2
    commit_token(conn, acquire("a"))
    assert database.tokens() == {"a": 2**63 - 1}


@every_driver(*SERVERS, SQLITE)
def test_check_outside_transaction_is_rejected(database: Database, connect: Connect, acquire: Acquire) -> None:
    with connect(autocommit=True) as conn:
        conn.write(1, 5)
        with pytest.raises(InvalidRequest, match="no transaction is open"):
            conn.advance(acquire("a"))
        assert conn.read(1) == 5
    assert database.tokens() == {}
    assert database.balances() == [5, 0]


@every_driver(*SERVERS, SQLITE)
def test_missing_table_error_names_schema(database: Database, conn: Connection, acquire: Acquire) -> None:
    schema = {POSTGRES: "POSTGRES_SCHEMA", SQLITE: "SQLITE_SCHEMA"}.get(database.server, "MYSQL_SCHEMA")
    setting = "search_path" if database.server == POSTGRES else "database"
    database.execute("ALTER TABLE sema_fence RENAME TO hidden")
    try:
        with pytest.raises(
            InvalidRequest, match=f"sema_fence does not exist.*{setting}.*one table.*fence.{schema}"
        ) as missing:
            commit_token(conn, acquire("a"))
    finally:
        database.execute("ALTER TABLE hidden RENAME TO sema_fence")
    assert error_code(missing.value.__cause__) in ("42P01", 1146, sqlite3.SQLITE_ERROR)


@every_driver()
def test_names_are_compared_as_bytes(database: Database, conn: Connection, acquire: Acquire) -> None:
    names = ["e", "E", "é", "e\u0301", "e ", "😀", "😁", "'\\%s?$1:e", "é" * 255 + "aa", "é" * 255 + "ab"]
    locks = [acquire(name) for name in names]
    for lock in reversed(locks):  # if two names shared a row, the lower token would be stale
        commit_token(conn, lock)
    assert database.tokens() == {lock.name: lock.token for lock in locks}


def writer(connect: Connect, acquire: Acquire, changes: dict[int, int], *, check_first: bool = True) -> Writer:
    """Return a writer that adds amounts to accounts, under a lock with one name for each account."""

    def write(pause: Callable[[], None]) -> None:
        name, *others = (f"accounts/{account}" for account in changes)
        lock = acquire(name, also=others)
        with connect() as conn, conn.transaction():
            if check_first:
                conn.advance(lock)
            balances = {account: conn.read(account) for account in changes}
            pause()
            if not check_first:
                conn.advance(lock)
            for account, amount in changes.items():
                conn.write(account, balances[account] + amount)

    return write


@every_driver()
def test_paused_holder_loses_no_update(
    database: Database, connect: Connect, fake: FakeCluster, acquire: Acquire
) -> None:
    writers = [writer(connect, acquire, {1: amount}) for amount in (1, 10)]
    assert overlap(database, "accounts/1", partial(fake.lose, "accounts/1"), *writers) == [None, None]
    assert database.balances() == [11, 0]


@every_driver()
def test_check_after_read_loses_or_rejects_update(
    database: Database, driver: str, connect: Connect, fake: FakeCluster, acquire: Acquire
) -> None:
    writers = [writer(connect, acquire, {1: amount}, check_first=False) for amount in (1, 10)]
    first_error, second_error = overlap(database, "accounts/1", partial(fake.lose, "accounts/1"), *writers)
    assert first_error is None
    if database.is_postgres or driver == "django":  # their default is READ COMMITTED
        assert second_error is None
        assert database.balances() == [10, 0]
    else:
        assert isinstance(second_error, OldSnapshot)
        assert database.balances() == [1, 0]


@one_driver()
@pytest.mark.parametrize("account", [1, 2])
@pytest.mark.parametrize("paused", ["transfer", "deposit"])
def test_transfer_and_concurrent_deposit_both_count(
    database: Database, connect: Connect, fake: FakeCluster, acquire: Acquire, account: int, paused: str
) -> None:
    writers = [writer(connect, acquire, {2: -5, 1: 5}), writer(connect, acquire, {account: 100})]
    if paused == "deposit":
        writers.reverse()
    name = f"accounts/{account}"
    assert overlap(database, name, partial(fake.lose, name), *writers) == [None, None]
    assert database.balances() == ([105, -5] if account == 1 else [5, 95])


@every_driver()
def test_deposit_makes_earlier_transfer_stale(database: Database, conn: Connection, acquire: Acquire) -> None:
    transfer = acquire("a", also=["b"])
    later = acquire("b")
    commit_token(conn, later)
    with pytest.raises(StaleToken) as stale:
        commit_token(conn, transfer)
    assert stale.value.name == "b"
    assert database.tokens() == {"b": later.token}


@one_driver()
def test_names_are_checked_in_utf8_order(conn: Connection, acquire: Acquire) -> None:
    first, last = "\uff5e", "😀"  # UTF-16 has the opposite order
    old = acquire(last, also=[first])
    commit_token(conn, acquire(last, also=[first]))
    with pytest.raises(StaleToken) as stale:
        commit_token(conn, old)
    assert stale.value.name == first


@every_driver()
def test_slow_work_of_past_holder_is_rejected(
    database: Database, conn: Connection, other: Connection, acquire: Acquire
) -> None:
    def begin_work(conn: Connection) -> tuple[Lock, int]:
        lock = acquire("a")
        commit_token(conn, lock)
        with conn.transaction():
            return lock, conn.read(1)

    def finish_work(conn: Connection, lock: Lock, balance: int) -> None:
        with conn.transaction():
            conn.advance(lock)
            conn.write(1, balance)

    old, old_balance = begin_work(other)
    new, new_balance = begin_work(conn)
    with pytest.raises(StaleToken):
        finish_work(other, old, old_balance + 1)
    finish_work(conn, new, new_balance + 10)
    assert database.balances() == [10, 0]


def deposit_after_early_read(conn: Connection, lock: Lock, meanwhile: Callable[[], object]) -> None:
    with conn.transaction():
        conn.read(2)
        meanwhile()
        conn.advance(lock)
        conn.write(1, conn.read(1) + 10)


@every_driver()
def test_old_snapshot_fails_and_retry_passes(
    database: Database, conn: Connection, other: Connection, acquire: Acquire
) -> None:
    set_isolation(database, conn, "REPEATABLE READ")
    old, new = acquire("a"), acquire("a")
    with pytest.raises(Exception) as failure:
        deposit_after_early_read(conn, new, partial(deposit, other, old, 1))
    if database.is_postgres:
        assert not isinstance(failure.value, SemaError)
        assert error_code(failure.value) == "40001"
    else:
        assert isinstance(failure.value, OldSnapshot)
        assert not isinstance(failure.value, LockLost)
    deposit(conn, new, 10)
    assert database.balances() == [11, 0]


@one_driver()
@pytest.mark.parametrize("level", ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("row", ["missing", "present", "same-token"])
def test_read_before_check_fails_or_is_harmless(
    database: Database, conn: Connection, other: Connection, acquire: Acquire, level: str, row: str
) -> None:
    set_isolation(database, conn, level)
    old = acquire("a")
    new = old if row == "same-token" else acquire("a")
    if row != "missing":
        commit_token(other, old)
    levels_with_snapshot = ["REPEATABLE READ", "SERIALIZABLE"] if database.is_postgres else ["REPEATABLE READ"]
    if level in levels_with_snapshot:
        with pytest.raises(Exception, match="could not serialize|snapshot is older"):
            deposit_after_early_read(conn, new, partial(deposit, other, old, 1))
        assert database.balances() == [1, 0]
    else:
        deposit_after_early_read(conn, new, partial(deposit, other, old, 1))
        assert database.balances() == [11, 0]


@one_driver()
def test_read_before_check_passes_without_concurrent_commit(
    database: Database, conn: Connection, acquire: Acquire
) -> None:
    set_isolation(database, conn, "REPEATABLE READ")
    for _ in range(2):
        deposit_after_early_read(conn, acquire("a"), lambda: None)
    assert database.balances() == [20, 0]


@one_driver(MYSQL, MARIADB)
def test_repeated_check_does_not_hide_old_snapshot(conn: Connection, other: Connection, acquire: Acquire) -> None:
    lock = acquire("a", also=["b"])
    commit_token(other, lock)
    with conn.transaction():
        conn.read(1)
        commit_token(other, lock)
        for _ in range(2):
            with pytest.raises(OldSnapshot):
                conn.advance(lock)


@contextmanager
def rolled_back_savepoint(conn: Connection) -> Iterator[None]:
    conn.execute("SAVEPOINT step")
    yield
    conn.execute("ROLLBACK TO SAVEPOINT step")


@every_driver()
def test_rollback_to_savepoint_undoes_only_later_checks(database: Database, conn: Connection, acquire: Acquire) -> None:
    before, undone, repeated = acquire("before"), acquire("undone"), acquire("repeated")
    with conn.transaction():
        conn.advance(before)
        with rolled_back_savepoint(conn):
            conn.advance(before)
            conn.advance(undone)
            conn.advance(repeated)
        conn.advance(repeated)
    assert database.tokens() == {"before": before.token, "repeated": repeated.token}


@one_driver()
def test_row_stays_locked_after_rollback_to_later_savepoint(
    database: Database, connect: Connect, fake: FakeCluster, acquire: Acquire
) -> None:
    def first(pause: Callable[[], None]) -> None:
        with connect() as conn, conn.transaction():
            conn.advance(acquire("accounts/1"))
            balance = conn.read(1)
            with rolled_back_savepoint(conn):
                conn.write(1, 1000)
            pause()
            conn.write(1, balance + 1)

    second = writer(connect, acquire, {1: 10})
    assert overlap(database, "accounts/1", partial(fake.lose, "accounts/1"), first, second) == [None, None]
    assert database.balances() == [11, 0]


@every_driver(POSTGRES)
def test_idle_limit_applies_to_one_transaction_and_keeps_lower_setting(conn: Connection, acquire: Acquire) -> None:
    lock = acquire("a")
    read_limit = "SELECT current_setting('idle_in_transaction_session_timeout')"
    lower = ["8001ms", "9s", "9999ms"]
    for setting in [*lower, "0", "10001ms", "1min", "1h", "24d", "2147483647ms"]:
        limit = setting if setting in lower else "10s"
        with conn.transaction():
            conn.execute(f"SET idle_in_transaction_session_timeout = '{setting}'")
        with conn.transaction():
            conn.advance(lock)
            assert conn.execute(read_limit) == limit
        with conn.transaction():
            assert conn.execute(read_limit) == setting


# In pipeline mode, psycopg's last message is Flush instead of Sync, so the server does not count the pause as idle.
@pytest.mark.parametrize("driver", [driver for driver in DRIVERS[POSTGRES] if "pipeline" not in driver])
@pytest.mark.parametrize("server", [POSTGRES])
def test_idle_limit_ends_transaction_of_paused_holder(
    database: Database,
    connect: Connect,
    other: Connection,
    acquire: Acquire,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    paused = acquire("a")
    other.execute("SET lock_timeout = '30s'")
    # The drivers' errors have no common base class.
    with pytest.raises(Exception, match="(?i)connection|transaction"), connect() as conn, conn.transaction():
        conn.advance(paused)
        conn.write(2, 5)
        with monkeypatch.context() as patch, suppress(Exception):  # the short limit may end this check already
            patch.setattr("semanode.fence._protocol.IDLE_LIMIT_MS", 50)
            conn.advance(paused)
            conn.read(1)
        deposit(other, acquire("a"), 10)
        with suppress(Exception):
            conn.write(1, 1)
        conn.write(1, 1)  # a driver might have reconnected after the first error
    assert database.balances() == [10, 0]


@every_driver(SQLITE)
def test_sqlite_check_covers_all_names_and_excludes_other_writers(
    database: Database, conn: Connection, acquire: Acquire
) -> None:
    names = ["a", "A", "1", "01", "é'?%s"]
    lock = acquire(names[0], also=names[1:])
    for _ in range(2):  # the second check changes no value
        with conn.transaction():
            conn.advance(lock)
            with pytest.raises(sqlite3.OperationalError, match="locked"):
                database.execute("DELETE FROM sema_fence")
    assert database.tokens() == dict.fromkeys(names, lock.token)


@pytest.mark.parametrize(("server", "driver"), [(SQLITE, "sqlite3-cursor")])
def test_sqlite_rejects_old_snapshot(database: Database, conn: Connection, acquire: Acquire) -> None:
    with conn.transaction():
        conn.read(1)
        database.execute("UPDATE account SET balance = 1")
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            conn.advance(acquire("a"))


@one_driver()
def test_deadlock_is_error_of_driver(database: Database, connect: Connect, acquire: Acquire) -> None:
    locks = [acquire("a"), acquire("b")]
    both_have_one_row = threading.Barrier(2)

    def check_both(first: Lock, second: Lock) -> None:
        with connect() as conn, conn.transaction():
            if database.is_postgres:
                conn.execute("SET deadlock_timeout = '10ms'")
            conn.advance(first)
            both_have_one_row.wait(PATIENCE)
            conn.advance(second)

    with ThreadPoolExecutor(2) as threads:
        results = [threads.submit(check_both, *order) for order in (locks, locks[::-1])]
    [error] = [result.exception() for result in results if result.exception()]
    assert not isinstance(error, SemaError)
    assert error_code(error) in ("40P01", 1213)


def shortest_lock_wait(database: Database) -> int:
    return 1 if database.server == MYSQL else 0


@pytest.mark.parametrize(("server", "driver"), [(MYSQL, "pymysql"), *((MARIADB, name) for name in DRIVERS[MARIADB])])
def test_lock_wait_timeout_names_paused_holder(
    database: Database, conn: Connection, other: Connection, acquire: Acquire
) -> None:
    with conn.transaction():
        conn.execute(f"SET innodb_lock_wait_timeout = {shortest_lock_wait(database)}")
    with other.transaction():
        other.advance(acquire("a"))
        with pytest.raises(SemaError, match="earlier holder is paused in its transaction") as timeout:
            commit_token(conn, acquire("a"))
    assert not isinstance(timeout.value, LockLost)
    assert error_code(timeout.value.__cause__) == 1205


@one_driver()
def test_stale_token_of_new_cluster_links_to_causes(database: Database, conn: Connection, acquire: Acquire) -> None:
    acquire("a")
    commit_token(conn, acquire("a"))
    with FakeCluster().client().lock("a") as lock:
        with pytest.raises(StaleToken) as stale:
            commit_token(conn, lock)
        for text in ("'a'", "token 1 ", "token 2.", "Another client", "docs/troubleshooting.md#stale-tokens"):
            assert text in str(stale.value)
        database.execute("DELETE FROM sema_fence")
        commit_token(conn, lock)
