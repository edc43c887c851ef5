"""A job that schedules its next run from inside its block must not keep its earlier runs in memory."""

import asyncio
import contextvars
import gc
import threading
import weakref
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import Nodes
from support import PATIENCE

from semanode import Client, Lock

RUNS = 30
MAX_RETAINED = 5
"""The last run, the one whose context it copied, and a few that other threads have only just finished with."""


class Runs:
    """Counts the runs of a job, and how many of them are still in memory during the last one."""

    def __init__(self) -> None:
        self._leases: list[weakref.ref[object]] = []
        self._retained = 0
        self.finished = threading.Event()

    def record(self, lock: Lock) -> bool:
        """Record the run that holds the lock, and report whether another one must follow."""
        self._leases.append(weakref.ref(lock._entry().lease))
        if len(self._leases) < RUNS:
            return True
        gc.collect()
        self._retained = sum(lease() is not None for lease in self._leases)
        self.finished.set()
        return False

    def check(self) -> None:
        assert self.finished.wait(PATIENCE)
        assert self._retained <= MAX_RETAINED


Schedule = Callable[[Lock], None]


async def in_block(lock: Lock, schedule: Schedule) -> None:
    async with lock:
        schedule(lock)


async def in_overlapping_block(lock: Lock, schedule: Schedule) -> None:
    async with lock:
        schedule(lock)
        for _ in range(3):  # lets the next run begin its wait
            await asyncio.sleep(0)


async def in_lock_thread(lock: Lock, schedule: Schedule) -> None:
    async with lock:
        await lock.to_thread(schedule, lock)


async def in_failing_lock_thread(lock: Lock, schedule: Schedule) -> None:
    def work() -> None:
        schedule(lock)
        raise LookupError("the traceback refers to the task")

    async with lock:
        with pytest.raises(LookupError):
            await lock.to_thread(work)


async def in_child_task(lock: Lock, schedule: Schedule) -> None:
    async def work() -> None:
        lock.mark_done()
        schedule(lock)

    async with lock:
        await asyncio.create_task(work())


async def in_asyncio_thread(lock: Lock, schedule: Schedule) -> None:
    async with lock:
        await asyncio.to_thread(schedule, lock)


async def before_release(lock: Lock, schedule: Schedule) -> None:
    await lock.acquire_async()
    schedule(lock)
    await lock.release_async()


async def before_release_by_other_task(lock: Lock, schedule: Schedule) -> None:
    await lock.acquire_async()
    schedule(lock)
    await asyncio.create_task(lock.release_async())


@pytest.mark.parametrize(
    "run",
    [
        in_block,
        in_overlapping_block,
        in_lock_thread,
        in_failing_lock_thread,
        in_child_task,
        in_asyncio_thread,
        before_release,
        before_release_by_other_task,
    ],
)
def test_task_frees_earlier_runs(cluster: Nodes, name: str, run: Callable[[Lock, Schedule], Awaitable[None]]) -> None:
    runs = Runs()

    async def main(client: Client) -> None:
        loop = asyncio.get_running_loop()

        async def job() -> None:
            await run(client.lock(name), schedule)

        def schedule(lock: Lock) -> None:
            if runs.record(lock):
                loop.call_soon_threadsafe(tasks.create_task, job())

        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(job())
            await asyncio.to_thread(runs.finished.wait, PATIENCE)

    with Client(cluster.endpoints) as client:
        asyncio.run(main(client))
    runs.check()


@pytest.mark.parametrize("overlap", [False, True], ids=["after the block", "during the block"])
def test_thread_frees_earlier_runs(cluster: Nodes, name: str, overlap: bool) -> None:
    runs = Runs()

    def begin(number: int) -> tuple[Lock, contextvars.Context]:
        lock = client.lock(f"{name}/{number}")
        lock.acquire()
        runs.record(lock)
        return lock, contextvars.copy_context()

    with Client(cluster.endpoints) as client:
        lock, context = contextvars.Context().run(begin, 0)
        for number in range(1, RUNS):
            previous = lock
            if not overlap:
                previous.release()
            with ThreadPoolExecutor(1) as thread:
                lock, context = thread.submit(context.run, begin, number).result(PATIENCE)
            if overlap:
                previous.release()
        lock.release()
    runs.check()
