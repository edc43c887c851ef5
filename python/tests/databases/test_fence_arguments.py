"""The locks and objects that the token check accepts, and how its errors reach the caller."""

import asyncio
import contextvars
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from databases.drivers import engine_options, set_up_django
from databases.harness import MYSQL, POSTGRES, Database
from nodes import Nodes
from support import wait_until

from semanode import Client, InvalidRequest, Lock, LockRevoked, NotHeld, Part, StaleToken, current_lock, fence
from semanode.testing import FakeCluster

Acquire = Callable[..., Lock]


@pytest.fixture
def server() -> str:
    return POSTGRES


@pytest.fixture
def conn(database: Database) -> Iterator[Any]:
    import psycopg

    with psycopg.connect(database.url, autocommit=True) as conn:
        yield conn


def commit_token(conn: Any, lock: Lock) -> int:
    with conn.transaction() as tx:
        fence.advance(tx, lock)
    return lock.token


@pytest.mark.parametrize(
    "options",
    [
        {"shared": True},
        {"permits": 2},
        {"permits": 3, "weight": 2},
        {"also": [Part("b", shared=True)]},
        {"also": [Part("b", permits=2)]},
        {"one_of": ["b", "c"], "permits": 2},
    ],
    ids=str,
)
def test_lock_with_several_holders_is_rejected(
    database: Database, conn: Any, acquire: Acquire, options: dict[str, Any]
) -> None:
    with conn.transaction(), pytest.raises(InvalidRequest, match="can have several holders"):
        fence.advance(conn, acquire("a", **options))
    assert database.tokens() == {}


def test_lock_that_takes_all_permits_is_exclusive(database: Database, conn: Any, acquire: Acquire) -> None:
    token = commit_token(conn, acquire("a", permits=3, weight=3))
    assert database.tokens() == {"a": token}


def test_pool_lock_fences_its_member(database: Database, conn: Any, acquire: Acquire) -> None:
    acquire("a")
    token = commit_token(conn, acquire("queue", one_of=["a", "b"]))
    assert database.tokens() == {"b": token}


def test_renewed_multi_lock_of_real_cluster_fences_every_name(database: Database, conn: Any, cluster: Nodes) -> None:
    with Client(cluster.endpoints).lock("renewed/a", also=["renewed/b"], ttl=9) as lock:
        granted = lock.hold
        wait_until(lambda: lock.hold is not granted, "the lock is renewed")
        token = commit_token(conn, lock)
    assert database.tokens() == {"renewed/a": token, "renewed/b": token}


def test_reentered_lock_passes_again(database: Database, conn: Any, fake: FakeCluster) -> None:
    client = fake.client()
    with client.lock("a", reentrant=True) as outer, conn.transaction():
        fence.advance(conn, outer)
        with client.lock("a", reentrant=True):
            token = commit_token(conn, current_lock())
    assert database.tokens() == {"a": token}


async def test_lock_can_be_checked_in_other_threads(database: Database, conn: Any, fake: FakeCluster) -> None:
    async with fake.client().lock("a") as lock:
        await lock.to_thread(commit_token, conn, lock)
        await asyncio.to_thread(commit_token, conn, lock)
        await asyncio.get_running_loop().run_in_executor(None, commit_token, conn, lock)  # without the context
        assert database.tokens() == {"a": lock.token}


def test_lock_that_is_not_held_is_rejected(database: Database, conn: Any, fake: FakeCluster) -> None:
    lock = fake.client().lock("a")
    with conn.transaction():
        with pytest.raises(NotHeld):
            fence.advance(conn, lock)
        with lock, pytest.raises(InvalidRequest, match="must be a held semanode.Lock, not int"):
            fence.advance(conn, lock.token)
        with pytest.raises(NotHeld):
            fence.advance(conn, lock)
    assert database.tokens() == {}


def test_thread_that_outlives_its_block_does_not_use_next_holders_token(conn: Any, fake: FakeCluster) -> None:
    shared_object = fake.client().lock("a")
    with shared_object:
        context_of_thread = contextvars.copy_context()
    with shared_object:
        with pytest.raises(NotHeld, match="released after this thread or task had started"):
            context_of_thread.run(commit_token, conn, shared_object)
        commit_token(conn, shared_object)


def test_revoked_holder_can_still_commit(database: Database, conn: Any, fake: FakeCluster) -> None:
    with pytest.raises(LockRevoked), fake.client().lock("a") as lock:
        fake.revoke("a")
        assert lock.lost
        token = commit_token(conn, lock)
    assert database.tokens() == {"a": token}


def test_stale_token_leaves_with_block(conn: Any, fake: FakeCluster, acquire: Acquire) -> None:
    with pytest.raises(StaleToken), fake.client().lock("a") as lock:
        commit_token(conn, acquire("a"))
        commit_token(conn, lock)


@pytest.mark.parametrize("in_thread", [False, True])
async def test_stale_token_leaves_async_with_block(
    database: Database, conn: Any, fake: FakeCluster, in_thread: bool
) -> None:
    import psycopg

    database.execute("INSERT INTO sema_fence VALUES ('a', 100)")
    async with await psycopg.AsyncConnection.connect(database.url) as async_conn:
        with pytest.raises(StaleToken):
            async with fake.client().lock("a") as lock:
                if in_thread:
                    await lock.to_thread(commit_token, conn, lock)
                else:
                    await fence.advance_async(async_conn, lock)
    assert not await lock.locked_async()


async def test_stale_token_outranks_cancellation_by_loss(database: Database, conn: Any, fake: FakeCluster) -> None:
    database.execute("INSERT INTO sema_fence VALUES ('a', 100)")
    with pytest.raises(StaleToken):
        async with fake.client().lock("a") as lock:
            fake.lose("a")
            commit_token(conn, lock)
    await asyncio.sleep(0)  # a cancellation that was left behind would be raised here


async def assert_both_calls_reject(tx: object, lock: Lock, reason: str) -> None:
    with pytest.raises(InvalidRequest, match=reason):
        fence.advance(tx, lock)
    with pytest.raises(InvalidRequest, match=reason):
        await fence.advance_async(tx, lock)


@pytest.mark.parametrize("server", [POSTGRES, MYSQL])
async def test_pools_and_engines_are_rejected(database: Database, acquire: Acquire) -> None:
    import aiomysql
    import asyncpg
    import psycopg2.pool
    import psycopg_pool
    from sqlalchemy import create_engine, orm
    from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

    if database.is_postgres:
        engine = create_engine(**engine_options(database, "psycopg"))
        async_engine = create_async_engine(**engine_options(database, "asyncpg"))
        pools = [
            psycopg_pool.ConnectionPool(database.url, open=False),
            psycopg_pool.AsyncConnectionPool(database.url, open=False),
            psycopg2.pool.ThreadedConnectionPool(0, 1, database.url),
            asyncpg.create_pool(database.url),
            engine,
            engine.pool,
            orm.sessionmaker(engine),
            async_engine,
            async_sessionmaker(async_engine),
        ]
    else:
        pools = [await aiomysql.create_pool(minsize=0, **database.address)]
    for pool in pools:
        await assert_both_calls_reject(pool, acquire("a"), "pool or engine.*pass the connection or session")


async def test_connection_of_other_call_is_rejected(database: Database, conn: Any, acquire: Acquire) -> None:
    import asyncpg
    import psycopg
    from sqlalchemy import orm
    from sqlalchemy.ext.asyncio import AsyncSession

    lock = acquire("a")
    for tx in (conn, conn.cursor(), orm.Session()):
        with pytest.raises(InvalidRequest, match=r"is not asynchronous: use `fence.advance\("):
            await fence.advance_async(tx, lock)
    async with (
        await psycopg.AsyncConnection.connect(database.url) as async_conn,
        asyncpg.create_pool(database.url, min_size=1, ssl=False) as pool,
        pool.acquire() as proxy,
    ):
        for tx in (async_conn, async_conn.cursor(), proxy, AsyncSession()):
            with pytest.raises(InvalidRequest, match=r"is asynchronous: use `await fence.advance_async\("):
                fence.advance(tx, lock)


@pytest.mark.usefixtures("database")
def test_other_database_is_rejected(acquire: Acquire, monkeypatch: pytest.MonkeyPatch) -> None:
    set_up_django()
    from django.db import connection

    monkeypatch.setattr(connection, "vendor", "oracle")
    with pytest.raises(InvalidRequest, match="in oracle: use PostgreSQL, MySQL, MariaDB or SQLite"):
        fence.advance(connection, acquire("a"))
