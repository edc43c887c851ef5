"""Closes a client once its running blocks have ended. It never ends a block or releases a lock itself."""

from __future__ import annotations

import asyncio

from semanode import _caller
from semanode._results import Answer
from semanode._session import Deadline, Session

POLL_INTERVAL = 0.01


class Closing(Answer[None]):
    """The result of `Client.close`. It skips the blocks that cannot end while its caller waits."""

    def __init__(self, session: Session, wait: float | None) -> None:
        self._session, self._deadline = session, Deadline.after(wait)
        self._enclosing = {entry.lease for entry in _caller.in_context()}
        self._blocked: object = None
        """The thread and greenlet that wait in `result`, for example in a signal handler."""
        super().__init__(self._close)

    def result(self) -> None:
        self._blocked = _caller.Caller.current()[:2]
        super().result()

    async def _close(self) -> None:
        while not self._deadline.passed() and any(
            lease not in self._enclosing and runner != self._blocked
            for lease, runner in self._session.blocks.copy().items()
        ):
            await asyncio.sleep(POLL_INTERVAL)
        await self._session.backend.close()
