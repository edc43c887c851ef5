"""Acquiring: each attempt is sent until it has a result, and undone if its caller gives up."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial

from semanode._backend import Attempt, Backend, DirectTry, FastPath, Outcome, Request
from semanode._errors import (
    LimitReached,
    LockHeld,
    LockRevoked,
    NotHeld,
    OutcomeUnknown,
    RenewalRejected,
    SemaError,
    Unavailable,
)
from semanode._leases import _queue
from semanode._leases._attempts import Attempts
from semanode._leases._nesting import NestedWait, Nesting
from semanode._leases._renewer import Grant, Renewer
from semanode._leases._waits import Waits
from semanode._model import Status, describe_blocker
from semanode._runtime import _clock, _io_thread, _log, _timeouts
from semanode._runtime._promise import Promise
from semanode._runtime._retry import jitter

MAX_EXPIRED_GRANTS = 3
"""An acquire fails if this many of its grants expire before the client can renew them."""
MAX_FIRST_TRIES = 512
"""More concurrent tries would keep the I/O thread so busy that they all time out, and the renewals with them."""


@dataclass(frozen=True, slots=True)
class Deadline:
    """The end of a wait, and the latest time for its response, as times of `_clock.monotonic`."""

    wait: float
    response: float

    @staticmethod
    def after(wait: float | None) -> Deadline:
        now = _clock.monotonic()
        if wait is None:
            return Deadline(math.inf, math.inf)
        limit = max(wait + _timeouts.RESPONSE_TIME, _timeouts.MIN_TIME_LIMIT) if wait else _timeouts.CALL_TIME
        return Deadline(now + wait, now + limit)

    def left(self) -> float:
        return self.wait - _clock.monotonic()

    def passed(self) -> bool:
        return self.left() <= 0

    def within(self, wait: float = 0) -> float:
        """Return the time limit for a call that first waits for `wait` seconds."""
        return min(_timeouts.CALL_TIME, self.response - _clock.monotonic() - wait)


@dataclass(slots=True)
class _Acquire:
    """The state of one acquire, which may need several attempts."""

    request: Request
    deadline: Deadline
    needs_undo: bool = False
    """The current attempt may have a queue position or the lock."""
    expired_grants: int = 0
    nested: NestedWait | None = None
    tried: DirectTry | None = None


class Session:
    """The acquires of one client in one process. Apart from `try_directly`, only the I/O thread uses it.

    A method that fails or is cancelled leaves neither a lock nor a queue position behind.
    """

    def __init__(self, backend: Backend, fast_path: FastPath | None = None) -> None:
        self.backend = backend
        self.fast_path = fast_path
        self.nesting = Nesting(backend)
        self.waits = Waits()
        self.wait_warnings = _log.RateLimit()
        self.leak_warnings = _log.RateLimit()
        self.blocks: dict[object, tuple[object, object]] = {}
        """The leases of running or releasing blocks, each with its thread and greenlet. Any thread may use this."""
        self._attempts = Attempts()
        self._first_tries = asyncio.Semaphore(MAX_FIRST_TRIES)
        self._busy = "", 0.0
        """The name that was refused last, and until when it counts as busy."""

    def try_directly(self, request: Request, tried: DirectTry) -> Grant | None:
        """Try once on the caller's thread, and return a fresh grant that has no cutoff.

        After None the caller must pass `tried` to `acquire`, and after an exception it must undo `tried.attempt`.
        """
        busy, until = self._busy
        if request.name == busy and _clock.monotonic() < until or not self.fast_path or not self.fast_path.ready():
            return None
        if _queue.has_waiters(self.backend, request):
            return None
        tried.since = _clock.now()
        tried.attempt = attempt = self._attempts.begin()
        tried.outcome = outcome = self.fast_path.try_acquire(request, attempt, tried)
        if outcome and outcome.status is Status.OWNED_BY_SOMEONE_ELSE:
            self._busy = request.name, _clock.monotonic() + _timeouts.BUSY_TIME
        if not outcome or outcome.status is not Status.ACQUIRED or not outcome.hold or outcome.hold.cutoff:
            return None
        if _clock.now() - tried.since > request.ttl.total_seconds() / 10:
            return None
        self._attempts.end(attempt)
        return Grant(outcome.hold, tried.since, attempt)

    async def acquire(self, request: Request, deadline: Deadline, tried: DirectTry | None = None) -> Grant:
        """Acquire a lock, or raise `LockHeld` at the deadline. After the deadline it only tries, without queueing.

        The caller must call `_queue.release` when the grant has ended.
        """
        acquire = _Acquire(request, deadline, tried=tried)
        result: Grant | Outcome | None = None
        if deadline.passed():
            result = await self._try(acquire)
        elif tried and tried.attempt:  # it may hold the lock, so it must not wait behind other requests
            result = await self._try_before_waiting(acquire)
        if not result:
            nested = self.nesting.waiting(request) if request.under else nullcontext()
            with _queue.enter(self.backend, request) as ticket, nested as acquire.nested:
                result = await self._wait(acquire, ticket)
                if isinstance(result, Grant):
                    ticket.queue.grant(ticket, result.attempt)
        if isinstance(result, Grant):
            return result
        text = describe_blocker(request.name, result.hold)
        if deadlock := result.deadlock or (acquire.nested.deadlock if acquire.nested else None):
            text = f"{text}: {deadlock}"
        raise LockHeld(
            text, name=request.name, holder=result.hold, waiting=result.waiting, nodes=result.nodes, deadlock=deadlock
        )

    async def try_once(self, request: Request, deadline: Deadline) -> Grant | Outcome:
        """Make one attempt without waiting. The outcome of a refusal may have any status but ACQUIRED."""
        return await self._attempt(_Acquire(request, deadline), self._send)

    def undo(self, request: Request, attempt: Attempt) -> Promise[bool]:
        """Remove an attempt's queue position or lock, retrying for about as long as that lock could last."""

        async def undo() -> None:
            lifetime = max(request.ttl, request.terms.at_least).total_seconds()
            within = min(lifetime + _timeouts.CALL_TIME, _timeouts.MAX_UNDO_TIME)
            try:
                await self.backend.undo(request.name, attempt, within)
            except Exception as error:
                _log.log(logging.WARNING, "could not undo an acquire of %r, which will expire: %s", request.name, error)
            finally:
                self._attempts.end(attempt)

        return _io_thread.clean_up(undo, _timeouts.UNDO_PATIENCE)

    async def _try(self, acquire: _Acquire) -> Grant | Outcome:
        """Make attempts without waiting, until one is granted or finds a holder."""
        while not _is_final(result := await self._attempt(acquire, self._send)):
            pass
        return result

    async def _wait(self, acquire: _Acquire, ticket: _queue.Ticket) -> Grant | Outcome:
        """Wait in the local queue, then in the cluster's queue."""
        deadline = acquire.deadline
        while True:
            if not ticket.turn.done():
                try:
                    async with _timeout_at(deadline.wait):
                        await ticket.turn
                except TimeoutError:
                    return await self._last_try(acquire, ticket.queue)
            if ticket.turn.result():
                break
            if early := await self._try_before_waiting(acquire):
                return early
            ticket.queue.refuse(ticket)
        # A free lock must not wait for the polls of other names. In a burst, a try can join a batch, unlike a wait.
        in_burst = ticket.queue.size == 1 and (self.backend.limits.in_burst() or self._first_tries.locked())
        if in_burst or not ticket.connected:
            try:
                async with _timeout_at(deadline.wait if self._first_tries.locked() else math.inf):
                    await self._first_tries.acquire()
            except TimeoutError:
                return await self._try(acquire)
            try:
                if early := await self._try_before_waiting(acquire):
                    return early
            finally:
                self._first_tries.release()
        while not _is_final(result := await self._attempt(acquire, partial(self._send_waiting, ticket))):
            if deadline.passed():
                return await self._try(acquire)
        return result

    async def _try_before_waiting(self, acquire: _Acquire) -> Grant | Outcome | None:
        """Try without joining the cluster's queue. Return None if the acquire has to wait."""
        try:
            if isinstance(result := await self._try(acquire), Grant) or acquire.deadline.passed():
                return result
        except (Unavailable, OutcomeUnknown):
            if acquire.deadline.passed():
                raise
        return None

    async def _last_try(self, acquire: _Acquire, queue: _queue.Queue) -> Grant | Outcome:
        """Finish a wait that ended in the local queue. Only the cluster can show that the lock is held."""
        terms, deadline = acquire.request.terms, acquire.deadline

        def recent_refusal() -> Outcome | None:
            refused, at, outcome = queue.refusal or (None, 0.0, None)
            return outcome if refused == terms and at > deadline.wait - _timeouts.RESPONSE_TIME / 2 else None

        if refusal := recent_refusal():
            return refusal
        try:
            async with _timeout_at(deadline.response):
                await queue.last_try.acquire()
        except TimeoutError:
            if refusal := recent_refusal():
                return refusal
            raise Unavailable("no node responded in time", name=acquire.request.name) from None
        try:
            if refusal := recent_refusal():
                return refusal
            if isinstance(result := await self._try(acquire), Outcome):
                queue.refusal = terms, _clock.monotonic(), result
            return result
        finally:
            queue.last_try.release()

    async def _attempt(
        self, acquire: _Acquire, send: Callable[[_Acquire, Attempt], Awaitable[Outcome]]
    ) -> Grant | Outcome:
        """Make one attempt. If it has ended before its response arrived, the status is RELEASED_IN_THE_MEAN_TIME."""
        tried, acquire.tried = acquire.tried, None
        if tried and tried.attempt:
            attempt, since, known = replace(tried.attempt, retry=tried.maybe_applied), tried.since, tried.outcome
            tried.attempt = None
        else:
            attempt, since, known = self._attempts.begin(), _clock.now(), None
        acquire.needs_undo = attempt.retry
        result: Grant | Outcome
        try:
            result = outcome = known or await send(acquire, attempt)
            if attempt.retry:  # the response has settled the earlier try
                acquire.needs_undo = False
            if outcome.status is Status.ACQUIRED and outcome.hold:
                acquire.needs_undo = True
                result = await self._refresh(acquire, Grant(outcome.hold, since, attempt))
                acquire.needs_undo = False
        except RenewalRejected as error:  # the lock is still held, and another attempt could end in the same way
            await self.undo(acquire.request, attempt)
            raise LockRevoked(error.args[0], reason=error.reason, name=error.name, nodes=error.nodes) from None
        except NotHeld:
            result, acquire.needs_undo = Outcome(Status.RELEASED_IN_THE_MEAN_TIME), False
        except BaseException as error:
            if isinstance(error, SemaError) and not isinstance(error, OutcomeUnknown) and not acquire.needs_undo:
                self._attempts.end(attempt)
            elif not isinstance(error, GeneratorExit):
                undone = self.undo(acquire.request, attempt)
                if isinstance(error, asyncio.CancelledError):
                    await undone
            raise
        if acquire.needs_undo:  # the cluster would keep the queue position for a few seconds
            with suppress(TimeoutError):
                async with _timeout_at(acquire.deadline.response):
                    await self.undo(acquire.request, attempt)
        else:
            self._attempts.end(attempt)
        return result

    async def _refresh(self, acquire: _Acquire, grant: Grant) -> Grant:
        """Renew a grant that may be old, because the cluster may have made it at any time during the wait."""
        request = acquire.request
        if _clock.now() - grant.since <= request.ttl.total_seconds() / 3:
            return grant
        try:
            renewed = await self._confirm(request, grant, acquire.deadline)
            if renewed.renewer and _clock.now() - renewed.since >= request.usable_time:  # an outage has delayed it
                renewed.renewer.cancel()
                renewed = await self._confirm(request, grant, acquire.deadline)
            return renewed
        except NotHeld as error:
            acquire.expired_grants += 1
            if isinstance(error, RenewalRejected) or acquire.expired_grants < MAX_EXPIRED_GRANTS:
                raise
            text = "the lock expires before the response arrives: use a longer TTL"
            raise Unavailable(text, name=request.name) from None

    async def _confirm(self, request: Request, grant: Grant, deadline: Deadline) -> Grant:
        """Start the renewals of a grant, and return the first that succeeds."""
        renewer, arrived = Renewer(self.backend, request, grant), asyncio.Event()
        renewer.notify = arrived.set
        try:
            while deadline.within() > 0:
                arrived.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(min(_clock.timer_delay(renewer.renew_if_due()), deadline.within())):
                        await arrived.wait()
                if (error := renewer.state.error) and not isinstance(error, (Unavailable, OutcomeUnknown)):
                    break
                if renewer.grant is not grant:
                    return replace(renewer.grant, renewer=renewer)
            raise renewer.state.error or OutcomeUnknown("no response to the first renewal", name=request.name)
        except BaseException:
            renewer.cancel()
            raise

    async def _send(self, acquire: _Acquire, attempt: Attempt) -> Outcome:
        return await self.backend.acquire(acquire.request, attempt, 0, acquire.deadline.within())

    async def _send_waiting(self, ticket: _queue.Ticket, acquire: _Acquire, attempt: Attempt) -> Outcome:
        """Send an attempt repeatedly, which keeps its queue position, until it is granted or the wait is over."""
        deadline = acquire.deadline
        while True:
            began = _clock.monotonic()
            try:
                outcome = await self._send_next(ticket, acquire, attempt)
            except (Unavailable, OutcomeUnknown) as error:
                acquire.needs_undo |= isinstance(error, OutcomeUnknown)
                if deadline.passed():
                    raise
                _log.log(logging.WARNING, "still trying to acquire %r: %s", acquire.request.name, error)
                attempt = replace(attempt, retry=acquire.needs_undo)
            except LimitReached:
                # A full node rejects new waiters and keeps spare memory for retries. The flag is not set on every
                # request, because then a caller without permission to read would not learn that the lock is held.
                # An older node also rejects a request that it has queued, which shows only in the time that it took.
                queued = acquire.needs_undo or _clock.monotonic() - began > _timeouts.SWITCH_TIME
                acquire.needs_undo = True
                if not queued or attempt.retry and deadline.passed():
                    raise
                if attempt.retry:
                    await asyncio.sleep(min(jitter(_timeouts.POLL_INTERVAL), deadline.left()))
                attempt = replace(attempt, retry=True)
            else:
                if outcome and outcome.status is not Status.OWNED_BY_SOMEONE_ELSE:
                    return outcome
                acquire.needs_undo = True
                if outcome:
                    if deadline.passed():
                        return outcome
                    if outcome.deadlock and acquire.nested:
                        acquire.nested.warn(outcome.deadlock)
                    ticket.confirm()
                    attempt = replace(attempt, retry=False)

    async def _send_next(self, ticket: _queue.Ticket, acquire: _Acquire, attempt: Attempt) -> Outcome | None:
        """Send the next request of a wait. Return None if it was interrupted."""
        deadline, short = acquire.deadline, self.backend.short_wait

        def send(wait: float) -> Awaitable[Outcome]:
            repeated = replace(attempt, queued=True) if acquire.needs_undo else attempt
            return self.backend.acquire(acquire.request, repeated, wait, deadline.within(wait))

        left = deadline.left()
        if left <= short or ticket.connect() and ticket.needs_confirmation:
            attempt = replace(attempt, until_queued=left > short)
            return await send(short)
        timeout = _timeout_at(math.inf if ticket.connected else deadline.wait)
        try:
            async with timeout:
                if ticket.connected:
                    with ticket.interruptible(timeout, not_before=_clock.monotonic() + short):
                        return await send(min(left, _timeouts.MAX_WAIT_PER_REQUEST))
                if acquire.needs_undo and not attempt.retry:
                    pause = _timeouts.NESTED_POLL_INTERVAL if acquire.request.under else _timeouts.POLL_INTERVAL
                    await asyncio.sleep(pause)
                async with self.backend.limits.polls:
                    return await send(short)
        except TimeoutError:
            if not timeout.expired():  # raised by the program's token function
                raise
            return None


def _is_final(result: Grant | Outcome) -> bool:
    """Report whether a result is a grant or names a holder. After any other result, the lock may be free."""
    return isinstance(result, Grant) or result.status is Status.OWNED_BY_SOMEONE_ELSE


def _timeout_at(when: float) -> asyncio.Timeout:
    return asyncio.timeout_at(None if when == math.inf else when)
