"""Leader election: the thread or task that runs a candidate's terms."""

import asyncio
import logging
from collections.abc import Callable
from contextvars import Context
from typing import Any

from semanode._blocks._caller import running_loop
from semanode._errors import Denied, InvalidRequest, Unauthenticated
from semanode._leases._deadline import Deadline
from semanode._lifecycle import Lifecycle
from semanode._lock import Lock, Template
from semanode._runtime import _io_thread, _log, _process, _timeouts
from semanode._term import Term
from semanode._wording import ELECTION


class Election(Lifecycle):
    """One candidate's part in a leader election. `Client.campaign` creates one.

    Use it with `with`, with `async with`, or through `start` and `close`. Its terms never overlap. The campaign
    continues through outages and errors of `lead`, which are logged. It ends permanently when it or its client is
    closed, when `lead` calls `sys.exit`, or at a failure that no retry can fix, such as a missing permission.

    Rejected credentials end the campaign only in its first 15 s, and only if it has had no term yet. Otherwise, the
    candidate logs the rejection and retries.
    """

    _wording = ELECTION

    def __init__(self, template: Lock, lead: Callable[[Lock], Any]) -> None:
        unused_warning = "an election from Client.campaign never started: enter its block, or call start()"
        super().__init__(Template.of(template), lead, unused_warning)
        self._lead = lead
        self._warned_in: _process.Process | None = None
        """The forked process that has logged the warning of `is_leader`."""
        self._term: Term | None = None
        self._probation = Deadline.after(None)
        """Until then, rejected credentials end the campaign. Afterwards, they may be in the middle of a rotation.

        Only a term proves that they have worked, and a standby may never have one. Wrong ones are rejected at once.
        """

    def __repr__(self) -> str:
        return f"<Election {self._name!r}>"

    def is_leader(self) -> bool:
        """Report whether this candidate leads now. Any thread may call this. It reads the clock and sends nothing."""
        if self._is_inherited():
            self._warn_of_fork()
            return False
        term = self._term
        return term is not None and term.is_leading()

    def _launch(self) -> None:
        self._probation = Deadline.after(_timeouts.CAMPAIGN_PROBATION)
        super()._launch()

    def _term_of_caller(self) -> Term | None:
        term = self._term
        return term if term and term.encloses_caller() else None

    def _warn_of_fork(self) -> None:
        process = _process.current()
        if self._warned_in == process:
            return
        self._warned_in = process
        text = "election %r was started before a fork, so this process never leads: start it in each worker instead"
        # Under gevent, `_log` would keep the message until this process waits for the client, which it may never do.
        logging.getLogger("semanode").warning(text, self._name)

    # The steps that threads and tasks share.

    def _new_term(self) -> Term:
        # With a lock object of its own, work that outlives a term never sees the token of the next one.
        lock = Lock(self._template.client, self._template.options)
        self._term = Term(lock, self._closed, self._wording)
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
            _log.log(logging.WARNING, self._wording.fill("{subject} %r: retrying: %s"), self._name, error)
            return False
        self._probation = Deadline.after(0)
        return True

    def _is_permanent(self, error: Exception) -> bool:
        credentials_never_worked = isinstance(error, Unauthenticated) and not self._probation.passed()
        io_thread_has_failed = _io_thread.loop().failed.done
        return isinstance(error, (InvalidRequest, Denied)) or credentials_never_worked or io_thread_has_failed

    # In a thread.

    def _run(self) -> None:
        while not self._is_over():
            next_request = Deadline.after(_timeouts.CAMPAIGN_INTERVAL)
            Context().run(self._run_term)
            self._closed.wait(next_request.left())

    def _run_term(self) -> None:
        term = self._new_term()
        try:
            term.request().wait()
            if self._take_office(term):
                term.lead(self._lead)
        finally:
            term.end().wait()

    # In a task.

    async def _run_async(self) -> None:
        while not self._is_over():
            next_request = Deadline.after(_timeouts.CAMPAIGN_INTERVAL)
            await self._supervise(asyncio.create_task(self._run_term_async(), context=Context()))
            await self._pause(next_request.left())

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
