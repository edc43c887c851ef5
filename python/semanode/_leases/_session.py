"""The state that the acquires of one client share."""

import asyncio
import logging
import os
import socket
from collections.abc import Awaitable

from semanode._attempts import Attempts
from semanode._backend import Attempt, Backend, DirectTry, FastPath, Outcome, Request
from semanode._leases import _queue
from semanode._leases._acquire import Acquire
from semanode._leases._deadline import Deadline
from semanode._leases._nesting import Nesting
from semanode._leases._renewer import Grant
from semanode._leases._waits import Waits
from semanode._model import Status
from semanode._runtime import _clock, _io_thread, _log, _timeouts
from semanode._runtime._promise import Promise

MAX_FIRST_TRIES = 512
"""More concurrent tries would keep the I/O thread so busy that they all time out, and the renewals with them."""


class Session:
    """The acquires of one client in one process. Only the I/O thread calls its methods, except `try_directly`.

    A method that fails or is cancelled leaves neither a lock nor a queue position behind.
    """

    def __init__(self, backend: Backend, fast_path: FastPath | None = None, attempts: Attempts | None = None) -> None:
        self.backend = backend
        self.fast_path = fast_path
        self.default_owner = f"{socket.gethostname()}:{os.getpid()}"
        self.attempts = attempts or Attempts()
        self.first_tries = asyncio.Semaphore(MAX_FIRST_TRIES)
        """Bounds the tries that precede a wait in the cluster's queue."""
        self.nesting = Nesting(backend)
        self.waits = Waits()
        self.wait_warnings = _log.RateLimit()
        self.leak_warnings = _log.RateLimit()
        self.blocks: dict[object, tuple[object, object]] = {}
        """The running elections and the leases of running or releasing blocks, each with its thread and greenlet.

        Any thread may use this.
        """
        self._busy = ("", 0.0)
        """The name that was refused last, and until when it counts as busy. Threads replace both at once."""

    def acquire(self, request: Request, deadline: Deadline, tried: DirectTry | None = None) -> Awaitable[Grant]:
        """Acquire a lock, or raise `LockHeld` at the deadline. After the deadline it only tries, without queueing.

        The caller must call `_queue.release` when the grant has ended.
        """
        return Acquire(self, request, deadline, tried).run()

    async def try_once(self, request: Request, deadline: Deadline) -> Grant | Outcome:
        """Make one attempt without waiting. The outcome of a refusal may have any status but ACQUIRED."""
        return await Acquire(self, request, deadline).try_once()

    def try_directly(self, request: Request, tried: DirectTry) -> Grant | None:
        """Try once on the caller's thread, and return a fresh grant that has no cutoff.

        After None the caller must pass `tried` to `acquire`, and after an exception it must undo `tried.attempt`.
        """
        if not self.fast_path or self._is_busy(request.name) or not self.fast_path.ready():
            return None
        if _queue.has_waiters(self.backend, request):
            return None

        tried.since = _clock.now()
        tried.attempt = attempt = self.attempts.begin()
        tried.outcome = outcome = self.fast_path.try_acquire(request, attempt, tried)
        if tried.not_held:  # the attempt is finished, so it must be neither repeated nor undone
            self.attempts.end(attempt)
            tried.attempt = None
        if not outcome:
            return None
        if outcome.status is Status.OWNED_BY_SOMEONE_ELSE:
            self._busy = (request.name, _clock.monotonic() + _timeouts.BUSY_TIME)
        if outcome.status is not Status.ACQUIRED or not outcome.hold:
            return None

        is_old = _clock.now() - tried.since > request.ttl.total_seconds() / 10
        if is_old or outcome.hold.cutoff:  # its renewal cannot be deferred
            return None
        self.attempts.end(attempt)
        return Grant(outcome.hold, tried.since, attempt)

    def _is_busy(self, name: str) -> bool:
        refused, until = self._busy
        return name == refused and _clock.monotonic() < until

    def undo(self, request: Request, attempt: Attempt) -> Promise[bool]:
        """Remove an attempt's queue position or lock, retrying for about as long as that lock could last."""
        # An undo needs no open attempt. One that outlived its acquire would keep restored copies from skipping numbers.
        self.attempts.end(attempt)
        return _io_thread.clean_up(lambda: self._undo(request, attempt), _timeouts.UNDO_PATIENCE)

    async def _undo(self, request: Request, attempt: Attempt) -> None:
        lifetime = max(request.ttl, request.terms.at_least).total_seconds()
        within = min(lifetime + _timeouts.CALL_TIME, _timeouts.MAX_UNDO_TIME)
        try:
            await self.backend.undo(request.name, attempt, within)
        except Exception as error:
            _log.log(logging.WARNING, "could not undo an acquire of %r, which will expire: %s", request.name, error)
