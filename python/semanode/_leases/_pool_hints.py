"""Chooses the member of a pool that the head tries next."""

import asyncio
import logging
import random
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing

from semanode._backend import Backend, common_prefix
from semanode._model import Semaphore
from semanode._runtime import _clock, _log

MAX_UNRELATED = 1000
"""The number of updates for other names after which a watch costs more than it saves."""

_random = random.SystemRandom()  # in a fixed order, a broken member whose jobs fail fast would get every job


class Hints:
    """The head must poll despite these hints, because a watch does not report expiry, and may lag, fail or be denied."""

    def __init__(self, backend: Backend, members: Sequence[str]) -> None:
        self._backend = backend
        self._members = members
        self._available: set[str] = set()
        self._changed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start the watch. Repeated calls have no effect."""
        if not self._task:
            self._task = asyncio.create_task(self._watch())

    def close(self) -> None:
        if self._task:
            self._task.cancel()

    async def round(self, pause: float) -> AsyncGenerator[str]:
        """Yield only hints during the pause, and then all members."""
        end = _clock.monotonic() + pause
        while (left := end - _clock.monotonic()) > 0:
            self._changed.clear()
            if self._available:
                yield self._take()
                continue
            try:
                async with asyncio.timeout(left):
                    await self._changed.wait()
            except TimeoutError:
                break
        for name in _random.sample(self._members, len(self._members)):
            if self._available:  # only one, so that wrong hints cannot stall the round
                yield self._take()
            yield name

    def _take(self) -> str:
        name = _random.choice(list(self._available))
        self._available.remove(name)
        return name

    async def _watch(self) -> None:
        prefix = common_prefix(self._members)
        limits = self._backend.limits
        if not prefix or limits.waits >= limits.max_waits * 3 // 4:  # leave connections for other names
            return
        limits.waits += 1
        try:
            await self._follow_changes(prefix)
        except Exception as error:
            _log.log(logging.DEBUG, "polling a pool without a watch of %r: %s", prefix, error)
        finally:
            limits.waits -= 1

    async def _follow_changes(self, prefix: str) -> None:
        available = set(self._members)  # the initial state omits free names
        unrelated = 0
        async with aclosing(self._backend.watch(prefix, hint=True)) as changes:
            async for change in changes:
                for semaphore in change.semaphores:
                    if semaphore.name not in self._members:
                        unrelated += 1
                    elif _seems_available(semaphore):
                        available.add(semaphore.name)
                    else:
                        available.discard(semaphore.name)
                if change.synced:
                    self._available = available
                self._changed.set()
                if unrelated >= MAX_UNRELATED:
                    return


def _seems_available(semaphore: Semaphore) -> bool:
    if semaphore.waiting:
        return False
    return not semaphore.holding or semaphore.permits_in_use < semaphore.permit_limit
