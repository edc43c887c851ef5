"""Runs each acquisition as an `async with` block in its own task."""

import asyncio
import threading
import time
from contextlib import suppress

import semanode

from candidate import Candidate
from driver import Driver
from protocol import READ_TIME, Acquisition
from shard_worker import ShardWorker

BUSY_BEFORE_CANCEL = 0.005
"""Seconds for which the event loop is blocked before a cancellation, so that a grant can arrive unprocessed."""


class AsyncioDriver(Driver):
    features = (*Driver.features, "cancel", "ordered")

    def __init__(self) -> None:
        super().__init__()
        self._loop = asyncio.new_event_loop()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._leave: dict[str, asyncio.Event] = {}
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def start(self, acquisition: Acquisition) -> None:
        self._loop.call_soon_threadsafe(self._start, acquisition)

    def campaign(self, candidate: Candidate | ShardWorker) -> None:
        asyncio.run(candidate.run_async())

    def release(self, id: str) -> None:
        self._loop.call_soon_threadsafe(lambda: self._leave[id].set())

    def cancel(self, id: str) -> None:
        self._loop.call_soon_threadsafe(self._cancel, id)

    def ping(self) -> None:
        self._loop.call_soon_threadsafe(super().ping)

    def stop_blocks(self) -> None:
        for task in self._tasks.values():
            self._loop.call_soon_threadsafe(task.cancel)

    def watch(self, client: semanode.Client, until: str) -> None:
        asyncio.run_coroutine_threadsafe(_watch(client, until), self._loop).result()

    def _start(self, acquisition: Acquisition) -> None:
        leave = asyncio.Event()
        work = _detach(acquisition) if acquisition.block == "detaching" else _run(acquisition, leave)
        task = self._loop.create_task(work)
        self._leave[acquisition.id] = leave
        self._tasks[acquisition.id] = task
        # A callback also covers a task that is cancelled before its first step.
        task.add_done_callback(lambda _: _report(acquisition, task))

    def _cancel(self, id: str) -> None:
        time.sleep(BUSY_BEFORE_CANCEL)
        self._tasks[id].cancel()


async def _run(acquisition: Acquisition, leave: asyncio.Event) -> None:
    background = None
    async with acquisition.lock:
        if acquisition.block == "reentering":
            await _reenter(acquisition.lock)
        if acquisition.block == "background":
            background = asyncio.create_task(_work_in_background(acquisition))
        acquisition.entered()
        try:
            await _work(acquisition, leave)
        finally:
            acquisition.leaving()
    if background:
        await background


async def _detach(acquisition: Acquisition) -> None:
    await acquisition.lock.acquire_async()
    acquisition.entered()
    await acquisition.lock.detach_async()


async def _reenter(lock: semanode.Lock) -> None:
    """Wait for a lock under itself, until the client reports the deadlock."""
    with suppress(semanode.SelfDeadlock):
        async with lock:
            raise AssertionError("the lock was granted within itself")


async def _work(acquisition: Acquisition, leave: asyncio.Event) -> None:
    try:
        while not leave.is_set():
            acquisition.confirm()  # after a loss, the client has to cancel this task
            await asyncio.sleep(acquisition.interval)
    except asyncio.CancelledError:
        if acquisition.block == "graceful":
            acquisition.stopping()
            await leave.wait()
        raise


async def _work_in_background(acquisition: Acquisition) -> None:
    while acquisition.check():  # noqa: ASYNC110 (polling the lock is the subject)
        await asyncio.sleep(acquisition.interval)


async def _watch(client: semanode.Client, until: str) -> None:
    changes = client.watch()
    async for change in changes:
        if any(lock.name == until for lock in change.semaphores):
            changes.close()
        elif change.synced and not until:
            asyncio.get_running_loop().call_later(READ_TIME, changes.close)


def _report(acquisition: Acquisition, task: asyncio.Task[None]) -> None:
    error = asyncio.CancelledError() if task.cancelled() else task.exception()
    if isinstance(error, semanode.LockLost):
        acquisition.lost()
    acquisition.ended(error)
