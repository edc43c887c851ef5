"""Chooses the member of a pool that the head tries next."""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing

from semanode._backend import Backend, common_prefix
from semanode._runtime import _clock, _log

MAX_UNRELATED = 1000
"""The number of updates for other names after which a watch costs more than it saves."""

_random = random.SystemRandom()  # in a fixed order, a broken member whose jobs fail fast would get every job


class Hints:
    """The head must poll despite these hints, because a watch does not report expiry, and may lag, fail or be denied."""

    def __init__(self, backend: Backend, members: Sequence[str]) -> None:
        self._backend, self._members = backend, members
        self._available: set[str] = set()
        self._changed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start the watch. Repeated calls have no effect."""
        self._task = self._task or asyncio.create_task(self._watch())

    def close(self) -> None:
        if self._task:
            self._task.cancel()

    async def round(self, pause: float) -> AsyncGenerator[str, None]:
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
        self._available.remove(name := _random.choice(list(self._available)))
        return name

    async def _watch(self) -> None:
        prefix, limits = common_prefix(self._members), self._backend.limits
        if not prefix or limits.waits >= limits.max_waits * 3 // 4:  # leave connections for other names
            return
        limits.waits += 1
        available, unrelated = set(self._members), 0  # the initial state omits free names
        try:
            async with aclosing(self._backend.watch(prefix, hint=True)) as changes:
                async for change in changes:
                    for each in change.semaphores:
                        available.discard(each.name)
                        if each.name not in self._members:
                            unrelated += 1
                        elif not each.waiting and (not each.holding or each.permits_in_use < each.permit_limit):
                            available.add(each.name)
                    if change.synced:
                        self._available = available
                    self._changed.set()
                    if unrelated >= MAX_UNRELATED:
                        return
        except Exception as error:
            _log.log(logging.DEBUG, "polling a pool without a watch of %r: %s", prefix, error)
        finally:
            limits.waits -= 1
