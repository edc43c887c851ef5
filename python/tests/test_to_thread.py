"""`Lock.to_thread` keeps the lock until its thread returns, and notifies the thread when it must stop."""

import asyncio
import contextvars
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress

import pytest
from nodes import Nodes
from support import PATIENCE, eventually, wait_until

import semanode
from semanode.testing import FakeCluster


class Step:
    """Blocking work that notices a request to stop, and then continues until the test lets it finish."""

    def __init__(self) -> None:
        self.started, self.notified, self.finish = (threading.Event() for _ in range(3))
        self.running = False
        self.reason: BaseException | None = None

    def __call__(self) -> None:
        lock, self.running = semanode.current_lock(), True
        self.started.set()
        try:
            lock.lost.wait(PATIENCE * 2)
            lock.check()
        except BaseException as reason:
            self.reason = reason
            self.notified.set()
            self.finish.wait(PATIENCE * 2)
            raise
        finally:
            self.running = False


@pytest.fixture
def step() -> Iterator[Step]:
    yield (step := Step())
    step.finish.set()


@pytest.fixture
def fake() -> FakeCluster:
    return FakeCluster()


async def holders(client: semanode.Client, name: str) -> list[int]:
    """Return the holders' tokens, after the event loop has had time to end a cancelled block."""
    for _ in range(5):
        semaphore = await client.get(name)
    return [hold.token for hold in semaphore.holders]


@pytest.mark.parametrize("cause", ["revocation", "maximum", "timeout", "task group", "repeated cancel"])
async def test_next_holder_does_not_overlap_with_the_thread(cluster: Nodes, name: str, step: Step, cause: str) -> None:
    client, rival = semanode.Client(cluster.endpoints), semanode.Client(cluster.endpoints)
    timeout, fail = asyncio.timeout(None), asyncio.Event()
    # A revocation arrives with the first renewal, after a third of the TTL.
    options = {"revocation": {"ttl": 15}, "maximum": {"ttl": 3600, "at_most": 5}}.get(cause, {"ttl": 3600})

    @client.synchronized("{name}", **options)
    async def export(name: str) -> None:
        await semanode.current_lock().to_thread(step)

    async def sibling() -> None:
        await fail.wait()
        raise KeyError

    async def hold() -> None:
        if cause == "task group":
            async with asyncio.TaskGroup() as group:
                group.create_task(export(name))
                group.create_task(sibling())
        else:
            async with timeout:
                await export(name)

    async def overlaps() -> bool:
        async with rival.lock(name):
            return step.running

    async with client, rival:
        holder = asyncio.create_task(hold())
        await eventually(step.started.is_set, "the thread starts")
        (token,) = await holders(rival, name)
        waiter = asyncio.create_task(overlaps())
        match cause:
            case "revocation":
                await rival.revoke(name, token, grace=3600)
            case "timeout":
                timeout.reschedule(0)
            case "task group":
                fail.set()
            case "repeated cancel":
                for _ in range(3):
                    holder.cancel()
                    await asyncio.sleep(0)
        await eventually(step.notified.is_set, "the thread is notified")
        while not waiter.done() and not (await rival.get(name)).waiting:
            pass
        assert await holders(rival, name) == [token] and not holder.done()
        step.finish.set()
        assert not await waiter
        errors = {"timeout": TimeoutError, "task group": ExceptionGroup, "repeated cancel": asyncio.CancelledError}
        with pytest.raises(errors.get(cause, semanode.LockRevoked)):
            await holder
        assert isinstance(step.reason, asyncio.CancelledError if cause in errors else semanode.LockRevoked)


async def test_arguments_context_results_and_errors_pass_through(fake: FakeCluster) -> None:
    variable = contextvars.ContextVar("variable")
    variable.set("set")

    def work(*args, **kwargs):
        return args, kwargs, variable.get(), lock.token, lock.owned(), threading.current_thread()

    async with fake.client().lock("a") as lock:
        *result, thread = await lock.to_thread(work, 1, function=2)
        assert result == [(1,), {"function": 2}, "set", 1, True] and thread is not threading.current_thread()
        with pytest.raises(ZeroDivisionError):
            await lock.to_thread(divmod, 1, 0)
        with pytest.raises(RuntimeError, match="StopIteration"):
            await lock.to_thread(next, iter(()))
        with pytest.raises(semanode.SelfDeadlock):
            await lock.to_thread(fake.client().lock("a").acquire, timeout=PATIENCE)
        assert lock.owned()
    assert not await lock.locked_async()
    with pytest.raises(semanode.NotHeld):
        await lock.to_thread(pytest.fail)


async def test_thread_keeps_every_lock_after_the_blocks_have_ended(fake: FakeCluster, step: Step) -> None:
    """For example, `asyncio.gather` raises the first error without waiting for its other tasks."""
    client = fake.client()
    async with client.lock("outer"), client.lock("inner") as lock:
        task = asyncio.create_task(lock.to_thread(step))
        await eventually(step.started.is_set, "the thread starts")
    assert (await holders(client, "outer"), await holders(client, "inner")) == ([1], [2])
    fake.revoke("outer", grace=3600)
    step.finish.set()
    with pytest.raises(semanode.LockRevoked) as revoked:
        await task
    assert revoked.value is step.reason and revoked.value.name == "outer"
    assert [semaphore async for semaphore in client.list()] == []


async def test_lease_ends_although_the_thread_continues(fake: FakeCluster, step: Step) -> None:
    async def hold() -> None:
        async with fake.client().lock("a", ttl=3600, at_most=7200) as lock:
            await lock.to_thread(step)

    holder = asyncio.create_task(hold())
    await eventually(step.started.is_set, "the thread starts")
    fake.advance(3 * 3600 + 1)
    await eventually(step.notified.is_set, "the thread is notified")
    async with fake.client().lock("a", wait=0):
        step.finish.set()
        with pytest.raises(semanode.LockRevoked):
            await holder


async def test_result_is_discarded_after_a_loss(fake: FakeCluster) -> None:
    lock = fake.client().lock("a")
    assert await lock.acquire_async()
    for function in lambda: fake.lose("a"), pytest.fail:
        with pytest.raises(semanode.LockLost):
            await lock.to_thread(function)
    with pytest.raises(semanode.LockLost):
        await lock.release_async()


@pytest.mark.parametrize("error", [asyncio.CancelledError, semanode.NotHeld])
async def test_queued_function_does_not_run_after_its_block(fake: FakeCluster, error) -> None:
    loop, unblock, calls = asyncio.get_running_loop(), threading.Event(), []
    loop.set_default_executor(ThreadPoolExecutor(1))
    busy = loop.run_in_executor(None, unblock.wait, PATIENCE)
    async with fake.client().lock("a") as lock:
        task = asyncio.create_task(lock.to_thread(calls.append, "called"))
        await asyncio.sleep(0)
        if error is asyncio.CancelledError:
            task.cancel()
            await asyncio.wait({task})
            unblock.set()
            await asyncio.to_thread(int)  # the executor has reached the function while the lock is still held
    unblock.set()
    with pytest.raises(error):
        await task
    assert await busy and not calls and not await lock.locked_async()


@pytest.mark.parametrize("taken", [False, True])
async def test_call_raises_or_runs_if_no_thread_can_start(fake: FakeCluster, monkeypatch, taken) -> None:
    loop, unblock, called = asyncio.get_running_loop(), threading.Event(), threading.Event()

    def refuse(thread):
        if taken:  # the busy thread takes the function before the executor raises
            unblock.set()
            called.wait(PATIENCE)
        raise RuntimeError("can't start new thread")

    loop.set_default_executor(executor := ThreadPoolExecutor(2))
    busy = loop.run_in_executor(None, unblock.wait, PATIENCE)
    async with fake.client().lock("a") as lock:
        with monkeypatch.context() as patch, nullcontext() if taken else pytest.raises(RuntimeError):
            patch.setattr(threading.Thread, "start", refuse)
            await lock.to_thread(called.set)
        unblock.set()
        executor.shutdown()
    assert await busy and called.is_set() == taken


async def test_call_ends_if_the_executor_drops_it(fake: FakeCluster) -> None:
    loop, unblock, executor = asyncio.get_running_loop(), threading.Event(), ThreadPoolExecutor(1)
    loop.set_default_executor(executor)
    busy = loop.run_in_executor(None, unblock.wait, PATIENCE)
    async with fake.client().lock("a") as lock:
        task = asyncio.create_task(lock.to_thread(int))
        await asyncio.sleep(0)
        executor.shutdown(wait=False, cancel_futures=True)
        unblock.set()
        await asyncio.wait({task}, timeout=PATIENCE)
        assert await busy and task.cancelled()


async def test_cancellation_takes_precedence_over_an_error(fake: FakeCluster, step: Step, caplog) -> None:
    def fail() -> None:
        with suppress(asyncio.CancelledError):
            step()
        raise OSError("disk full")

    async with fake.client().lock("a") as lock:
        task = asyncio.create_task(lock.to_thread(fail))
        await eventually(step.started.is_set, "the thread starts")
        task.cancel()
        step.finish.set()
        with pytest.raises(asyncio.CancelledError):
            await task
        lock.check()  # only the thread had to stop
        assert not lock.lost
    await eventually(lambda: "disk full" in caplog.text, "the error is logged")


async def test_worker_keeps_only_its_own_permit(fake: FakeCluster) -> None:
    client, started = fake.client(), threading.Event()
    first, second = client.lock("pool", permits=2), client.lock("pool", permits=2)

    def job() -> list[int]:
        started.set()
        wait_until(lambda: client.get("pool").result().holding == 1, "the other permit is free")
        second.release()
        return [hold.token for hold in client.get("pool").result().holders]

    assert await first.acquire_async() and await second.acquire_async()
    worker = asyncio.create_task(second.to_thread(job))
    await eventually(started.is_set, "the thread starts")
    await first.release_async()
    assert await worker == [2]
    assert not await second.locked_async()


async def test_anyio_cancels_the_waiting_task_only_once(client: semanode.Client, step: Step) -> None:
    anyio = pytest.importorskip("anyio")
    scope = anyio.CancelScope()

    async def work() -> None:
        async with client.lock("a") as lock:
            with scope:
                await lock.to_thread(step)

    task = asyncio.create_task(work())
    await eventually(step.started.is_set, "the thread runs")
    scope.cancel()
    await eventually(step.notified.is_set, "the thread is notified")
    assert await holders(client, "a") and task.cancelling() == 1
    step.finish.set()
    await task
    assert scope.cancelled_caught and not await holders(client, "a")
