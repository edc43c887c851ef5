"""Fixtures for the tests with real database servers. The drivers are imported only if those servers are configured."""

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from typing import Any

import pytest
from databases.harness import SQLITE, Database, SqliteDatabase
from support import held_elsewhere

from semanode import Lock, LockLost, NotHeld
from semanode.testing import FakeCluster


@pytest.fixture(scope="session")
def _database_on() -> Iterator[Callable[[str], Database]]:
    created: list[Database] = []

    @cache
    def database_on(server: str) -> Database:
        created.append(SqliteDatabase() if server == SQLITE else Database(server))
        return created[-1]

    yield database_on
    for database in created:
        database.close()


@pytest.fixture
def database(_database_on: Callable[[str], Database], server: str) -> Database:
    """An empty database on the server that the test's parameter `server` names."""
    if server == SQLITE and not os.environ.get("SEMA_TEST_POSTGRES"):
        pytest.skip("the drivers are installed with the servers: run .ci/run fencing")
    database = _database_on(server)
    database.reset()
    return database


@pytest.fixture
def fake() -> FakeCluster:
    return FakeCluster()


@pytest.fixture
def acquire(fake: FakeCluster) -> Iterator[Callable[..., Lock]]:
    """Acquires a lock until the end of the test. A holder of the same name loses it."""
    locks: list[Lock] = []

    def acquire(name: str, **options: Any) -> Lock:
        with suppress(NotHeld):
            fake.lose(name)
        locks.append(held_elsewhere(fake.client(), name, **options))
        return locks[-1]

    yield acquire
    for lock in locks:
        with suppress(LockLost, NotHeld):
            lock.release()
