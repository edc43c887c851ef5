"""Sends the renewals of one grant. They overlap, so that a slow response does not delay the next renewal."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from dataclasses import dataclass, replace

from semanode._backend import Attempt, Backend, Renewal, Request
from semanode._leases import _creation
from semanode._model import Hold
from semanode._runtime import _clock, _io_thread, _retry, _timeouts

MAX_OPEN = 3
"""The renewals that start within one TTL."""
MAX_UNBATCHED = 16
"""With this many locks in a process, every try of a renewal can still have a connection of its own."""


@dataclass(frozen=True, slots=True)
class Grant:
    """An acquired lock."""

    hold: Hold
    since: float
    """A time of `_clock.now` that is not later than the start of the TTL."""
    attempt: Attempt
    renewer: Renewer | None = None
    """The renewer that has confirmed the grant. Its next renewal may already be in progress."""


class Renewer:
    """Only the I/O thread uses it. It has no timer, so it starts no renewal once its owner is gone."""

    notify: Callable[[], None]
    """The owner sets this. It is called after each renewal, whose result is in `grant` or `state.error`."""

    def __init__(self, backend: Backend, request: Request, grant: Grant) -> None:
        self._backend, self._request, self.grant = backend, request, grant
        self._ttl = request.ttl.total_seconds()
        self._created_at = grant.hold.created_at
        self.replaced = False
        """A renewal has reached another grant with the same token. No further renewal starts."""
        self._open: dict[float, asyncio.Task[None]] = {}
        self.state = Renewal(_timeouts.renewal_switch_time(self._ttl))
        self._schedule(grant.since)

    def _schedule(self, since: float) -> None:
        self._due = since + self._ttl / 3
        self.state.batched = len(_io_thread.loop().alarms) > MAX_UNBATCHED
        if self.state.batched and self._ttl > 0:  # renew up to 1% of the TTL early, together with other locks
            self._due -= self._due % 2.0 ** math.floor(math.log2(self._ttl / 100))

    def renew_if_due(self) -> float:
        """Return the time of `_clock.now` at which to call this again. The owner also calls it after each result."""
        if (now := _clock.now()) >= self._due and len(self._open) < MAX_OPEN:
            self._schedule(now)
            self._open[now] = asyncio.create_task(self._renew(now))
        return self._due if len(self._open) < MAX_OPEN else math.inf

    def cancel(self, before: float = math.inf) -> None:
        """Cancel the renewals that started before a time."""
        for since in [since for since in self._open if since < before]:
            self._open.pop(since).cancel()

    async def _renew(self, since: float) -> None:
        try:
            within = max(self._ttl, _timeouts.MAX_TRY_TIME)
            hold = await self._backend.renew(self._request.name, self.grant.hold.token, within, self.state)
        except Exception as error:
            self.state.error = error
            self._due = min(self._due, _clock.now() + _retry.jitter(self.state.switch_time))
        else:
            if _creation.differs(self._created_at, hold.created_at):
                self._stop_as_replaced(since)
                return
            hold = replace(hold, terms=self._request.terms, created_at=self._created_at or hold.created_at)
            self.grant = Grant(hold, since, self.grant.attempt)
            self.state.error = None
            self.cancel(before=since)  # so that the lease never moves backward
        if self._open.pop(since, None):
            self.notify()

    def _stop_as_replaced(self, since: float) -> None:
        """Cancel the other renewals too, because a late response from the old cluster would clear the error."""
        self.replaced = True
        self.state.error = _creation.replaced_error(self._request.name)
        self._due = math.inf
        self._open.pop(since, None)
        self.cancel()
        self.notify()
