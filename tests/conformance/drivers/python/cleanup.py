"""The work of a campaign or a shard worker with the block "graceful" or "failing"."""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import semanode

import clock
from protocol import Command, emit

POLL_INTERVAL = 0.05


class CleanupFailed(Exception):
    pass


class Cleanup:
    """Waits for the notification, and cleans up in a `finally` clause until `release`."""

    def __init__(self, command: Command) -> None:
        self._id: str = command["id"]
        self._fails = command.get("block") == "failing"
        self._released = threading.Event()
        self.is_selected = command.get("block") in ("graceful", "failing")

    def release(self) -> None:
        """End all current and later cleanups."""
        self._released.set()

    def lead(self, lock: semanode.Lock) -> None:
        self.work("", lock)

    async def lead_async(self, lock: semanode.Lock) -> None:
        await self.work_async("", lock)

    def work(self, shard: str, lock: semanode.Lock) -> None:
        self._report("acquired", shard, lock)
        try:
            lock.lost.wait()
            lock.check()  # raises the notification, which the client must not log
        finally:
            with self._cleaning_up(shard, lock):
                self._released.wait()
                self._save_checkpoint()

    async def work_async(self, shard: str, lock: semanode.Lock) -> None:
        self._report("acquired", shard, lock)
        try:
            await lock.lost.wait_async()
        finally:
            with self._cleaning_up(shard, lock):
                while not self._released.is_set():  # noqa: ASYNC110 (another thread sets it)
                    await asyncio.sleep(POLL_INTERVAL)
                # Unlike lock.to_thread, asyncio.to_thread also runs its function after a real loss.
                to_thread = asyncio.to_thread if self._fails else lock.to_thread
                await to_thread(self._save_checkpoint)

    def _save_checkpoint(self) -> None:
        if self._fails:
            raise CleanupFailed("the suite made this cleanup fail")

    @contextmanager
    def _cleaning_up(self, shard: str, lock: semanode.Lock) -> Iterator[None]:
        self._report("stopping", shard, lock)
        try:
            yield
        except BaseException as error:
            outcome = "failed" if isinstance(error, CleanupFailed) else "aborted"
            self._report("ended", shard, lock, outcome=outcome, error=repr(error))
            raise
        self._report("ended", shard, lock, outcome="canceled")

    def _report(self, event: str, shard: str, lock: semanode.Lock, **fields: str) -> None:
        emit(event, id=self._id, name=shard, token=str(lock.token), at=clock.now(), **fields)
