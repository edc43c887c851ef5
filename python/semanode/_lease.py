"""A lease: one grant, from its acquire until its release, and the time until which its holder may rely on it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from semanode import _clock, _log, _process, _runtime
from semanode._backend import Request
from semanode._errors import LockLost, NotHeld, SemaError
from semanode._model import Hold
from semanode._promise import DONE, Promise
from semanode._session import UNDO_PATIENCE, Grant, Session

RELEASE_PATIENCE = 5.0
"""How long a caller waits for a release, which then continues in the background."""
MAX_RELEASE_TIME = 60.0

renewing: set[Lease] = set()
"""The leases that are being renewed. Only the I/O thread uses it."""


class Lease:
    """Acquires and renews a lock on the I/O thread.

    The lease does not notice when its caller goes away. Its creator must call `release` after using the lock, or
    `abandon` if it never used it. Any thread may call the public methods.
    """

    def __init__(
        self,
        session: Session,
        request: Request,
        acquire: Callable[[], Awaitable[Grant]],
        *,
        wind_down: float = 0,
        renew: bool = True,
    ) -> None:
        self.session = session
        self.request = request
        self.grant: Grant | None = None
        self.acquired = _runtime.Job(partial(self._acquire, acquire, renew))
        """The creator starts this job. It is done when the lock is held or the acquire has failed."""
        self.ended: Promise[bool] = Promise()
        """Resolves when renewal stops: with True if the lock was lost."""
        self._process = _process.current()
        self._ttl = request.ttl.total_seconds()
        self._duration = _clock.lease_duration(self._ttl) - wind_down
        self._lost = False
        self._released = False
        self._confirmed = False
        self._cause: Exception | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._renewal: asyncio.Task[None] | None = None

    @property
    def hold(self) -> Hold:
        assert self.grant
        return self.grant.hold

    @property
    def inherited(self) -> bool:
        """Whether the lease belongs to a process from which this one was forked."""
        return self._process != _process.current()

    @property
    def lost(self) -> bool:
        """Whether the holder must stop its work. Once this is true, it stays true.

        It reads the clock, because the I/O thread may not have run since the lease lapsed.
        """
        if self.grant and not self._released and _clock.now() >= self.grant.since + self._duration:
            self._lost = True
        return self._lost or self.inherited

    @property
    def was_intact(self) -> bool:
        """After `release`: whether the lock was held the whole time. Only the cluster can vouch for a lapsed lease."""
        return self._confirmed or not self.lost

    def loss(self) -> LockLost:
        """Return the error for a lost lock."""
        if self.inherited:
            text = "the lock belongs to the parent process"
        elif isinstance(self._cause, NotHeld):
            text = "the lock expired or was released by force"
        else:
            text = "the lock could not be renewed in time"
        nodes = self._cause.nodes if isinstance(self._cause, SemaError) else ()
        error = LockLost(text, name=self.request.name, nodes=nodes)
        error.__cause__ = self._cause
        return error

    def release(self) -> Promise[bool]:
        """Stop renewal and release the lock. `was_intact` is valid once the promise is done."""
        if self.lost:
            self._lost = True
        self._released = True
        released = DONE if self.inherited else _runtime.clean_up(self._release, RELEASE_PATIENCE)

        def warn() -> None:
            if not released.result():
                _log.log(logging.WARNING, "could not release %r yet, retrying in the background", self.request.name)

        released.subscribe(warn)
        return released

    def abandon(self) -> Promise[bool]:
        """Cancel the acquire, or undo it if it has succeeded, so that no minimum hold time applies."""
        self._released = True
        if self.inherited or self.acquired.done and not self.grant:  # the session cleans up after a failure
            return DONE
        self.acquired.cancel()
        return _runtime.clean_up(self._abandon, UNDO_PATIENCE)

    def lose(self, cause: NotHeld) -> None:
        """Record that the cluster has ended the lock. Only the I/O thread may call this."""
        self._cause, self._lost = cause, True
        self._stop()

    # The rest runs on the I/O thread.

    async def _acquire(self, acquire: Callable[[], Awaitable[Grant]], renew: bool) -> None:
        self.grant = await acquire()
        if renew:
            renewing.add(self)
            self._tick()

    def _tick(self) -> None:
        """Report a lapsed lease, or start a renewal after a third of the TTL, and schedule the next tick."""
        assert self.grant
        if self.lost or self._released:
            self._stop()
            return
        loop = asyncio.get_running_loop()
        due, end = self.grant.since + self._ttl / 3, self.grant.since + self._duration
        if not self._renewal and _clock.now() >= due:
            self._renewal = loop.create_task(self._renew(self.grant, end))
        self._timer = loop.call_later(_clock.timer_delay(end if self._renewal else min(due, end)), self._tick)

    async def _renew(self, grant: Grant, end: float) -> None:
        """Retry one renewal until it succeeds or `_stop` cancels it."""
        while True:
            since = _clock.now()
            try:
                # The call fails just before the lease lapses, so that LockLost can name the nodes.
                hold = await self.session.backend.renew(self.request.name, grant.hold.token, (end - since) * 0.9)
                break
            except NotHeld as error:
                self.lose(error)
                return
            except Exception as error:
                self._cause = error
                await asyncio.sleep(min(self._ttl / 20, 5))
        if not self.lost:  # a late response does not revive the lease
            self.grant, self._cause = Grant(replace(hold, terms=grant.hold.terms), since, grant.attempt), None
        self._renewal = None
        if self._timer:
            self._timer.cancel()
        self._tick()

    def _stop(self) -> None:
        renewing.discard(self)
        if self._timer:
            self._timer.cancel()
        if self._renewal:
            self._renewal.cancel()
        self._timer = self._renewal = None
        self.ended.resolve(self._lost)

    async def _release(self) -> None:
        self._stop()
        if isinstance(self._cause, NotHeld):
            return
        name, within = self.request.name, min(max(self._ttl, RELEASE_PATIENCE), MAX_RELEASE_TIME)
        try:
            self._confirmed = await self.session.backend.release(name, self.hold.token, within)
        except NotHeld as error:
            self.lose(error)
        except Exception as error:
            _log.log(logging.WARNING, "could not release %r, which will expire: %s", name, error)

    async def _abandon(self) -> None:
        await self.acquired
        self._stop()
        if self.grant:
            await self.session.undo(self.request, self.grant.attempt)
