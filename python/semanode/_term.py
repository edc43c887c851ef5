"""One term of an election: the wait for the lock, the call of `lead`, and the release."""

import asyncio
import inspect
import logging
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial

from semanode._blocks import _caller, _executor
from semanode._blocks._cancel import CancelOnLoss
from semanode._errors import InvalidRequest, LockLost, StaleToken
from semanode._lock import Lock, _abandon_if_closed
from semanode._runtime import _log, _native
from semanode._runtime._promise import DONE, Promise
from semanode._wording import Wording

_NOTIFICATIONS = (LockLost, asyncio.CancelledError)


class Term:
    """A block of a lock that another thread can ask to end. Its creator must call `end`."""

    def __init__(self, lock: Lock, closed: Promise[None], wording: Wording) -> None:
        """`closed` resolves when the candidate leaves the election."""
        self._lock = lock
        self._closed = closed
        self._wording = wording
        self._entry = lock._new_entry(None, sys._getframe(1), blocking=False)
        self._canceller: CancelOnLoss | None = None
        self._has_begun = False
        self._loss_logged = _native.allocate_lock()
        """The first thread that notices the loss takes it."""
        self.lease = self._entry.lease
        self.lease.dismissal = wording.dismissed

    def is_leading(self) -> bool:
        return self._entry.active and not self.lease.lost

    def encloses_caller(self) -> bool:
        """Report whether the caller is `lead`, or has inherited its context."""
        return self._entry in _caller.in_context()

    def request(self) -> Promise[None]:
        """Join the queue. The promise is done after the grant, a failure, or the close of the election."""
        self._entry.open()
        if loop := _caller.running_loop():
            self.lease.acquired.subscribe(partial(_abandon_if_closed, loop, self.lease))
        self.lease.acquired.start()
        self._closed.subscribe(self._stop)
        return self.lease.acquired

    def begin(self) -> None:
        """Enter the lock, or raise the error of the request."""
        self._lock._activate(self._entry)
        self._has_begun = True
        self.lease.ended.subscribe(self._log_loss)  # `lead` may miss the loss and never return

    def lead(self, lead: Callable[[Lock], object]) -> None:
        result = None
        with self._logging_outcome():
            result = lead(self._lock)
        if inspect.iscoroutine(result):
            result.close()
            text = "{function} returned a coroutine: pass the async def itself, or a functools.partial of it"
            raise InvalidRequest(self._wording.fill(text), name=self._lock.name)

    async def lead_async(self, lead: Callable[[Lock], Awaitable[object]]) -> None:
        assert self._entry.caller.task
        self._canceller = CancelOnLoss(self.lease, self._entry.caller.task)
        with self._logging_outcome():
            await lead(self._lock)

    def disarm(self) -> None:
        """Prevent any further cancellation of `lead`."""
        if self._canceller:
            self._canceller.disarm()

    def end(self) -> Promise[bool]:
        """Release the lock, or undo the request if the term never began."""
        self._closed.unsubscribe(self._stop)
        self.disarm()
        if not self._has_begun:
            return self._lock._abandon(self._entry)
        if not self._entry.active:  # `lead` has released it
            return DONE
        return self._lock._leave(self._entry)

    def _stop(self) -> None:
        self.lease.acquired.cancel()
        self.lease.dismiss()

    @contextmanager
    def _logging_outcome(self) -> Iterator[None]:
        name = self._lock.name
        try:
            yield
        except SystemExit, KeyboardInterrupt, GeneratorExit:
            raise
        except BaseException as error:
            _executor.keep_for_jobs(self._entry)  # the error is no longer visible when the term ends
            if not self._is_expected(error):
                _log.log(logging.ERROR, self._wording.fill("{subject} %r: {function} has failed"), name, error=error)
        self._log_loss()  # `lead` may notice a loss before the I/O thread does

    def _log_loss(self) -> None:
        """Log the loss of the lock, at most once. The close of the election does not count as a loss."""
        if not self.lease.lost or self._closed.done:
            return
        is_first_call = self._loss_logged.acquire(False)
        if is_first_call:
            text = self._wording.fill("{subject} %r: {lost}: %s")
            _log.log(logging.WARNING, text, self._lock.name, self.lease.loss())

    def _is_expected(self, error: BaseException) -> bool:
        """Report whether `lead` had to stop, and its error contains nothing but that notification."""
        task = self._entry.caller.task
        was_cancelled = task is not None and task.cancelling() > 0
        if not self.lease.lost:
            return was_cancelled and isinstance(error, asyncio.CancelledError)
        if isinstance(error, BaseExceptionGroup):
            return all(self._is_expected(member) for member in error.exceptions)
        write_has_failed = isinstance(error, StaleToken)
        return isinstance(error, _NOTIFICATIONS) and not write_has_failed
