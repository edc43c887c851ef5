"""Sends the renewals of one grant. They overlap, so that a slow response does not delay the next renewal."""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from semanode._backend import Attempt, Backend, Renewal, Request
from semanode._errors import OutcomeUnknown, RenewalRejected, Unavailable
from semanode._leases import _creation
from semanode._leases._deadline import Deadline
from semanode._model import Hold
from semanode._runtime import _clock, _io_thread, _retry, _timeouts

RENEWALS_PER_TTL = 3
MAX_OPEN = RENEWALS_PER_TTL
"""How many renewals of one grant may be in progress."""
MAX_UNBATCHED = 16
"""With this many locks in a process, every try of a renewal can still have a connection of its own."""
LATE_SHARE = 0.75
"""After this share of a lease, its renewal may end too late. In a backlog, the other locks then go first."""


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
    """Renews one grant, and records until when it is valid. Only the I/O thread uses it.

    Its owner, which is a `Lease` or `confirm`, calls `renew_if_due`. The renewer has no timer of its own, so it starts
    no renewal once its owner is gone.
    """

    def __init__(self, backend: Backend, request: Request, grant: Grant) -> None:
        self._backend = backend
        self._request = request
        self._pacer = _io_thread.loop().pacer
        self._ttl = request.ttl.total_seconds()
        self._created_at = grant.hold.created_at
        self._open: dict[float, asyncio.Task[None]] = {}
        """The renewals in progress, by the time at which they started."""
        self.grant = grant
        """The grant as of the latest successful renewal."""
        self.state = Renewal(_timeouts.renewal_switch_time(self._ttl))
        self.notify: Callable[[], None] | None = None
        """The owner sets this. It is called after each renewal, whose result is in `grant` or `state.error`."""
        self.is_over: Callable[[], bool] | None = None
        """The owner may set this. A renewal that has waited does not start if it returns True."""
        self.replaced = False
        """A renewal has reached another grant with the same token. No further renewal starts."""
        self._schedule_after(grant.since)

    def renew_if_due(self) -> float:
        """Return the time of `_clock.now` at which to call this again. The owner also calls it after each result."""
        now = _clock.now()
        if now >= self._due and len(self._open) < MAX_OPEN:
            if self.state.batched:
                self._schedule_after(now)
                self._pacer.add(self._start, self.grant.since + LATE_SHARE * self._request.usable_time)
            else:
                self._start()
        return self._due if len(self._open) < MAX_OPEN else math.inf

    def cancel(self) -> None:
        """Cancel all renewals, including one that waits to start."""
        self._pacer.discard(self._start)
        self._cancel_open(before=math.inf)

    def _start(self) -> None:
        now = _clock.now()
        self._pacer.discard(self._start)  # the process may have stopped batching while it waited
        if self.is_over and self.is_over():
            return
        self._schedule_after(now)
        self._open[now] = asyncio.create_task(self._renew(now))

    def _cancel_open(self, before: float) -> None:
        """Cancel the renewals that started before a time."""
        for since in list(self._open):
            if since < before:
                self._open.pop(since).cancel()

    def _schedule_after(self, since: float) -> None:
        self._due = since + self._ttl / RENEWALS_PER_TTL
        self.state.batched = len(_io_thread.loop().alarms) > MAX_UNBATCHED
        if self.state.batched and self._ttl > 0:
            # Renew up to 1% of the TTL early, together with other locks. Powers of two align different TTLs too.
            step = 2.0 ** math.floor(math.log2(self._ttl / 100))
            self._due -= self._due % step

    async def _renew(self, since: float) -> None:
        """Send one renewal. If it succeeds, the lease counts from `since`, which precedes the request."""
        within = max(self._ttl, _timeouts.MAX_TRY_TIME)
        try:
            hold = await self._backend.renew(self._request.name, self.grant.hold.token, within, self.state)
        except RenewalRejected as error:  # an early retry would be rejected too
            self.state.error = error
        except Exception as error:
            self._retry_soon(error)
        else:
            if _creation.differs(self._created_at, hold.created_at):
                self._stop_as_replaced(since)
                return
            self._extend(hold, since)
        was_open = self._open.pop(since, None) is not None
        if was_open and self.notify:
            self.notify()

    def _extend(self, hold: Hold, since: float) -> None:
        hold = replace(hold, terms=self._request.terms, created_at=self._created_at or hold.created_at)
        self.grant = Grant(hold, since, self.grant.attempt)
        self.state.error = None
        self._cancel_open(before=since)  # so that the lease never moves backward

    def _retry_soon(self, error: Exception) -> None:
        self.state.error = error
        self._due = min(self._due, _clock.now() + _retry.jitter(self.state.switch_time))

    def _stop_as_replaced(self, since: float) -> None:
        """Cancel the other renewals too, because a late response from the old cluster would clear the error."""
        self.replaced = True
        self.state.error = _creation.replaced_error(self._request.name)
        self._due = math.inf
        self._open.pop(since, None)
        self.cancel()
        if self.notify:
            self.notify()


def due_time(request: Request, grant: Grant) -> float:
    """Return the time of `_clock.now` at which a grant needs a renewal."""
    return grant.since + request.ttl.total_seconds() / RENEWALS_PER_TTL


def is_due(request: Request, grant: Grant) -> bool:
    """Report whether a grant is older than the interval between renewals."""
    return _clock.now() > due_time(request, grant)


async def confirm(backend: Backend, request: Request, grant: Grant, deadline: Deadline) -> Grant:
    """Renew a grant before its holder relies on it. The caller must take over or cancel the renewer of the result."""
    renewed = await _first_renewal(backend, request, grant, deadline)
    has_lapsed = _clock.now() - renewed.since >= request.usable_time  # an outage has delayed the response
    if has_lapsed and renewed.renewer:
        renewed.renewer.cancel()
        renewed = await _first_renewal(backend, request, grant, deadline)
    return renewed


async def _first_renewal(backend: Backend, request: Request, grant: Grant, deadline: Deadline) -> Grant:
    """Start the renewals of a grant, and return the first that succeeds."""
    arrived = asyncio.Event()
    renewer = Renewer(backend, request, grant)
    renewer.notify = arrived.set
    try:
        while deadline.within() > 0:
            arrived.clear()
            pause = _clock.timer_delay(renewer.renew_if_due())
            with suppress(TimeoutError):
                async with asyncio.timeout(min(pause, deadline.within())):
                    await arrived.wait()
            error = renewer.state.error
            if error and not isinstance(error, (Unavailable, OutcomeUnknown)):
                raise error
            if renewer.grant is not grant:
                return replace(renewer.grant, renewer=renewer)
        raise renewer.state.error or OutcomeUnknown("no response to the first renewal", name=request.name)
    except BaseException:
        renewer.cancel()
        raise
