"""Multi-locks in the client. test_contract.py has the rules of the cluster."""

import asyncio
import random
from datetime import timedelta

import pytest
from support import PATIENCE, Network, eventually, held_elsewhere, on_io_thread

import semanode
from semanode import Part
from semanode.testing import FakeCluster

HOUR = timedelta(hours=1)


async def enter(lock: semanode.Lock) -> int:
    async with lock:
        return lock.token


def test_each_name_has_its_own_slots_and_fence(network: Network, client: semanode.Client) -> None:
    other = held_elsewhere(client, "pool", permits=4)
    with client.lock("a", also=[Part("pool", permits=4, weight=2), "b"]) as lock:
        assert [part.name for part in lock.parts] == ["a", "pool", "b"]
        assert (lock.slots, lock.fence) == ((0,), str(lock.token))
        assert (lock.part("pool").slots, lock.part("pool").fence) == ((1, 2), f"{lock.token},{other.token}")
        assert client.lock("c", also=["b"]).locked()
        with pytest.raises(KeyError):
            lock.part("c")
    assert network.free("a") and network.free("b")
    other.release()


def test_refusal_names_the_blocking_lock(network: Network, client: semanode.Client) -> None:
    blocker = held_elsewhere(client, "b", owner="ben")
    for wait in 0, 0.05:
        with pytest.raises(semanode.LockHeld, match="'b' is held by 'ben'"), client.lock("a", also=["b"], wait=wait):
            pass
        assert not client.lock("a").locked()
    blocker.release()


async def test_reserved_name_is_not_free(network: Network, client: semanode.Client) -> None:
    blocker = held_elsewhere(client, "b")
    waiter = asyncio.create_task(enter(client.lock("a", also=["b"], owner="anna")))
    await eventually(lambda: network.state("a").reserved, "the reservation")
    with pytest.raises(semanode.LockHeld, match="reserved for 'anna', which is waiting for 'b'"):
        await client.wait_until_free("a", wait=0)
    assert (await semanode.SemaphoreService(backend=network).get_semaphore_async("a")).owner == "anna"
    await blocker.release_async()
    await waiter


@pytest.mark.parametrize("connections", [2, 192])
async def test_random_orders_all_finish(network: Network, client: semanode.Client, connections: int) -> None:
    on_io_thread(lambda: setattr(network.limits, "max_waits", connections))
    inside: set[str] = set()

    async def work(rng: random.Random) -> None:
        for _ in range(10 if connections > 2 else 1):
            first, *others = names = rng.sample("abcde", rng.randint(1, 3))
            async with client.lock(first, also=others):
                assert inside.isdisjoint(names)
                inside.update(names)
                await asyncio.sleep(0.001)
                inside.difference_update(names)

    async with asyncio.timeout(2 * PATIENCE):
        await asyncio.gather(*(work(random.Random(seed)) for seed in range(16 if connections > 2 else 6)))


async def test_waiting_multi_lock_does_not_hold_up_the_local_queue(network: Network, client: semanode.Client) -> None:
    on_io_thread(lambda: setattr(network.limits, "max_waits", 2))  # one waiter for each local queue
    async with client.lock("b"):
        waiter = asyncio.create_task(enter(client.lock("a", shared=True, also=["b"])))
        await eventually(lambda: network.state("a").reserved, "the reservation")
        async with asyncio.timeout(PATIENCE):
            await enter(client.lock("a", shared=True))
    await waiter


@pytest.mark.parametrize("wait", [None, 0])
@pytest.mark.parametrize(("outer", "inner"), [("ab", "b"), ("b", "ab"), ("ab", "cb")])
def test_self_deadlock_is_found_on_any_name(client: semanode.Client, outer: str, inner: str, wait) -> None:
    with client.lock(outer[0], also=list(outer[1:])):
        with pytest.raises(semanode.SelfDeadlock) as error, client.lock(inner[0], also=list(inner[1:]), wait=wait):
            pass
        assert error.value.name == "b"
    assert not client.lock("a", also=["b", "c"]).locked()


def test_nested_multi_locks_may_share_a_name(client: semanode.Client) -> None:
    shared = [Part("config", shared=True)]
    with client.lock("a", also=shared), client.lock("b", also=shared):
        pass


async def test_multi_lock_behind_a_waiter_for_its_caller_raises(network: Network, client: semanode.Client) -> None:
    async with client.lock("b", shared=True):
        writer = asyncio.create_task(enter(client.lock("b")))
        await eventually(lambda: network.state("b").waiting, "the writer waits")
        with pytest.raises(semanode.SelfDeadlock, match="queue behind"):
            await enter(client.lock("a", also=[Part("b", shared=True)], wait=PATIENCE))
    await writer


def test_losing_any_name_loses_the_lock() -> None:
    fake = FakeCluster()
    with pytest.raises(semanode.LockLost), fake.client().lock("a", also=["b"]) as lock:
        fake.lose("b")
        assert lock.lost and not lock.locked()


def test_decorator_computes_all_names(client: semanode.Client) -> None:
    def names(source: int, target: int = 9) -> list[str]:
        return [part.name for part in semanode.current_lock().parts]

    assert client.synchronized("n/{source}", also=["n/{target}"])(names)(1) == ["n/1", "n/9"]
    assert client.synchronized("n/{source}", also=lambda *args: map(str, args))(names)(1, 2) == ["n/1", "1", "2"]
    with pytest.raises(semanode.InvalidRequest, match="does not take"):
        client.synchronized("a", also=["{other}"])(names)


async def test_service_renews_and_releases_by_any_name(network: Network) -> None:
    service = semanode.SemaphoreService(backend=network)
    info = await service.acquire_semaphore_async("a", "anna", HOUR, also=["b"])
    assert [part.fence for part in info.parts] == [str(info.token)] * 2
    await service.touch_semaphore_async("b")
    await service.release_semaphore_async("b")
    assert network.free("a") and not service._own


async def test_isolate_reports_the_blocking_name(network: Network, client: semanode.Client) -> None:
    blocker, reports = held_elsewhere(client, "b", owner="ben"), []
    service = semanode.SemaphoreService(backend=network)
    work = asyncio.create_task(
        service.isolate_work_async("a", "anna", HOUR, lambda: 7, reports.append, timedelta(), also=["b"])
    )
    await eventually(lambda: len(reports) >= 3, "three reports")
    await blocker.release_async()
    assert await work == 7 and all(report.startswith("'b' is held by 'ben'") for report in reports[:3])


@pytest.mark.parametrize("also", ["ab", Part("b"), [1], None])
def test_also_must_be_a_list_of_names(client: semanode.Client, also) -> None:
    with pytest.raises(semanode.InvalidRequest, match="also"):
        client.lock("a", also=also)
