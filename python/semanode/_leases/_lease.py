"""A lease: one grant, from its acquire until its release, and the time until which its holder may rely on it."""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from dataclasses import replace
from functools import partial
from typing import Any, Protocol

from semanode._backend import DirectTry, Request
from semanode._errors import LockLost, LockRevoked, NotHeld, RenewalRejected, SemaError
from semanode._leases import _creation, _queue
from semanode._leases._renewer import Grant, Renewer, due_time
from semanode._leases._session import Session
from semanode._model import Cutoff, CutoffReason, Hold, describe_cutoff
from semanode._runtime import _clock, _io_thread, _log, _native, _timeouts
from semanode._runtime._loop import FAILED
from semanode._runtime._promise import DONE, Promise

renewing: set[Lease] = set()
"""The leases that are being renewed. Only the I/O thread uses it."""


class Canceller(Protocol):
    """Cancels the task of an asynchronous block after a loss."""

    task: asyncio.Task[Any]
    cancelled: bool
    """Whether `cancel` has cancelled the task."""

    @property
    def is_cancelling(self) -> bool:
        """Whether the task has been cancelled in the block, for any reason."""

    @property
    def is_postponed(self) -> bool:
        """Whether a postponed cancellation is pending."""

    def postpone(self, until: float) -> None:
        """Cancel the task at this time of its event loop, or at a `notify` after the lapse. Only the first call counts."""

    def cancel(self) -> None:
        """Cancel the task, at most once. Only the thread of its event loop may call this."""

    def notify(self) -> None:
        """Schedule `cancel` if the lock is lost. Any thread may call this, once `Lease.ended` is done."""


class Lease:
    """Acquires and renews a lock on the I/O thread.

    The lease does not notice when its caller goes away. Its creator must call `release` after using the lock, or
    `abandon` if it never used it. Any thread may call the public methods, except where noted.
    """

    grant: Grant | None = None
    """The lock, as of its latest renewal. The lease ends `Request.usable_time` after its `since`."""
    cleanup = DONE
    """Work that `acquire` has left in the background. `acquired` waits for it, but renewal does not."""
    on_renewal: Callable[[Lease], None] | None = None
    """Called on the I/O thread after each successful renewal of a lock that is still held."""
    replaced = False
    """The token belongs to another grant now, so a renewal or a release would affect another client's lock."""
    detaches = False
    """The grant outlives the lease: `release` renews it for the last time instead, and `abandon` does not undo it."""
    kept = False
    """A transaction keeps the lock, so `release` has no effect."""
    dismissal = ""
    """The message of the loss that `dismiss` causes."""

    _renewer: Renewer | None = None
    _lapsed = False
    _stalled_for = 0.0
    """If stalls of the I/O thread have caused the lapse, their total length since the renewal was due."""
    _stall_logged = False
    _ended_by: NotHeld | None = None
    """The response which has shown that the cluster no longer has the lock."""
    _cutoff: CutoffReason | None = None
    """Why the holder must stop although its lease is still valid. Renewal continues, to use the grace
    period and to detect a forced release."""
    _maximum = math.inf
    """The time of `_clock.now` at which the maximum hold time ends."""
    _jobs: tuple[Future[Any], ...] = ()
    """The release waits for these jobs."""
    _warns_of_job = False
    """A job has delayed the release, so the next renewal logs a warning."""
    _dismissed = False
    _released = False
    _release_confirmed = False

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
        self.set_request(request)
        self.acquired = _io_thread.Job(partial(self._acquire, acquire, renew))
        """The creator starts this job. It is done when the lock is held or the acquire has failed."""
        self.ended: Promise[bool] = Promise()
        """Resolves with True when the holder must stop its work, or with False when it releases the lock.

        `end_work` replaces it for the next holder.
        """
        self.cancellers: list[Canceller] = []
        """One for each asynchronous block that is running under the lease."""
        self._loop = self.acquired.loop
        self._tried = tried
        self._releasing = _native.allocate_lock()
        """The first call of `release` takes it. Two threads may end their entries at once."""

    def set_request(self, request: Request) -> None:
        """Set the request, which determines the length of the lease. There must be no grant yet."""
        self.request = request
        self._ttl = request.ttl.total_seconds()
        self._duration = request.usable_time

    # The state.

    @property
    def hold(self) -> Hold:
        assert self.grant
        return self.grant.hold

    @property
    def inherited(self) -> bool:
        """Whether the lease belongs to a process from which this one was forked."""
        return self.acquired.inherited

    @property
    def lost(self) -> bool:
        """Whether the holder must stop its work. Once this is true, it stays true."""
        return self.lapsed or self._cutoff is not None or self._dismissed

    @property
    def lapsed(self) -> bool:
        """Whether the holder can no longer rely on having the lock. A cutoff alone does not cause that."""
        self._read_clock()
        return self._lapsed or self.acquired.inherited

    @property
    def time_left(self) -> float:
        """The seconds until the lease lapses, unless it is renewed."""
        assert self.grant
        return self.grant.since + self._duration - _clock.now()

    @property
    def time_to_maximum(self) -> float:
        """The seconds until the maximum hold time ends, which may be infinite."""
        return self._maximum - _clock.now()

    @property
    def still_held(self) -> bool:
        """Whether no other client can have the lock yet. Unlike `lost`, it ignores the wind-down and requests to stop."""
        if self.gone or self.inherited or self._released:
            return False
        return self.time_left + self.request.wind_down > 0

    @property
    def gone(self) -> bool:
        """Whether a response has shown that the cluster no longer has the lock."""
        return self._ended_by is not None

    @property
    def was_intact(self) -> bool:
        """After `release`: whether the lock was held the whole time, and its holder never had to stop.

        Only the cluster can vouch for a lapsed lease.
        """
        if self._cutoff:
            return False
        return self._release_confirmed or not self.lapsed

    @property
    def _cause(self) -> Exception | None:
        """The error that has ended the lock, or else the latest failure of a renewal."""
        if self._ended_by:
            return self._ended_by
        return self._renewer.state.error if self._renewer else None

    def _read_clock(self) -> None:
        """Record the deadlines that have passed, because the I/O thread may not have run since then."""
        if not self.grant or self._released or self._lapsed:
            return
        now = _clock.now()
        end = self.grant.since + self._duration
        reached_maximum = self._maximum <= now and self._maximum <= end
        if reached_maximum and not self._cutoff:
            self._cutoff = CutoffReason.MAXIMUM
        if now >= end:
            self._note_stalls(due_time(self.request, self.grant), end)
            self._lapsed = True

    def _note_stalls(self, due: float, end: float) -> None:
        """Attribute a lapse to stalls if they took most of the time for the renewal."""
        stalled_for = self._loop.stalls.between(due, end)
        would_have_renewed = not self._cutoff and not self.inherited and not self._loop.failed.done
        if would_have_renewed and stalled_for > (end - due) / 2:
            self._stalled_for = stalled_for

    def pause_if_stalled(self) -> None:
        """Let the I/O thread catch up if a stall has delayed a renewal. The caller must check the lease afterwards."""
        assert self.grant
        due = due_time(self.request, self.grant)
        if _clock.now() > due and not self.lost and self._loop.can_wait():
            self._loop.stalls.pause_if_stalled(since=due)

    def loss(self) -> LockLost:
        """Return the error for a lost lock."""
        if self._cutoff and not self.inherited:
            text = describe_cutoff(self._cutoff)
            if self.lapsed and not self._release_confirmed:
                text += ", and its lease has ended: another client may hold it now"
            return LockRevoked(text, reason=self._cutoff, name=self.request.name)
        cause = self._cause
        nodes = cause.nodes if isinstance(cause, SemaError) and not self._stalled_for else ()
        error = LockLost(self._describe_lapse(), name=self.request.name, nodes=nodes)
        error.__cause__ = cause
        return error

    def _describe_lapse(self) -> str:
        if self.inherited:
            return "the lock belongs to the parent process"
        if self.replaced:
            return _creation.REPLACED
        if self._stalled_for:
            return (
                f"the lock could not be renewed in time, because the client's thread was stalled for at least "
                f"{self._stalled_for:.1f} s: C calls held the GIL, threads competed for it, or the process was paused. "
                "Call check() between long calls, let fewer threads compute at once, or use a longer TTL"
            )
        if self._ended_by:
            return "the lock expired or was released by force"
        if self._loop.failed.done:
            return f"the lock is no longer renewed, because {FAILED}"
        if self._dismissed and not self.lapsed:
            return self.dismissal
        return "the lock could not be renewed in time"

    def dismiss(self) -> None:
        """Notify the leader of a closed election as for a loss. Renewal continues until the release."""
        self._dismissed = True
        self.ended.resolve(True)

    def _end_without_loop(self) -> None:
        """Report the lock as lost after the I/O thread has failed, unless its holder has released it."""
        if not self._released:
            self._lapsed = True
        self.ended.resolve(self.lost)

    # Acquiring.

    def acquire_blocking(self) -> None:
        """Block until `acquired` is done."""
        tried = self._tried
        can_defer_renewal = self._ttl >= _timeouts.MIN_DIRECT_TTL
        if tried and can_defer_renewal and not self._loop.failed.done:
            grant = self.session.try_directly(self.request, tried)
            if grant:
                self.grant = grant  # set first, so that `abandon` always finds the attempt in one of the two
                tried.attempt = None
                # Most blocks end before this, and never involve the I/O thread.
                self._loop.defer(self._start_renewal, min(self._ttl / 10, _timeouts.MAX_DIRECT_TIME))
                self._loop.failed.subscribe(self._end_without_loop)
                self.acquired.skip(None)
                return
        self.acquired.start().wait()

    async def _acquire(self, acquire: Callable[[], Awaitable[Grant]], renew: bool) -> None:
        try:
            self.grant = await acquire()
        except Exception:
            if not self.cleanup.done:
                await self.cleanup
            raise
        self.note_cutoff(self.grant.hold.cutoff)
        if renew:
            self._start_renewal()
        elif self.grant.renewer:
            self.grant.renewer.cancel()
        if not self.cleanup.done:
            await self.cleanup

    # Renewing, and learning of a loss. Only the I/O thread calls these methods.

    def _start_renewal(self) -> None:
        assert self.grant
        self._renewer = self.grant.renewer or Renewer(self.session.backend, self.request, self.grant)
        self._renewer.notify = self._after_renewal
        self._renewer.is_over = self._is_over
        renewing.add(self)
        self._loop.failed.subscribe(self._end_without_loop)
        self._renew_or_expire()

    def _is_over(self) -> bool:
        return bool(self.lapsed or self._released)

    def _renew_or_expire(self) -> None:
        """Report a loss or start a renewal if it is time, and set the alarm that calls this again."""
        assert self.grant and self._renewer
        if self._is_over():
            self._stop_renewal()
            return
        next_renewal = self._renewer.renew_if_due()
        wake = min(next_renewal, self.grant.since + self._duration)
        if self._cutoff:
            self.ended.resolve(True)
        else:
            wake = min(wake, self._maximum)
        self._loop.alarms.set(self._renew_or_expire, wake)

    def _after_renewal(self) -> None:
        assert self._renewer
        error = self._renewer.state.error
        if self._renewer.replaced:
            self.lose_as_replaced()
        elif isinstance(error, RenewalRejected):  # the lock stays held until the holder releases it or the lease ends
            self._renewer.state.error = None
            self.note_cutoff(Cutoff(error.reason))
            self._renew_or_expire()
        elif isinstance(error, NotHeld):
            self.lose(error)
        elif error:
            self._renew_or_expire()
        else:
            self._extend(self._renewer.grant)

    def _extend(self, renewed: Grant) -> None:
        if not self.lapsed:  # a late response does not revive the lease
            self.grant = renewed
            self.note_cutoff(renewed.hold.cutoff)
        self._renew_or_expire()
        if self not in renewing:
            return
        if self._warns_of_job:
            self._warn_of_job()
        elif self.on_renewal and not self.lost:
            self.on_renewal(self)

    def _stop_renewal(self) -> None:
        renewing.discard(self)
        self._loop.alarms.clear(self._renew_or_expire)
        if self._renewer:
            self._renewer.cancel()
            self._renewer.notify = None  # ends the reference cycle
            self._renewer.is_over = None
        if self._lapsed:
            self._free_permits()
        if self._stalled_for and not self._stall_logged:  # the holder may never check its lock
            self._stall_logged = True
            _log.log(logging.WARNING, "%s", str(self.loss()))
        self.ended.resolve(self._lapsed or self._cutoff is not None)
        if self._lapsed:  # `ended` notifies only once, and a task may have postponed its cancellation since
            for canceller in self.cancellers.copy():
                canceller.notify()
        self._loop.failed.unsubscribe(self._end_without_loop)

    def lose(self, cause: NotHeld) -> None:
        """Record that the cluster has ended the lock."""
        self._read_clock()
        self._ended_by = cause
        self._lapsed = True
        self._stop_renewal()

    def lose_as_replaced(self) -> None:
        """Record that the token belongs to another grant."""
        self.replaced = True
        self.lose(_creation.replaced_error(self.request.name))

    def note_cutoff(self, cutoff: Cutoff | None) -> None:
        """Record the cutoff in a response that has just arrived."""
        if cutoff is None or self._released or self.lost:
            return
        if cutoff.reason is CutoffReason.REVOKED or not cutoff.renewable_for:
            self._cutoff = cutoff.reason
            self.ended.resolve(True)
        else:
            self._maximum = min(self._maximum, _clock.now() + cutoff.renewable_for.total_seconds())

    # Leaving the lock to a transaction.

    def end_work(self, *, confirm: bool) -> Promise[bool]:
        """Notify the holder as for a release, although the lease continues. Resolve with `was_intact` for its work.

        With `confirm`, or after a lapse, a renewal finds out what the release would have: whether the cluster still
        has the lock. A loss that begins after this call does not count.
        """
        had_lapsed = self.lapsed
        had_cutoff = self._cutoff is not None
        self.ended.resolve(had_lapsed or had_cutoff)
        self.ended = Promise()

        intact: Promise[bool] = Promise()
        confirmed: Promise[bool] = Promise()

        def decide() -> None:
            was_held = confirmed.result() if confirmed.done else not had_lapsed
            intact.resolve(was_held and not had_cutoff)

        if had_cutoff or self.inherited or not (confirm or had_lapsed):
            decide()
        else:
            _io_thread.clean_up(partial(self._confirm, confirmed), self._patience()).subscribe(decide)
        return intact

    async def _confirm(self, confirmed: Promise[bool]) -> None:
        """Resolve the promise with whether the cluster has the lock, unless there is no response."""
        if not self.gone:
            try:
                hold = await self.session.backend.renew(self.request.name, self.hold.token, _timeouts.LAST_RENEWAL_TIME)
                if _creation.differs(self.hold.created_at, hold.created_at):
                    self.lose_as_replaced()
            except RenewalRejected:  # the lock is still held
                pass
            except NotHeld as error:
                if not self._released:
                    self.lose(error)
            except SemaError:
                return
        confirmed.resolve(not self.gone)

    # Releasing.

    def keep_for(self, job: Future[Any]) -> None:
        """Make `release` take effect only when the job is done."""
        self._jobs += (job,)

    def release(self, *, blocking: bool = False, resume: bool = False) -> Promise[bool]:
        """Stop renewal and release the lock. `was_intact` is valid once the promise is done.

        With `blocking`, the first try may be made on the caller's thread. `resume` completes an interrupted call.
        """
        if self.acquired.inherited:
            self._released = True
            return DONE
        if self.kept:
            return DONE
        for job in self._jobs:
            if not job.done():
                self._release_after(job)
                return DONE
        self._read_clock()  # for the last time, because time after the release does not count
        self._released = True
        is_first_call = self._releasing.acquire(False)
        if not is_first_call and not resume:
            return DONE

        tried = DirectTry(resume)
        renewal_was_deferred = self._tried is not None and self._loop.withdraw(self._start_renewal)
        if self.detaches:
            return self._detach_in_background()
        if renewal_was_deferred and blocking:
            self._release_directly(tried)
        if not self._release_confirmed:
            return self._release_in_background(tried.maybe_applied)
        self.session.blocks.pop(self, None)
        self.ended.resolve(False)
        self._loop.failed.unsubscribe(self._end_without_loop)
        return DONE

    def _release_after(self, job: Future[Any]) -> None:
        must_stop = self.lost
        self.ended.resolve(must_stop)  # the job itself may be waiting for the end of the block
        self.on_renewal = None
        self._warns_of_job = True
        job.add_done_callback(lambda _: self.release())

    def _warn_of_job(self) -> None:
        self._warns_of_job = False
        text = "%r stays held, because a thread that its block has started still runs: make it return, or set at_most"
        _log.log(logging.WARNING, text, self.request.name)

    def _release_directly(self, tried: DirectTry) -> None:
        fast_path = self.session.fast_path
        if fast_path and not self._lapsed and self._loop.can_wait() and fast_path.ready():
            self._release_confirmed = fast_path.try_release(self.request.name, self.hold.token, tried)

    def _patience(self) -> float:
        """Return how long the end of a block waits for the cluster."""
        if not self._lapsed:
            return _timeouts.RELEASE_PATIENCE
        return _timeouts.OUTAGE_PATIENCE if self._cause else _timeouts.LAPSED_PATIENCE

    def _release_in_background(self, retry: bool) -> Promise[bool]:
        patience = self._patience()
        released = _io_thread.clean_up(partial(self._release, retry), patience)
        released.subscribe(partial(self._end_block, released, patience))
        return released

    def _end_block(self, released: Promise[bool], patience: float) -> None:
        self.session.blocks.pop(self, None)
        if not released.result() and patience == _timeouts.RELEASE_PATIENCE:
            _log.log(logging.WARNING, "could not release %r yet, retrying in the background", self.request.name)

    async def _release(self, retry: bool) -> None:
        self._stop_renewal()
        if self._ended_by:
            return
        name = self.request.name
        within = min(max(self._ttl, _timeouts.RELEASE_PATIENCE), _timeouts.MAX_RELEASE_TIME)
        try:
            self._release_confirmed = await self.session.backend.release(name, self.hold.token, within, retry)
        except NotHeld as error:
            self.lose(error)
        except Exception as error:
            _log.log(logging.WARNING, "could not release %r, which will expire: %s", name, error)
        finally:
            self._free_permits()

    def _detach_in_background(self) -> Promise[bool]:
        detached = _io_thread.clean_up(self._detach, _timeouts.RELEASE_PATIENCE)
        detached.subscribe(lambda: self.session.blocks.pop(self, None))
        return detached

    async def _detach(self) -> None:
        self._stop_renewal()
        try:
            if not self.lost:
                await self._renew_last()
        except RenewalRejected as error:
            self._warn_of_expiry(error)
        except NotHeld as error:
            self.lose(error)
        except Exception as error:
            self._warn_of_expiry(error)
        finally:
            self._free_permits()

    async def _renew_last(self) -> None:
        """Give the next step a full TTL in which to resume the lock."""
        assert self.grant
        hold = await self.session.backend.renew(self.request.name, self.hold.token, _timeouts.LAST_RENEWAL_TIME)
        if _creation.differs(self.hold.created_at, hold.created_at):
            self.lose_as_replaced()
            return
        self.grant = replace(self.grant, hold=replace(hold, terms=self.request.terms))
        if hold.cutoff and hold.cutoff.reason is CutoffReason.REVOKED:
            self._warn_of_expiry(describe_cutoff(hold.cutoff.reason))

    def _warn_of_expiry(self, cause: object) -> None:
        _log.log(logging.WARNING, "%r may not last until it is resumed: %s", self.request.name, cause)

    def abandon(self) -> Promise[bool]:
        """Cancel the acquire, or undo it if it has succeeded, so that no minimum hold time applies."""
        self._released = True
        self.session.blocks.pop(self, None)
        has_failed = self.acquired.done and not self.grant  # the session has cleaned up after that
        if has_failed or self.inherited:
            return DONE
        self.acquired.cancel()
        return _io_thread.clean_up(self._abandon, _timeouts.UNDO_PATIENCE)

    async def _abandon(self) -> None:
        await self.acquired
        self._stop_renewal()
        if self.grant and not self.detaches:
            await self.session.undo(self.request, self.grant.attempt)
            self._free_permits()
        elif self._tried and self._tried.attempt:
            await self.session.undo(self.request, self._tried.attempt)
        if not self.cleanup.done:
            await self.cleanup

    def _free_permits(self) -> None:
        if self.grant:
            _queue.release(self.session.backend, self.request, self.grant.attempt)
