"""Leader election: a candidate's lifecycle, and the thread or task that runs its terms."""

from __future__ import annotations

import asyncio
import inspect
import logging
import threading
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import Any, Self

from semanode._blocks._caller import Caller, running_loop
from semanode._errors import Denied, InvalidRequest, Unauthenticated
from semanode._leases._deadline import Deadline
from semanode._leases._session import Session
from semanode._lock import Lock
from semanode._runtime import _io_thread, _log, _process, _timeouts
from semanode._runtime._promise import Promise
from semanode._runtime._results import Answer
from semanode._runtime._unused import UnusedWarning
from semanode._term import Term

_OWN_THREAD = (None, None)
"""Stands for the `Caller.runner` of a campaign that shares its thread with no other code."""


class Election:
    """One candidate's part in a leader election. `Client.campaign` creates one.

    Use it with `with`, with `async with`, or through `start` and `close`. Its terms never overlap. The campaign
    continues through outages and errors of `lead`, which are logged. It ends permanently when it or its client is
    closed, when `lead` calls `sys.exit`, or at a failure that no retry can fix, such as a missing permission.
    """

    def __init__(self, template: Lock, lead: Callable[[Lock], Any]) -> None:
        self._template = template
        self._name = template.name
        self._lead = lead
        self._closed: Promise[None] = Promise()
        self._ended: Promise[None] = Promise()
        self._process: _process.Process | None = None
        """The process that has started the campaign."""
        self._warned_in: _process.Process | None = None
        """The forked process that has logged the warning of `is_leader`."""
        self._runner: tuple[object, object] = _OWN_THREAD
        self._task: asyncio.Task[None] | None = None
        self._term: Term | None = None
        self._probation = Deadline.after(None)
        """Until then, rejected credentials end the campaign. Afterwards, they may be in the middle of a rotation.

        Only a term proves that they have worked, and a standby may never have one. Wrong ones are rejected at once.
        """
        self._unused = UnusedWarning("an election from Client.campaign never started: enter its block, or call start()")

    def __repr__(self) -> str:
        return f"<Election {self._name!r}>"

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self._stop()
        if _io_thread.can_wait():
            self.close().result()

    async def __aenter__(self) -> Self:
        return self.start()

    async def __aexit__(self, *_: object) -> None:
        self._stop()
        if running_loop() and _io_thread.can_wait():  # not if the garbage collector closes the coroutine
            await self.close()

    def start(self) -> Self:
        """Join the election, unless the campaign is running. An `async def lead` runs in the caller's event loop."""
        self._unused.disarm()
        if self._is_over():
            raise InvalidRequest("the election is closed: call campaign() again", name=self._name)
        if self._process:
            return self
        is_async = _is_coroutine_function(self._lead)
        if is_async and not running_loop():
            raise InvalidRequest("lead is a coroutine function: start the election in an event loop", name=self._name)

        self._process = _process.current()
        self._probation = Deadline.after(_timeouts.CAMPAIGN_PROBATION)
        if is_async:
            self._runner = Caller.current().runner
        blocks = self._template._client._session().blocks
        blocks[self] = self._runner
        self._ended.subscribe(lambda: blocks.pop(self, None))
        if is_async:
            self._start_task()
        else:
            self._start_thread()
        return self

    def is_leader(self) -> bool:
        """Report whether this candidate leads now. Any thread may call this. It reads the clock and sends nothing."""
        if self._is_inherited():
            self._warn_of_fork()
            return False
        term = self._term
        return term is not None and term.is_leading()

    def close(self) -> Answer[None]:
        """Leave the election. A leader is notified as for a loss, and keeps its lock until `lead` has ended.

        This takes effect at once. The result waits up to 20 s for the release, except inside `lead`. If the program
        exits without waiting for the result, the exit waits up to 2 s.
        """
        self._stop()
        return _Leaving(self)

    def wait(self) -> None:
        """Block until the campaign has ended, and raise the error that ended it, if any."""
        self._check_can_wait()
        if self._runner == Caller.current().runner and not self._ended.done:
            raise InvalidRequest("wait() would block the election's event loop: use wait_async()", name=self._name)
        self._ended.wait()
        self._ended.result()

    async def wait_async(self) -> None:
        """The same as `wait`, for coroutines. Cancelling it does not close the election."""
        self._check_can_wait()
        await self._ended
        self._ended.result()

    # The lifecycle.

    def _check_can_wait(self) -> None:
        if self._process != _process.current():
            raise InvalidRequest("the election was not started in this process: call start() first", name=self._name)
        if self._term_of_caller():
            raise InvalidRequest("lead cannot wait for its own election: use lock.lost", name=self._name)

    def _term_of_caller(self) -> Term | None:
        term = self._term
        return term if term and term.encloses_caller() else None

    def _is_inherited(self) -> bool:
        return self._process not in (None, _process.current())

    def _warn_of_fork(self) -> None:
        process = _process.current()
        if self._warned_in == process:
            return
        self._warned_in = process
        text = "election %r was started before a fork, so this process never leads: start it in each worker instead"
        # Under gevent, `_log` would keep the message until this process waits for the client, which it may never do.
        logging.getLogger("semanode").warning(text, self._name)

    def _is_over(self) -> bool:
        return self._closed.done or self._is_inherited()

    def _stop(self) -> None:
        self._unused.disarm()
        if not self._is_inherited():
            self._closed.resolve(None)

    def _end(self, error: BaseException | None = None) -> None:
        self._stop()
        if error is None:
            self._ended.resolve(None)
            return
        _log.log(logging.ERROR, "election %r: the campaign has ended: %s", self._name, error, error=error)
        self._ended.reject(error)

    # The steps that threads and tasks share.

    def _new_term(self) -> Term:
        # With a lock object of its own, work that outlives a term never sees the token of the next one.
        lock = Lock(self._template._client, self._template._options)
        self._term = Term(lock, self._closed)
        return self._term

    def _take_office(self, term: Term) -> bool:
        """Report whether a finished acquire has made this candidate the leader. Raise if no retry can succeed."""
        if self._is_over():
            return False
        try:
            term.begin()
        except Exception as error:
            if self._is_permanent(error):
                raise
            _log.log(logging.WARNING, "election %r: retrying: %s", self._name, error)
            return False
        self._probation = Deadline.after(0)
        return True

    def _is_permanent(self, error: Exception) -> bool:
        credentials_never_worked = isinstance(error, Unauthenticated) and not self._probation.passed()
        io_thread_has_failed = _io_thread.loop().failed.done
        return isinstance(error, (InvalidRequest, Denied)) or credentials_never_worked or io_thread_has_failed

    # In a thread.

    def _start_thread(self) -> None:
        try:
            threading.Thread(target=self._run, name="semanode-election", daemon=True).start()
        except RuntimeError:
            self._end()
            raise

    def _run(self) -> None:
        try:
            while not self._is_over():
                next_request = Deadline.after(_timeouts.CAMPAIGN_INTERVAL)
                Context().run(self._run_term)
                self._closed.wait(next_request.left())
        except BaseException as error:
            self._end(error)
        else:
            self._end()

    def _run_term(self) -> None:
        term = self._new_term()
        try:
            term.request().wait()
            if self._take_office(term):
                term.lead(self._lead)
        finally:
            term.end().wait()

    # In a task.

    def _start_task(self) -> None:
        self._task = asyncio.create_task(self._run_async(), name="semanode-election", context=Context())
        self._task.add_done_callback(self._after_task)

    def _after_task(self, task: asyncio.Task[None]) -> None:
        self._end(None if task.cancelled() else task.exception())

    async def _run_async(self) -> None:
        while not self._is_over():
            next_request = Deadline.after(_timeouts.CAMPAIGN_INTERVAL)
            await self._supervise(asyncio.create_task(self._run_term_async(), context=Context()))
            with suppress(TimeoutError):
                async with asyncio.timeout(next_request.left()):
                    await self._closed

    async def _supervise(self, task: asyncio.Task[None]) -> None:
        """Wait for the task of a term. Because the tasks are separate, `lead` cannot hide this one's cancellation."""
        while not task.done():
            try:
                await asyncio.wait([task])
            except asyncio.CancelledError:
                if self._term and task.cancelling():  # the program has cancelled all tasks, as `asyncio.run` does
                    self._term.disarm()
                self._stop()
        if task.cancelled():
            return
        if error := task.exception():
            self._end(error)

    async def _run_term_async(self) -> None:
        term = self._new_term()
        try:
            await term.request()
            if self._take_office(term):
                await term.lead_async(self._lead)
        finally:
            released = term.end()
            if running_loop():  # not if the garbage collector closes the coroutine
                await released


class _Leaving(Answer[None]):
    """The result of `Election.close`. It does not wait for a campaign that cannot end while its caller waits."""

    def __init__(self, election: Election) -> None:
        self._election = election
        was_started_here = election._process == _process.current()
        self._can_end = was_started_here and not election._term_of_caller()
        super().__init__(self._wait, delays_exit=True)

    def result(self) -> None:
        blocks_event_loop = self._election._runner == Caller.current().runner
        if not blocks_event_loop:
            super().result()

    async def _wait(self) -> None:
        if not self._can_end:
            return
        try:
            async with asyncio.timeout(_timeouts.RESIGN_PATIENCE):
                await self._election._ended
        except TimeoutError:
            text = "election %r: lead has not stopped after close, and keeps the lock until it returns"
            _log.log(logging.WARNING, text, self._election._name)


def close_all(session: Session) -> set[object]:
    """Close a session's elections without waiting. Return their keys in `Session.blocks` that enclose the caller."""
    enclosing: set[object] = set()
    for block in session.blocks.copy():
        if isinstance(block, Election):
            block._stop()
            if term := block._term_of_caller():
                enclosing |= {block, term.lease}
    return enclosing


def _is_coroutine_function(lead: Callable[..., object]) -> bool:
    return inspect.iscoroutinefunction(lead) or inspect.iscoroutinefunction(type(lead).__call__)
