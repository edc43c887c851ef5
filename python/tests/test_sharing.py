"""Copies of a client are separate callers, and threads or tasks may share one lock object."""

import asyncio
import contextvars
import copy
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from nodes import Nodes
from support import PATIENCE, Network, held_elsewhere, wait_until

import semanode
from semanode.testing import FakeCluster


def round_trip(value):
    return pickle.loads(pickle.dumps(value))


def through_cloudpickle(value):
    return pickle.loads(pytest.importorskip("cloudpickle").dumps(value))


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, round_trip, through_cloudpickle])
def test_every_copy_of_a_client_is_a_new_caller(cluster: Nodes, name: str, duplicate) -> None:
    name = f"{name}/{id(duplicate)}"
    with semanode.Client(cluster.endpoints) as client:
        with client.lock(name):
            pass
        with duplicate(client) as first, duplicate(client) as second, first.lock(name):
            for other in second, client:
                assert not other.lock(name).acquire(blocking=False)


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, round_trip])
def test_copy_of_a_held_lock_holds_nothing(cluster: Nodes, name: str, duplicate) -> None:
    with semanode.Client(cluster.endpoints).lock(name, reentrant=False) as lock:
        other = duplicate(lock)
        with pytest.raises(semanode.NotHeld):
            other.check()
        assert not other.acquire(blocking=False)


def test_decorated_function_survives_cloudpickle(cluster: Nodes, name: str) -> None:
    @semanode.Client(cluster.endpoints).lock(name)
    def work():
        return semanode.current_lock().token

    assert work() < through_cloudpickle(work)()


HOLD = semanode.Hold("a", "me", 7, timedelta(seconds=1), datetime.now(UTC), slots=(1,), terms=semanode.Terms(2))
ERRORS = [kind for kind in vars(semanode).values() if isinstance(kind, type) and issubclass(kind, Exception)]


@pytest.mark.parametrize("kind", ERRORS)
def test_errors_survive_pickling(kind) -> None:
    extra = {"holder": HOLD, "waiting": 3} if issubclass(kind, semanode.LockHeld) else {}
    if issubclass(kind, semanode.LockRevoked):
        extra = {"reason": semanode.CutoffReason.REVOKED}
    if issubclass(kind, semanode.StaleToken):
        extra = {"token": 3, "stored_token": 7}
    error = kind("text", name="a", nodes=["n1: refused"], **extra)
    error.add_note("note")
    for restored in round_trip(error), copy.copy(error):
        assert (type(restored), str(restored), restored.args, vars(restored)) == (
            kind,
            str(error),
            ("text",),
            vars(error),
        )


async def test_results_survive_pickling() -> None:
    fake = FakeCluster()
    client = fake.client()
    info = await fake.service().acquire_semaphore_async("a", "me", timedelta(hours=1))
    now = datetime.now(UTC)
    results = [info, HOLD, await client.get("a"), await anext(client.watch()), await client.status()]
    results += [semanode.Waiter(1, "me", now), semanode.EndedHold("a", "me", 1, True, now), semanode.Status.ACQUIRED]
    assert round_trip(results) == results
    assert await round_trip(client.get("a")) == results[2]


def test_threads_take_turns_on_one_lock_object(network: Network, client: semanode.Client) -> None:
    lock, inside, tokens = client.lock("a"), [], []

    def work(_):
        with lock:
            inside.append(lock.token)
            assert [hold.token for hold in network.state("a").holders] == inside
            tokens.append(inside.pop())

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(work, range(200)))
    assert tokens == list(range(1, 201)) and network.free("a")


def test_each_thread_sees_its_own_permit(client: semanode.Client) -> None:
    lock, together = client.lock("a", permits=4), threading.Barrier(5)

    def work(_):
        with lock:
            together.wait(PATIENCE)
            together.wait(PATIENCE)
            return lock.token

    with ThreadPoolExecutor(4) as threads:
        tokens = threads.map(work, range(4))
        together.wait(PATIENCE)
        with pytest.raises(semanode.NotHeld, match="several threads"):
            lock.check()
        together.wait(PATIENCE)
        assert sorted(tokens) == [1, 2, 3, 4]


async def test_each_task_and_its_children_see_its_own_permit(client: semanode.Client) -> None:
    lock, together = client.lock("a", permits=3), asyncio.Barrier(3)

    async def work():
        async with lock:
            await together.wait()
            token = await asyncio.to_thread(lambda: lock.token)
            assert token == lock.token
            await together.wait()
            return token

    assert sorted(await asyncio.gather(work(), work(), work())) == [1, 2, 3]


def test_previous_holder_does_not_see_the_token_of_the_next_holder(network: Network, client: semanode.Client) -> None:
    lock = client.lock("a")
    with ThreadPoolExecutor(1) as other:
        with pytest.raises(semanode.LockLost), lock:
            network.expire("a")
            assert other.submit(lock.acquire).result()
            assert (lock.token, other.submit(lambda: lock.token).result()) == (1, 2)
        assert network.state("a").holders[0].token == 2
        other.submit(lock.release).result()


def test_block_may_end_in_another_thread(network: Network, client: semanode.Client) -> None:
    """FastAPI runs the two halves of a dependency in any thread of a pool, each request in its own context."""
    lock = client.lock("a", permits=2)

    def dependency():
        with lock:
            yield lock.token

    requests = [dependency() for _ in range(3)]
    with ThreadPoolExecutor(1) as pool:
        steps = [pool.submit(contextvars.Context().run, next, request) for request in requests]
        wait_until(lambda: network.state("a").waiting, "the third request waits instead of raising SelfDeadlock")
        next(requests[0], None)
        assert [step.result() for step in steps] == [1, 2, 3]
    assert [hold.token for hold in network.state("a").holders] == [2, 3]
    for request in requests:
        request.close()
    assert network.free("a")


def test_release_by_another_thread(client: semanode.Client) -> None:
    lock = held_elsewhere(client, "a")
    assert lock.locked() and not lock.owned()
    lock.release()
    assert not lock.locked()
    with pytest.raises(semanode.NotHeld):
        lock.release()


def test_failed_acquire_cannot_release_the_holder(client: semanode.Client) -> None:
    lock = held_elsewhere(client, "a")
    assert not lock.acquire(timeout=0.01)
    with pytest.raises(semanode.NotHeld, match="another thread"):
        lock.release()
    with ThreadPoolExecutor(1) as other:
        other.submit(lock.release).result()
        with lock, pytest.raises(semanode.NotHeld, match="another thread"):
            other.submit(lock.release).result()


def test_end_of_a_released_block_does_not_release_the_next_holder(client: semanode.Client) -> None:
    lock = client.lock("a")
    with ThreadPoolExecutor(1) as other:
        with pytest.raises(semanode.NotHeld, match="another thread"), lock:
            lock.release()
            other.submit(lock.__enter__).result()
        assert other.submit(lock.owned).result()
        other.submit(lock.release).result()
    with lock:
        lock.release()
        lock.acquire()
    assert not lock.locked()


async def test_acquire_and_release_in_any_thread_of_a_pool(network: Network, client: semanode.Client) -> None:
    lock = client.lock("a")

    async def work():
        for _ in range(5):
            await asyncio.to_thread(lock.acquire)
            await asyncio.to_thread(lock.release)

    await asyncio.gather(work(), work(), work())
    assert network.free("a")
