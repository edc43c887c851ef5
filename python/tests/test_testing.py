"""FakeCluster behaves like a real cluster toward the code under test."""

import asyncio
import subprocess
import sys
import time
from datetime import timedelta
from pathlib import Path

import pytest
from nodes import Nodes

import semanode
from semanode.testing import FakeCluster, redirect


@pytest.fixture
def fake() -> FakeCluster:
    return FakeCluster()


def next_token(fake: FakeCluster) -> int:
    with fake.client().lock("a") as lock:
        return lock.token


def test_clock_tokens_rise_across_clusters_while_time_is_frozen() -> None:
    freezegun = pytest.importorskip("freezegun")
    tokens = [next_token(FakeCluster(clock_tokens=True))]
    assert tokens[0] == pytest.approx(time.time() * 1e6, rel=0.001)
    with freezegun.freeze_time("2001-01-01"):
        for _ in range(3):
            fake = FakeCluster(clock_tokens=True)
            tokens += [next_token(fake), next_token(fake)]
    assert tokens == sorted(set(tokens))
    assert next_token(FakeCluster()) == 1


def test_clients_see_the_same_semaphores(fake: FakeCluster) -> None:
    with fake.client().lock("a", owner="other"):
        with pytest.raises(semanode.LockHeld, match="other"), fake.client().lock("a", wait=0):
            pytest.fail("two clients hold the lock")
        with FakeCluster().client().lock("a", wait=0):
            pass


PATCHED_SLEEP = """
from unittest.mock import patch
from semanode import LockHeld
from semanode.testing import FakeCluster

fake = FakeCluster()
with patch("asyncio.sleep") as sleep, fake.client().lock("a", owner="rival"):
    try:
        with fake.client().lock("a", wait=1):
            print("acquired")
    except LockHeld:
        print("held")
sleep.assert_not_called()
"""


def test_wait_ends_while_asyncio_sleep_is_patched() -> None:
    # The program has its own process, because a spinning I/O thread would block all later tests.
    root = Path(semanode.__file__).parent.parent
    output = subprocess.check_output([sys.executable, "-c", PATCHED_SLEEP], cwd=root, text=True, timeout=60)
    assert output == "held\n"


def test_advance_keeps_renewed_locks(fake: FakeCluster) -> None:
    with fake.client().lock("a", timeout=10) as lock:
        for _ in range(3):
            fake.advance(timedelta(hours=1))
            with pytest.raises(semanode.LockHeld), fake.client().lock("a", wait=0):
                pytest.fail("two clients hold the lock")
        lock.check()


async def test_advance_grants_an_expired_lock_to_its_waiter(fake: FakeCluster) -> None:
    await fake.service().acquire_semaphore_async("a", "dead", timedelta(hours=1))
    waiting = asyncio.create_task(fake.service().isolate_work_async("a", "me", timedelta(hours=1), lambda: "served"))
    async with asyncio.timeout(10):
        while not (await fake.client().get("a")).waiting:
            await asyncio.sleep(0.01)
        fake.advance(3600)
        assert await waiting == "served"


def test_lose_makes_check_raise_immediately(fake: FakeCluster) -> None:
    with pytest.raises(semanode.LockLost):
        with fake.client().lock("a", owner="me") as lock:
            assert fake.lose("a").owner == "me"
            with pytest.raises(semanode.LockLost):
                lock.check()
            with fake.client().lock("a", wait=0):
                pass


async def test_lose_cancels_an_async_block(fake: FakeCluster) -> None:
    with pytest.raises(semanode.LockLost):
        async with asyncio.timeout(10), fake.client().lock("a"):
            fake.lose("a")
            await asyncio.Event().wait()


def test_lose_and_advance_reject_invalid_arguments(fake: FakeCluster) -> None:
    with pytest.raises(semanode.NotHeld, match="not held"):
        fake.lose("a")
    with pytest.raises(semanode.InvalidRequest, match="back"):
        fake.advance(-1)


async def test_redirect_applies_to_existing_locks_and_decorators(fake: FakeCluster) -> None:
    real = FakeCluster()
    client = real.client()
    lock = client.lock("a")

    def holders() -> tuple[bool, bool]:
        return real.client().lock("a").locked(), fake.client().lock("a").locked()

    async def holders_async() -> tuple[bool, bool]:
        return holders()

    plain, computed, coroutine = lock(holders), client.synchronized("a")(holders), lock(holders_async)
    with pytest.raises(KeyError), redirect(client, fake):
        assert plain() == computed() == await coroutine() == await asyncio.to_thread(plain) == (False, True)
        raise KeyError
    assert plain() == computed() == await coroutine() == (True, False)


def test_lock_stays_with_the_cluster_that_granted_it(fake: FakeCluster) -> None:
    client = FakeCluster().client()
    (lock := client.lock("a")).acquire()
    with redirect(client, fake):
        assert not lock.locked()
        lock.release()
    assert not lock.locked()


def test_redirect_to_real_nodes(fake: FakeCluster, cluster: Nodes, name: str) -> None:
    client = fake.client()
    with semanode.Client(cluster.endpoints) as real, redirect(client, real), client, client.lock(name):
        assert real.lock(name).locked() and not fake.client().lock(name).locked()
