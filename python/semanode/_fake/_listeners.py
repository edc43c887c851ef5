"""Wakes the watchers and waiters of the in-memory cluster when names change."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from semanode._model import EndedHold

MAX_ENDED = 1000
"""How many ended locks are kept for a watcher. A watcher that falls further behind restarts."""


class Listener:
    """Collects the changes to names with a prefix."""

    def __init__(self, prefix: str) -> None:
        self.prefix = prefix
        self.names: set[str] = set()
        self.ended: list[EndedHold] = []
        self._event = asyncio.Event()

    @property
    def overflowed(self) -> bool:
        return len(self.ended) > MAX_ENDED

    def notify(self, name: str) -> None:
        self.names.add(name)
        self._event.set()

    def clear(self) -> None:
        self.names.clear()
        self.ended.clear()

    async def wait(self, timeout: float | None) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._event.wait()
        self._event.clear()


class Listeners:
    def __init__(self) -> None:
        self._all: set[Listener] = set()

    @contextmanager
    def listen(self, prefix: str) -> Iterator[Listener]:
        listener = Listener(prefix)
        self._all.add(listener)
        try:
            yield listener
        finally:
            self._all.discard(listener)

    def report_change(self, name: str) -> None:
        for listener in self._all:
            if name.startswith(listener.prefix):
                listener.notify(name)

    def report_end(self, ended: EndedHold) -> None:
        """Report a lock that has expired or was released by force."""
        for listener in self._all:
            if ended.name.startswith(listener.prefix) and not listener.overflowed:
                listener.ended.append(ended)
