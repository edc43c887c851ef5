"""Runs a shard worker on the main thread until SIGTERM, as a program would."""

import asyncio
import signal
import time
from collections.abc import Callable

import semanode

import clock
from cleanup import Cleanup
from protocol import Command, emit, seconds

CHECK_INTERVAL = 0.05


class ShardWorker:
    """Reports each call of its work to the suite."""

    def __init__(self, command: Command, client: semanode.Client) -> None:
        self._command = command
        self._client = client
        self._wind_down = seconds(command.get("windDown", 0))
        self._cleanup = Cleanup(command)

    def release(self) -> None:
        self._cleanup.release()

    def run(self) -> None:
        work = self._cleanup.work if self._cleanup.is_selected else self._work
        with self._spread(work) as worker:
            signal.signal(signal.SIGTERM, lambda *_: worker.close())
            worker.wait()

    async def run_async(self) -> None:
        work = self._cleanup.work_async if self._cleanup.is_selected else self._work_async
        async with self._spread(work) as worker:
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.close)
            await worker.wait_async()

    def _spread(self, work: Callable[[str, semanode.Lock], object]) -> semanode.ShardWorker:
        command = self._command
        ttl = seconds(command["ttl"])
        return self._client.spread(
            command["name"], command["shards"], work, owner=command["owner"], ttl=ttl, wind_down=self._wind_down
        )

    def _work(self, shard: str, lock: semanode.Lock) -> None:
        call = _Call(self._command["id"], shard, lock)
        call.check()
        while not lock.lost.wait(CHECK_INTERVAL):
            call.check()
        time.sleep(self._wind_down / 2)
        call.ended()

    async def _work_async(self, shard: str, lock: semanode.Lock) -> None:
        call = _Call(self._command["id"], shard, lock)
        try:
            while True:
                call.check()
                await asyncio.sleep(CHECK_INTERVAL)
        except asyncio.CancelledError:
            await asyncio.sleep(self._wind_down / 2)
            call.ended()
            raise


class _Call:
    """One call of the work. The constructor reports its start."""

    def __init__(self, id: str, shard: str, lock: semanode.Lock) -> None:
        self._lock = lock
        self._fields = {"id": id, "name": shard, "token": str(lock.token)}
        self._confirmed = 0
        emit("acquired", **self._fields, at=clock.now())

    def check(self) -> None:
        """Record the time if the lock is still held. The client has to notify the work of a loss."""
        now = clock.now()  # read first, so that a delay cannot make a correct client look late
        if self._lock.owned():  # reading `lost` would postpone the cancellation
            self._confirmed = now

    def ended(self) -> None:
        emit("ended", **self._fields, outcome="canceled", confirmed=self._confirmed, at=clock.now())
