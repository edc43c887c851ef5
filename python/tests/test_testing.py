"""FakeCluster behaves like a real cluster toward the code under test."""

from __future__ import annotations

import asyncio
from datetime import timedelta

import pytest

import semanode
from semanode.testing import FakeCluster


@pytest.fixture
def fake() -> FakeCluster:
    return FakeCluster()


def test_clients_see_the_same_semaphores(fake: FakeCluster) -> None:
    with fake.client().lock("a", owner="other"):
        with pytest.raises(semanode.LockHeld, match="other"), fake.client().lock("a", wait=0):
            pytest.fail("two clients hold the lock")
        with FakeCluster().client().lock("a", wait=0):
            pass


def test_locks_stand_when_time_passes(fake: FakeCluster) -> None:
    with fake.client().lock("a", timeout=10) as lock:
        for _ in range(3):
            fake.advance(timedelta(hours=1))
            with pytest.raises(semanode.LockHeld), fake.client().lock("a", wait=0):
                pytest.fail("two clients hold the lock")
        lock.check()


async def test_who_waits_is_served_when_time_passes(fake: FakeCluster) -> None:
    await fake.service().acquire_semaphore_async("a", "dead", timedelta(hours=1))
    waiting = asyncio.create_task(fake.service().isolate_work_async("a", "me", timedelta(hours=1), lambda: "served"))
    async with asyncio.timeout(10):
        while not (await fake.client().get("a")).waiting:
            await asyncio.sleep(0.01)
        fake.advance(3600)
        assert await waiting == "served"


def test_a_lock_knows_at_once_that_it_is_lost(fake: FakeCluster) -> None:
    with pytest.raises(semanode.LockLost):
        with fake.client().lock("a", owner="me") as lock:
            assert fake.lose("a").owner == "me"
            with pytest.raises(semanode.LockLost):
                lock.check()
            with fake.client().lock("a", wait=0):
                pass


async def test_a_block_is_cancelled_when_its_lock_is_lost(fake: FakeCluster) -> None:
    with pytest.raises(semanode.LockLost):
        async with asyncio.timeout(10), fake.client().lock("a"):
            fake.lose("a")
            await asyncio.Event().wait()


def test_what_cannot_be(fake: FakeCluster) -> None:
    with pytest.raises(semanode.NotHeld, match="not held"):
        fake.lose("a")
    with pytest.raises(semanode.InvalidRequest, match="back"):
        fake.advance(-1)
