"""Pools: `Client.lock` with `one_of`."""

import asyncio
import os
import random
from collections.abc import AsyncGenerator, Awaitable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest
from nodes import Nodes
from support import Network, cut, held_elsewhere, no_fault, output_of, wait_until
from virtual import FakeNode, connected, in_virtual_time, now, success

import semanode
from semanode import Client
from semanode._backend import CALL_TIME, Attempt, Outcome, Request
from semanode._leases import _lease, _pool, _pool_hints
from semanode.testing import FakeCluster


class Rigs(Network):
    """A pool for tests in virtual time. Requests take `delay` in each direction, and acquires keep their time limit."""

    def __init__(self, size: int, delay: float = 0.001) -> None:
        super().__init__()
        self.names, self.client = [f"rig/{i}" for i in range(size)], Client(backend=self)
        self.before = self.after = lambda _: asyncio.sleep(delay)

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        with suppress(TimeoutError):
            async with asyncio.timeout(wait + within):
                return await super().acquire(request, attempt, wait)
        raise semanode.OutcomeUnknown("no response in time")

    async def release(self, name: str, *args: Any) -> bool:
        await self.before(f"release {name}")
        return await super().release(name, *args)

    def lock(self, **options: Any) -> semanode.Lock:
        return self.client.lock("rigs", one_of=self.names, **options)

    async def occupy(self, names: list[str]) -> None:
        """Hold names for another process, until `lose` frees them."""
        for name in names:
            await self.acquire(Request(name, "operator", timedelta(days=1)), Attempt(name, 1, 1))

    async def use(self, **options: Any) -> int:
        async with self.lock(**options) as lock:
            return lock.token

    async def in_use(self) -> set[str]:
        return {semaphore.name for semaphore in (await self.list("", "", 0))[0]}


async def start(work: Awaitable[Any], then: float = 0.1) -> asyncio.Future[Any]:
    task = asyncio.ensure_future(work)
    await asyncio.sleep(then)
    return task


@pytest.mark.parametrize("seed", range(4))
@in_virtual_time
async def test_jobs_get_free_members_in_arrival_order(seed: int) -> None:
    draw = random.Random(seed)
    rigs, running = Rigs(draw.randint(2, 6)), {"rig/0"}
    await rigs.occupy(["rig/0"])
    lock = rigs.lock(ttl=3)

    async def job() -> int:
        async with lock:
            assert lock.name == lock.hold.name and lock.name not in running
            running.add(lock.name)
            await asyncio.sleep(draw.uniform(0, 15))
            running.remove(lock.name)
            return lock.token

    tokens = await asyncio.gather(*(job() for _ in range(10)))
    assert tokens == sorted(tokens) and await rigs.in_use() == {"rig/0"} and lock.name == "rigs"


@pytest.mark.parametrize("wait", [0.3, 1, 4])
@pytest.mark.parametrize("gap", [0, 0.01, 0.07])
@in_virtual_time
async def test_waits_that_end_together_report_a_busy_pool_in_time(wait: float, gap: float) -> None:
    rigs = Rigs(32, delay=0.02)
    await rigs.occupy(rigs.names)

    async def give_up() -> None:
        began = now()
        with pytest.raises(semanode.LockHeld):
            await rigs.use(wait=wait)
        assert wait - 0.001 <= now() - began <= max(wait + 0.5, 1)

    await asyncio.gather(*[await start(give_up(), gap) for _ in range(20)])
    assert await rigs.in_use() == set(rigs.names)


@in_virtual_time
async def test_cancellation_at_any_time_leaves_nothing_behind() -> None:
    granted = []
    for step in range(40):
        rigs = Rigs(2, delay=0.01)
        await rigs.occupy(["rig/0"])
        lock = rigs.lock(at_least=3600)
        task = await start(lock.acquire_async(), step * 0.0023)
        granted.append(not task.cancel())
        await asyncio.wait([task])
        assert await rigs.in_use() == ({"rig/0", "rig/1"} if granted[-1] else {"rig/0"}), step
        if granted[-1]:
            await lock.release_async()
        assert not any(lease.session.backend is rigs for lease in list(_lease.renewing))
    await asyncio.sleep(0.1)
    assert any(granted) and not all(granted) and not _pool.heads and len(asyncio.all_tasks()) == 1


@pytest.mark.parametrize("wait", [0, 0.001])
@in_virtual_time
async def test_shortest_waits_find_the_only_free_member(wait: float) -> None:
    rigs = Rigs(32)
    await rigs.occupy(rigs.names[1:])
    await rigs.use(wait=wait)


@pytest.mark.parametrize("permits", [1, 2])
@in_virtual_time
async def test_head_takes_a_released_member_before_its_next_poll(permits: int) -> None:
    rigs = Rigs(16, delay=0.005)
    await rigs.occupy(rigs.names[1:])
    holders = [rigs.client.lock("rig/0", permits=permits) for _ in range(permits)]
    for lock in holders:
        await lock.acquire_async()
    for step in range(1, 20):  # the release falls at each point of the rounds and pauses
        head = await start(rigs.use(permits=permits), step * 0.031)
        await holders[0].release_async()
        await asyncio.wait_for(head, 0.06)
        await holders[0].acquire_async()
    for lock in holders:
        await lock.release_async()
    assert rigs.limits.waits == 0


@pytest.mark.parametrize("fault", ["denied", "silent", "wrong", "crowded"])
@in_virtual_time
async def test_head_polls_if_its_watch_is_useless(fault: str) -> None:
    rigs, prefixes = Rigs(4), []

    async def watch(prefix: str, hint: bool) -> AsyncGenerator[semanode.Change]:
        prefixes.append(prefix)
        if fault == "denied":
            raise semanode.Denied("no read permission")
        yield semanode.Change(synced=True)
        names = ["rig/1"] if fault == "wrong" else ["rig/other"] * _pool_hints.MAX_UNRELATED
        while True:
            await asyncio.sleep(60 if fault == "silent" else 0.001)
            yield semanode.Change(semaphores=tuple(map(semanode.Semaphore, names)))

    rigs.watch = watch
    await rigs.occupy(rigs.names)
    head = await start(rigs.use(), 0.3)
    assert rigs.limits.waits == (fault in ("silent", "wrong"))
    assert fault == "wrong" or len(rigs.attempts) < 20
    rigs.lose("rig/0")
    await asyncio.wait_for(head, 0.3)
    assert prefixes == ["rig/"] and rigs.limits.waits == 0


@in_virtual_time
async def test_failed_watch_does_not_change_the_preferred_node() -> None:
    first = FakeNode(lambda operation, _: (0, 403, b"<html>") if operation == "watch" else success(0))
    second = FakeNode(lambda *_: success(1.5))
    async with connected(first, second) as backend:
        hints = _pool_hints.Hints(backend, ["rig/0", "rig/1"])
        hints.start()
        await asyncio.sleep(1)
        hints.close()
        await backend.release("a", 1)
    assert second.times("watch") and first.times("release") == [1]


@in_virtual_time
async def test_concurrent_tries_fill_the_pool() -> None:
    rigs = Rigs(8)
    locks = [rigs.lock() for _ in range(9)]
    assert await asyncio.gather(*(lock.acquire_async(blocking=False) for lock in locks)) == [True] * 8 + [False]
    await asyncio.gather(*(lock.release_async() for lock in locks[:8]))


@in_virtual_time
async def test_try_does_not_overtake_a_waiter() -> None:
    rigs = Rigs(1)
    await rigs.occupy(rigs.names)
    waiter = await start(rigs.use())
    for limit in 2.1, 0.1:  # the second try sees that the head has renewed the queue lock
        began = now()
        assert not await rigs.client.lock("rigs", one_of=["free"]).acquire_async(blocking=False)
        assert now() - began < limit
    rigs.lose("rig/0")
    await waiter


@pytest.mark.parametrize("fault", ["outage", "expiry", "revocation"])
@in_virtual_time
async def test_head_queues_again_only_after_losing_the_queue_lock(fault: str) -> None:
    rigs = Rigs(1)
    await rigs.occupy(rigs.names)
    first, second = await start(rigs.use()), await start(rigs.use())
    if fault == "outage":
        rigs.before = cut("acquire", "renew")
    elif fault == "expiry":
        rigs.lose("rigs")
    else:
        await rigs.revoke("rigs", (await rigs.get("rigs", 0)).holders[0].token, timedelta())
    await asyncio.sleep(3)
    rigs.before = no_fault
    await asyncio.sleep(12)
    assert (await rigs.get("rigs", 0)).waiting == 1
    rigs.lose("rig/0")
    assert (await first < await second) == (fault == "outage")


@in_virtual_time
async def test_outage_is_not_reported_as_a_busy_pool() -> None:
    rigs = Rigs(2)
    await rigs.occupy(rigs.names)
    head = await start(rigs.use(wait=2))
    rigs.before = cut("acquire", "renew")
    with pytest.raises(semanode.Unavailable):
        await head


@in_virtual_time
async def test_slow_release_of_the_queue_does_not_delay_renewal() -> None:
    rigs = Rigs(1)
    rigs.before = lambda call: asyncio.sleep(5 if call == "release rigs" else 0)
    async with rigs.lock(ttl=1):
        await asyncio.sleep(6)


@in_virtual_time
async def test_lease_starts_before_the_request_for_the_member() -> None:
    rigs = Rigs(1)
    rigs.before, rigs.after = cut("renew"), lambda _: asyncio.sleep(0.5)
    with pytest.raises(semanode.LockLost, match="rig/0"):
        async with rigs.lock(ttl=10, wind_down=2):
            await asyncio.sleep(20)
    assert now() == pytest.approx(0.5 + 10 - 2 - 0.11, abs=0.01)
    await asyncio.sleep(1)


def test_options_apply_only_to_the_member(client: Client, network: Network) -> None:
    lock = client.lock("rigs", one_of=["a"], permits=2, at_least=3600)
    with lock, lock:
        assert lock.slots == (1,) and lock.locked()
    wait_until(lambda: network.free("rigs"), "the queue is free")
    assert network.state("a").holding == 2


def test_wait_for_own_locks_raises_self_deadlock(client: Client) -> None:
    lock = client.lock("rigs", one_of=["a", "b"], wait=20)
    with client.lock("rigs"), pytest.raises(semanode.SelfDeadlock):
        lock.acquire()
    with lock:
        assert not lock.locked()
        with pytest.raises(semanode.SelfDeadlock):
            client.lock(lock.name, wait=20).acquire()
        with lock, pytest.raises(semanode.SelfDeadlock):
            lock.acquire()


async def test_blocking_wait_behind_a_task_of_the_same_loop_raises_self_deadlock(client: Client) -> None:
    holder, lock = held_elsewhere(client, "a"), client.lock("rigs", one_of=["a"])
    task = await start(lock.acquire_async(), 0)
    holder.release()
    with pytest.raises(semanode.SelfDeadlock):
        client.lock("rigs", one_of=["a"], wait=20).acquire()
    await task
    await lock.release_async()


def test_reentry_needs_the_same_members(client: Client) -> None:
    @client.synchronized("rigs", one_of=iter("ba"), reentrant=True)
    def token() -> int:
        return semanode.current_lock().token

    with client.lock("rigs", one_of=["a", "b"], reentrant=True) as outer:
        assert token() == token() == outer.token
        for members in ["c"], None:
            with client.lock("rigs", one_of=members, reentrant=True) as inner:
                assert inner.token != outer.token


@pytest.mark.parametrize("members", [[], "ab", 1, [1], ["a", "a"], ["rigs"], ["a", ""], list(map(str, range(33)))])
def test_invalid_members_are_rejected(client: Client, members: Any) -> None:
    with pytest.raises(semanode.InvalidRequest):
        client.lock("rigs", one_of=members)


@pytest.mark.parametrize("owner", ["x" * 257, "\ud800"], ids=["too long", "surrogate"])
def test_invalid_owner_is_rejected_before_the_wait(client: Client, owner: str) -> None:
    with pytest.raises(semanode.InvalidRequest, match="owner"):
        token_of(client.lock("rigs", one_of=["a"], owner=owner))
    assert not client.history().result().records


@pytest.mark.parametrize(("owner", "kept"), [("alice", "alice"), ("é" * 128, "é" * 121)], ids=["short", "longest"])
def test_owner_of_the_queue_lock_marks_the_pool(client: Client, owner: str, kept: str) -> None:
    with client.lock("rigs", one_of=["a"], owner=owner):
        assert {record.owner for record in client.history().result().records} == {owner, f"{kept} (pool queue)"}


def test_also_and_once_are_rejected(client: Client) -> None:
    with pytest.raises(semanode.InvalidRequest, match="also"):
        client.synchronized("rigs", one_of=["a"], also=["b"])(lambda: None)()
    with pytest.raises(semanode.InvalidRequest, match="one_of"):
        client.once("rigs", at_least=1, one_of=["a", "b"])


def token_of(lock: semanode.Lock) -> int:
    with lock:
        return lock.token


def test_fake_keeps_the_order_when_time_advances_and_can_lose_a_member() -> None:
    client = (fake := FakeCluster()).client()
    lock = client.lock("rigs", one_of=["a"], wait=60)
    with ThreadPoolExecutor() as threads, pytest.raises(semanode.LockLost), lock:
        first = threads.submit(token_of, lock)
        wait_until(lambda: _pool.heads, "the first caller polls")
        second = threads.submit(token_of, lock)
        wait_until(lambda: client.get("rigs").result().waiting, "the second caller is queued")
        fake.advance(3600)
        assert client.get("rigs").result().waiting == 1
        fake.lose(lock.name)
    assert first.result() < second.result()


def test_queue_is_shared_with_the_cli(cluster: Nodes, name: str) -> None:
    client, member = Client(cluster.endpoints), f"{name}/a"
    lock = client.lock(name, one_of=[member], wait=120)
    flags = "-q", "--one-of", member, "--wait", "2m", "--endpoints", ",".join(cluster.addresses.values())

    def cli() -> int:
        done = cluster.run("lock", name, *flags, "--", "printenv", "SEMA_TOKEN", environment={"PATH": os.defpath})
        return int(done.stdout)

    def queued() -> int:
        queue = client.get(name).result()
        return queue.holding + queue.waiting

    jobs = []
    with ThreadPoolExecutor(3) as threads, client.lock(member):
        for job in (token_of, lock), (cli,), (token_of, lock):
            jobs.append(threads.submit(*job))
            wait_until(lambda: queued() == len(jobs), "the job is queued")
    assert jobs[0].result() < jobs[1].result() < jobs[2].result()


def test_signal_ends_the_wait_of_the_head(cluster: Nodes, name: str) -> None:
    script = """
        def stop(*_):
            if semanode._leases._pool.heads:
                signal.setitimer(signal.ITIMER_REAL, 0)
                sys.exit("stopped")
        signal.signal(signal.SIGALRM, stop)
        signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)
        with client.lock(name, one_of=[name + "/a"]): pass
        """
    with (client := Client(cluster.endpoints)).lock(f"{name}/a"):
        assert output_of(script, cluster.endpoints, name) == "stopped"
        wait_until(lambda: not client.get(name).result().holding, "the queue lock is released")
