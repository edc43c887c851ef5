"""The token check with the transactions and object caches of Django and SQLAlchemy."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import pytest
from databases.drivers import django_database, engine_options
from databases.harness import SERVERS, Database, overlap
from databases.models import django_model, sqlalchemy_model

from semanode import InvalidRequest, Lock, StaleToken, fence
from semanode.testing import FakeCluster

Acquire = Callable[..., Lock]

pytestmark = pytest.mark.parametrize("server", SERVERS)


@pytest.mark.parametrize(("fenced", "balance"), [(True, 11), (False, 10)])
def test_only_token_check_protects_request_that_ignores_its_transaction(
    database: Database, fake: FakeCluster, monkeypatch: pytest.MonkeyPatch, fenced: bool, balance: int
) -> None:
    accounts = django_model().objects
    from django.core.handlers.base import BaseHandler
    from django.db import connection, connections

    def view(amount: int, after_read: Callable[[], None], after_release: Callable[[], None]) -> None:
        with fake.client().lock("accounts/1", ignore_transaction=True) as lock:
            if fenced:
                fence.advance(connection, lock)
            account = accounts.get(id=1)
            after_read()
            account.balance += amount
            account.save()
        after_release()

    def request(*arguments: object) -> None:
        with django_database(database):
            BaseHandler().make_view_atomic(view)(*arguments)

    def first(pause: Callable[[], None]) -> None:
        request(1, lambda: None, pause)

    def second(pause: Callable[[], None]) -> None:
        request(10, pause, lambda: None)

    monkeypatch.setitem(connections.settings["default"], "ATOMIC_REQUESTS", True)
    assert overlap(database, "accounts/1", lambda: None, first, second) == [None, None]
    assert database.balances() == [balance, 0]


def test_stale_token_rolls_back_only_nested_atomic(database: Database, acquire: Acquire) -> None:
    accounts = django_model().objects
    from django.db import connections, transaction

    old, new, other = acquire("a"), acquire("a"), acquire("b")
    with django_database(database), transaction.atomic():
        with transaction.atomic():
            fence.advance(connections["default"], new)
        accounts.filter(id=1).update(balance=1)
        with pytest.raises(StaleToken), transaction.atomic(), connections["default"].cursor() as cursor:
            fence.advance(cursor, other)
            accounts.filter(id=2).update(balance=2)
            fence.advance(cursor, old)
    assert database.balances() == [1, 0]
    assert database.tokens() == {"a": new.token}


@pytest.fixture
def session(database: Database) -> Iterator[Any]:
    from sqlalchemy import create_engine, orm

    engine = create_engine(**engine_options(database, "psycopg" if database.is_postgres else "pymysql"))
    with orm.Session(engine, expire_on_commit=False) as session:
        yield session
    engine.dispose()


def test_session_reloads_objects_after_each_transactions_check(
    database: Database, session: Any, acquire: Acquire
) -> None:
    lock = acquire("a")
    with session.begin():
        account = session.get(sqlalchemy_model(), 1)
    for _ in range(2):
        database.execute("UPDATE account SET balance = balance + 1 WHERE id = 1")
        with session.begin():
            fence.advance(session, lock)
            account.balance += 10
    assert database.balances() == [22, 0]


async def test_async_session_does_not_return_cached_object(database: Database, acquire: Acquire) -> None:
    from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

    engine = create_async_engine(**engine_options(database, "asyncpg" if database.is_postgres else "aiomysql"))
    async with AsyncSession(engine, expire_on_commit=False) as session:
        load = partial(session.get, sqlalchemy_model(), 1)
        async with session.begin():
            account = await load()
        database.execute("UPDATE account SET balance = 1 WHERE id = 1")
        async with session.begin():
            await fence.advance_async(session, acquire("a"))
            assert await load() is account
            account.balance += 10
    await engine.dispose()
    assert database.balances() == [11, 0]


@pytest.mark.parametrize("change", ["update", "delete"])
def test_pending_change_of_loaded_object_is_rejected(
    database: Database, session: Any, acquire: Acquire, change: str
) -> None:
    account = session.get(sqlalchemy_model(), 1)
    if change == "update":
        account.balance += 10
    else:
        session.delete(account)
    with pytest.raises(InvalidRequest, match="pending change to an object of class Account"):
        fence.advance(session, acquire("a"))
    assert account in session.dirty | session.deleted


def test_new_object_is_inserted_after_check(database: Database, session: Any, acquire: Acquire) -> None:
    with session.begin():
        session.add(sqlalchemy_model()(id=3, balance=30))
        fence.advance(session, acquire("a"))
        assert session.new
    assert database.balances() == [0, 0, 30]


def test_only_same_lock_may_be_checked_again_with_pending_changes(
    database: Database, session: Any, acquire: Acquire
) -> None:
    lock = acquire("a")
    with session.begin():
        fence.advance(session, lock)
        session.get(sqlalchemy_model(), 1).balance += 10
        fence.advance(session, lock)
        with pytest.raises(InvalidRequest, match="pending change"):
            fence.advance(session, acquire("b"))
    assert database.balances() == [10, 0]


def test_check_in_rolled_back_savepoint_does_not_vouch_for_objects(session: Any, acquire: Acquire) -> None:
    lock = acquire("a")
    with session.begin_nested() as savepoint:
        fence.advance(session, lock)
        savepoint.rollback()
    session.get(sqlalchemy_model(), 1).balance += 10
    with pytest.raises(InvalidRequest, match="pending change"):
        fence.advance(session, lock)


def test_session_with_engine_per_model_needs_connection(database: Database, session: Any, acquire: Acquire) -> None:
    from sqlalchemy import orm

    lock = acquire("a")
    with orm.Session(binds={sqlalchemy_model(): session.bind}) as routed, routed.begin():
        with pytest.raises(InvalidRequest, match="not bound to one engine.*bind_arguments"):
            fence.advance(routed, lock)
        fence.advance(routed.connection(bind_arguments={"mapper": sqlalchemy_model()}), lock)
    assert database.tokens() == {"a": lock.token}
