"""Nested acquires of one lock raise SelfDeadlock by default, and are counted with reentrant=True."""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from nodes import Nodes
from support import PATIENCE, Network, eventually, held_elsewhere, wait_until

import semanode
from semanode.testing import FakeCluster


@pytest.mark.parametrize("wait", [None, 0, 3600])
def test_same_thread_raises(network: Network, client: semanode.Client, wait) -> None:
    with client.lock("a", wait=wait) as outer:
        for inner in outer, semanode.Client(backend=network).lock("a", wait=wait):
            with pytest.raises(semanode.SelfDeadlock) as error, inner:
                pytest.fail("entered twice")
            assert isinstance(error.value, semanode.LockHeld) and error.value.holder.token == outer.token
        assert not outer.acquire(blocking=False)
    assert network.free("a")


async def test_same_task_raises_and_another_task_waits(client: semanode.Client) -> None:
    async def enter():
        async with client.lock("a") as lock:
            return lock.token

    async with client.lock("a"):
        with pytest.raises(semanode.SelfDeadlock):
            await enter()
        child = asyncio.create_task(enter())
        while not (await client.get("a")).waiting:
            pass
    assert await child == 2


async def test_blocking_the_loop_of_the_holder_raises(network: Network, client: semanode.Client) -> None:
    async def hold():
        async with client.lock("a"):
            await asyncio.Event().wait()

    holder = asyncio.create_task(hold())
    await eventually(lambda: not network.free("a"), "the task holds the lock")
    with pytest.raises(semanode.SelfDeadlock), client.lock("a"):
        pass
    holder.cancel()
    await asyncio.wait({holder})


def test_event_loop_inside_a_block_raises(client: semanode.Client) -> None:
    def outer():
        with client.lock("a"):
            asyncio.run(client.lock("a").acquire_async())

    with ThreadPoolExecutor(1) as thread, pytest.raises(semanode.SelfDeadlock):
        thread.submit(outer).result()


def test_only_a_request_that_cannot_fit_raises(client: semanode.Client) -> None:
    with client.lock("a", permits=2), client.lock("a", permits=2):
        with pytest.raises(semanode.SelfDeadlock), client.lock("a", permits=2):
            pass
    with client.lock("b", shared=True), client.lock("b", shared=True):
        with pytest.raises(semanode.SelfDeadlock), client.lock("b"):
            pass


@pytest.mark.parametrize("also", [False, True])
async def test_dispatcher_waits_for_permits_that_workers_release(network: Network, client, also: bool) -> None:
    """The last acquire blocks the event loop, so a thread has to release the permit for it."""

    def permit() -> semanode.Lock:
        if also:
            return client.lock("config", shared=True, also=[semanode.Part("pool", permits=2)])
        return client.lock("pool", permits=2)

    def release_for_waiter(held: semanode.Lock) -> None:
        wait_until(lambda: network.state("pool").waiting, "the dispatcher waits")
        held.release()

    first, second, third, fourth = (permit() for _ in range(4))
    assert first.acquire() and await second.acquire_async()
    assert not permit().acquire(timeout=0.05) and not await permit().acquire_async(timeout=0.05)
    with ThreadPoolExecutor(1) as worker:
        releases = [worker.submit(release_for_waiter, first)]
        assert await third.acquire_async()
        releases.append(worker.submit(release_for_waiter, second))
        assert fourth.acquire()
    assert [release.result() for release in releases] == [None, None]
    third.release()
    fourth.release()
    assert network.free("pool")


@pytest.mark.parametrize("held", [{}, {"shared": True}, {"also": [semanode.Part("pool", permits=2)]}])
def test_other_locks_from_acquire_raise(client: semanode.Client, held) -> None:
    lock = client.lock("a", **held)
    assert lock.acquire()
    with pytest.raises(semanode.SelfDeadlock):
        client.lock("a").acquire(timeout=PATIENCE)
    lock.release()


def test_acquire_raises_if_blocks_have_all_permits(client: semanode.Client) -> None:
    with client.lock("a", permits=2, weight=2), pytest.raises(semanode.SelfDeadlock):
        client.lock("a", permits=2).acquire(timeout=PATIENCE)


async def test_reader_behind_a_waiting_writer_raises(network: Network, client: semanode.Client) -> None:
    async with client.lock("a", shared=True):
        writer = asyncio.create_task(client.lock("a").acquire_async())
        await eventually(lambda: network.state("a").waiting, "the writer waits")
        with pytest.raises(semanode.SelfDeadlock, match="behind"):
            await client.lock("a", shared=True).acquire_async()
        writer.cancel()
        await asyncio.wait({writer})


def test_same_name_in_another_cluster_does_not_deadlock() -> None:
    one, other = FakeCluster().client(), FakeCluster().client()
    holder = held_elsewhere(other, "a")
    with one.lock("a"):
        assert not other.lock("a").acquire(timeout=0.2)
    holder.release()


def test_lock_held_by_an_enclosing_cli_command_raises(cluster: Nodes, name: str) -> None:
    script = f"""
import sys
sys.path.insert(0, {str(Path(__file__).parents[1])!r})
import semanode
client = semanode.Client({cluster.endpoints})
with client.lock({name + "/other"!r}):
    for name in {name!r}, {name + "/inner"!r}:
        try:
            client.lock(name).acquire(timeout={PATIENCE})
        except semanode.SelfDeadlock:
            print("deadlock")
"""
    endpoints = ("--endpoints", ",".join(cluster.addresses.values()), "--quiet", "--")
    inner = (str(cluster.binary), "lock", name + "/inner", *endpoints, sys.executable, "-c", script)
    assert cluster.run("lock", name, *endpoints, *inner).stdout.split() == ["deadlock"] * 2


def test_reentrant_is_counted_per_thread(network: Network, client: semanode.Client) -> None:
    lock = client.lock("a", reentrant=True)
    with lock, ThreadPoolExecutor(1) as other:
        with client.lock("a", reentrant=True) as inner:
            assert lock.acquire() and inner.token == lock.token == 1
            lock.release()
        assert lock.owned() and network.state("a").holding == 1
        assert not other.submit(lock.acquire, False).result()
        with pytest.raises(semanode.SelfDeadlock), client.lock("a"):
            pass
    assert network.free("a") and not lock.owned()


async def test_reentrant_is_counted_per_task(network: Network, client: semanode.Client) -> None:
    lock = client.lock("a", reentrant=True)
    async with lock, lock:
        assert not await asyncio.create_task(lock.acquire_async(blocking=False))
    assert network.free("a")


async def test_loss_ends_every_level_of_a_reentrant_lock() -> None:
    fake = FakeCluster()
    lock = fake.client().lock("a", reentrant=True)
    with pytest.raises(semanode.LockLost):
        async with lock, lock:
            fake.lose("a")
            with pytest.raises(semanode.LockLost):
                lock.acquire()
            await asyncio.sleep(PATIENCE)
    assert asyncio.current_task().cancelling() == 0
