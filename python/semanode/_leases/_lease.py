"""A lease: one grant, from its acquire until its release, and the time until which its holder may rely on it."""

from __future__ import annotations

import logging
import math
from collections.abc import Awaitable, Callable
from functools import partial

from semanode._backend import DirectTry, Request
from semanode._errors import LockLost, LockRevoked, NotHeld, RenewalRejected, SemaError
from semanode._leases import _creation, _queue
from semanode._leases._renewer import Grant, Renewer
from semanode._leases._session import Session
from semanode._model import Cutoff, CutoffReason, Hold, describe_cutoff
from semanode._runtime import _clock, _io_thread, _log, _native, _process, _timeouts
from semanode._runtime._promise import DONE, Promise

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
        renew: bool = True,
        tried: DirectTry | None = None,
    ) -> None:
        """With `tried`, which `acquire` must pass to the session, `acquire_blocking` may use the caller's thread."""
        self.session = session
        self.request = request
        self.grant: Grant | None = None
        self.acquired = _io_thread.Job(partial(self._acquire, acquire, renew))
        """The creator starts this job. It is done when the lock is held or the acquire has failed."""
        self.cleanup = DONE
        """Work that `acquire` has left in the background. `acquired` waits for it, but renewal does not."""
        self.ended: Promise[bool] = Promise()
        """Resolves with True when the holder must stop its work, or with False when it releases the lock."""
        self.on_renewal: Callable[[Lease], None] | None = None
        """Called on the I/O thread after each successful renewal of a lock that is still held."""
        self.replaced = False
        """The token belongs to another grant now, so a renewal or a release would affect another client's lock."""
        self._process = _process.current()
        self._ttl = request.ttl.total_seconds()
        self._duration = request.usable_time
        self._lost = False
        self._cutoff: CutoffReason | None = None
        """Why the holder must stop although its lease is still valid. Renewal continues until it is rejected."""
        self._maximum = math.inf
        """The time of `_clock.now` at which the maximum hold time ends."""
        self._released = False
        self._releasing = _native.allocate_lock()
        """The first call of `release` takes it. Two threads may end their entries at once."""
        self._tried = tried
        self._confirmed = False
        self._ended_by: NotHeld | None = None
        self._renewer: Renewer | None = None

    @property
    def _cause(self) -> Exception | None:
        return self._ended_by or (self._renewer.state.error if self._renewer else None)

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
        """Whether the holder must stop its work. Once this is true, it stays true."""
        return self.lapsed or self._cutoff is not None

    @property
    def gone(self) -> bool:
        """Whether a response has shown that the cluster no longer has the lock."""
        return self._ended_by is not None

    @property
    def lapsed(self) -> bool:
        """Whether the holder can no longer rely on having the lock. A cutoff alone does not cause that."""
        self._read_clock()
        return self._lost or self.inherited

    def _read_clock(self) -> None:
        """Record the deadlines that have passed, because the I/O thread may not have run since then."""
        if self.grant and not self._released and not self._lost:
            now, end = _clock.now(), self.grant.since + self._duration
            if not self._cutoff and min(now, end) >= self._maximum:
                self._cutoff = CutoffReason.MAXIMUM
            if now >= end:
                self._lost = True

    @property
    def was_intact(self) -> bool:
        """After `release`: whether the lock was held the whole time, and its holder never had to stop.

        Only the cluster can vouch for a lapsed lease.
        """
        return not self._cutoff and (self._confirmed or not self.lapsed)

    def loss(self) -> LockLost:
        """Return the error for a lost lock."""
        if self._cutoff and not self.inherited:
            text = describe_cutoff(self._cutoff)
            if self.lapsed and not self._confirmed:
                text += ", and its lease has ended: another client may hold it now"
            return LockRevoked(text, reason=self._cutoff, name=self.request.name)
        if self.inherited:
            text = "the lock belongs to the parent process"
        elif self.replaced:
            text = _creation.REPLACED
        elif self._ended_by:
            text = "the lock expired or was released by force"
        else:
            text = "the lock could not be renewed in time"
        nodes = cause.nodes if isinstance(cause := self._cause, SemaError) else ()
        error = LockLost(text, name=self.request.name, nodes=nodes)
        error.__cause__ = cause
        return error

    def acquire_blocking(self) -> None:
        """Block until `acquired` is done."""
        tried = self._tried
        can_defer = self._ttl >= _timeouts.MIN_DIRECT_TTL
        if tried and can_defer and (grant := self.session.try_directly(self.request, tried)):
            self.grant, tried.attempt = grant, None
            _io_thread.loop().defer(self._start_renewal, min(self._ttl / 10, _timeouts.MAX_DIRECT_TIME))
            self.acquired.skip(None)
        else:
            self.acquired.start().wait()

    def release(self, *, blocking: bool = False, resume: bool = False) -> Promise[bool]:
        """Stop renewal and release the lock. `was_intact` is valid once the promise is done.

        With `blocking`, the first try may be made on the caller's thread. `resume` completes an interrupted call.
        """
        patience = _timeouts.RELEASE_PATIENCE
        if self.lapsed:
            self._lost, patience = True, _timeouts.OUTAGE_PATIENCE if self._cause else _timeouts.LAPSED_PATIENCE
        self._released = True
        if self.inherited or not (self._releasing.acquire(False) or resume):
            return DONE
        tried, fast_path = DirectTry(maybe_applied=resume), self.session.fast_path
        pending = self._tried and _io_thread.loop().withdraw(self._start_renewal)
        if pending and blocking and not self._lost and _io_thread.can_wait() and fast_path and fast_path.ready():
            self._confirmed = fast_path.try_release(self.request.name, self.hold.token, tried)
        if not self._confirmed:
            return self._release_in_background(tried, patience)
        self.session.blocks.pop(self, None)
        self.ended.resolve(False)
        return DONE

    def _release_in_background(self, tried: DirectTry, patience: float) -> Promise[bool]:
        released = _io_thread.clean_up(partial(self._release, tried.maybe_applied), patience)

        def finish() -> None:
            self.session.blocks.pop(self, None)
            if not released.result() and patience == _timeouts.RELEASE_PATIENCE:
                _log.log(logging.WARNING, "could not release %r yet, retrying in the background", self.request.name)

        released.subscribe(finish)
        return released

    def abandon(self) -> Promise[bool]:
        """Cancel the acquire, or undo it if it has succeeded, so that no minimum hold time applies."""
        self._released = True
        self.session.blocks.pop(self, None)
        if self.inherited or self.acquired.done and not self.grant:  # the session cleans up after a failure
            return DONE
        self.acquired.cancel()
        return _io_thread.clean_up(self._abandon, _timeouts.UNDO_PATIENCE)

    def lose(self, cause: NotHeld) -> None:
        """Record that the cluster has ended the lock. Only the I/O thread may call this."""
        self._read_clock()
        self._ended_by, self._lost = cause, True
        self._stop()

    def lose_as_replaced(self) -> None:
        """Record that the token belongs to another grant. Only the I/O thread may call this."""
        self.replaced = True
        self.lose(_creation.replaced_error(self.request.name))

    def note_cutoff(self, cutoff: Cutoff | None) -> None:
        """Record the cutoff in a response that has just arrived. Only the I/O thread may call this."""
        if cutoff is None or self._released or self.lost:
            return
        if cutoff.reason is CutoffReason.REVOKED or not cutoff.renewable_for:
            self._cutoff = cutoff.reason
            self.ended.resolve(True)
        else:
            self._maximum = min(self._maximum, _clock.now() + cutoff.renewable_for.total_seconds())

    # The rest runs on the I/O thread.

    async def _acquire(self, acquire: Callable[[], Awaitable[Grant]], renew: bool) -> None:
        try:
            self.grant = await acquire()
        except Exception:
            if not self.cleanup.done:
                await self.cleanup
            raise
        self.note_cutoff(self.hold.cutoff)
        if renew:
            self._start_renewal()
        elif self.grant.renewer:
            self.grant.renewer.cancel()
        if not self.cleanup.done:
            await self.cleanup

    def _start_renewal(self) -> None:
        assert self.grant
        self._renewer = self.grant.renewer or Renewer(self.session.backend, self.request, self.grant)
        self._renewer.notify = self._on_renewal
        renewing.add(self)
        self._tick()

    def _tick(self) -> None:
        """Report a loss, start a renewal after a third of the TTL, and schedule the next tick."""
        assert self.grant and self._renewer
        if self.lapsed or self._released:
            self._stop()
            return
        wake = min(self._renewer.renew_if_due(), self.grant.since + self._duration)
        if self._cutoff:
            self.ended.resolve(True)
        else:
            wake = min(wake, self._maximum)
        _io_thread.loop().alarms.set(self._tick, wake)

    def _on_renewal(self) -> None:
        assert self._renewer
        error = self._renewer.state.error
        if self._renewer.replaced:
            self.lose_as_replaced()
        elif isinstance(error, RenewalRejected):  # the lock stays held until the holder releases it or the lease ends
            self._renewer.state.error = None
            self.note_cutoff(Cutoff(error.reason))
            self._stop()
        elif isinstance(error, NotHeld):
            self.lose(error)
        else:
            if not error and not self.lapsed:  # a late response does not revive the lease
                self.grant = self._renewer.grant
                self.note_cutoff(self.hold.cutoff)
            self._tick()
            if self.on_renewal and not error and self in renewing and not self.lost:
                self.on_renewal(self)

    def _stop(self) -> None:
        renewing.discard(self)
        _io_thread.loop().alarms.clear(self._tick)
        if self._renewer:
            self._renewer.cancel()
            self._renewer.notify = None  # ends the reference cycle
        if self._lost:
            self._free_permits()
        self.ended.resolve(self._lost or self._cutoff is not None)

    def _free_permits(self) -> None:
        if self.grant:
            _queue.release(self.session.backend, self.request, self.grant.attempt)

    async def _release(self, retry: bool) -> None:
        self._stop()
        if self._ended_by:
            return
        name, within = self.request.name, min(max(self._ttl, _timeouts.RELEASE_PATIENCE), _timeouts.MAX_RELEASE_TIME)
        try:
            self._confirmed = await self.session.backend.release(name, self.hold.token, within, retry)
        except NotHeld as error:
            self.lose(error)
        except Exception as error:
            _log.log(logging.WARNING, "could not release %r, which will expire: %s", name, error)
        finally:
            self._free_permits()

    async def _abandon(self) -> None:
        await self.acquired
        self._stop()
        if self.grant:
            await self.session.undo(self.request, self.grant.attempt)
            self._free_permits()
        elif self._tried and self._tried.attempt:
            await self.session.undo(self.request, self._tried.attempt)
        if not self.cleanup.done:
            await self.cleanup
