"""The I/O thread: one per process, with an event loop that runs all requests and renewals.

Locks are therefore renewed while the program's own event loop is blocked, and one client serves any number of threads,
greenlets and event loops. The I/O thread never runs code of the program, so the program cannot delay a loss report.
"""

from __future__ import annotations

import asyncio
import atexit
import contextvars
import logging
import os
import sys
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from semanode._runtime import _clock, _log, _native, _process
from semanode._runtime._alarms import Alarms
from semanode._runtime._promise import Promise
from semanode._runtime._timeouts import EXIT_PATIENCE, IDLE_PATIENCE, SWEEP_INTERVAL

T = TypeVar("T")


class _Loop(asyncio.SelectorEventLoop):
    """An event loop that ignores the program's loop policy, monkey patches and frozen clocks."""

    def __init__(self) -> None:
        self.selector = _native.selectors.DefaultSelector()
        super().__init__(self.selector)
        self.set_debug(False)
        self.thread_id = 0
        self.jobs: set[Job[Any]] = set()  # asyncio keeps only weak references to tasks
        self.cleanups: set[Job[None]] = set()
        self._deferred: dict[Callable[[], object], float] = {}
        self._sweeping = False
        self._wakeups, self._woken_after = 0, -1
        self.alarms = Alarms()
        """One for each lease that is being renewed."""

    def time(self) -> float:
        return _clock.monotonic()

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        _log.log(logging.ERROR, "internal error: %s", context["message"], error=context.get("exception"))

    def _make_self_pipe(self) -> None:
        """Replace the sockets that wake the loop, because other threads cannot safely write to cooperative ones."""
        super()._make_self_pipe()  # type: ignore[misc]
        for name in ("_ssock", "_csock"):
            setattr(self, name, _native.Socket(fileno=getattr(self, name).detach()))

    def _write_to_self(self) -> None:
        """Wake the loop once for a burst of calls. The write is recorded last, because a signal may prevent it."""
        if (wakeups := self._wakeups) != self._woken_after:
            super()._write_to_self()  # type: ignore[misc]
            self._woken_after = wakeups

    def _read_from_self(self) -> None:
        super()._read_from_self()  # type: ignore[misc]
        self._wakeups += 1

    def submit(self, function: Callable[[], object]) -> None:
        """Run a function on the I/O thread, without the caller's context variables."""
        self.call_soon_threadsafe(function, context=contextvars.Context())

    def defer(self, function: Callable[[], object], delay: float) -> None:
        """Run a function on the I/O thread after a delay. A series of calls wakes the thread once per sweep."""
        self._deferred[function] = self.time() + delay
        if not self._sweeping:
            self.submit(self._schedule_sweep)

    def withdraw(self, function: Callable[[], object]) -> bool:
        """Cancel a deferred function. Report whether it was still pending, in which case it never runs."""
        return self._deferred.pop(function, None) is not None

    def _schedule_sweep(self) -> None:
        if not self._sweeping:
            self._sweeping = True
            self.call_later(SWEEP_INTERVAL, self._sweep)

    def _sweep(self) -> None:
        self._sweeping, now = False, self.time()  # cleared first, so that a concurrent `defer` is never missed
        for function, due in self._deferred.copy().items():
            if due <= now and self.withdraw(function):
                self.call_soon(function)
        if self._deferred:
            self._schedule_sweep()

    def is_idle(self) -> bool:
        """Report whether the I/O thread sleeps in its selector, with no callback to run."""
        frame = sys._current_frames().get(self.thread_id)
        return frame is not None and frame.f_code.co_name == "select" and not self._ready  # type: ignore[attr-defined]

    def run(self) -> None:
        self.thread_id = _native.get_ident()
        self.run_forever()
        self.close()


_loops: dict[_process.Process, _Loop] = {}
"""The loops of ancestors stay here. Finalizing one would change a selector that the ancestor still uses."""


def loop() -> _Loop:
    """Return the loop of this process. The first call starts the thread."""
    process = _process.current()
    if process not in _loops:
        new = _Loop()
        _native.start_hidden_thread(new.run, ())
        if _loops.setdefault(process, new) is not new:  # another thread was faster
            new.submit(new.stop)
    return _loops[process]


def can_wait() -> bool:
    """Report whether the caller may wait for the I/O thread.

    It must not if it is a finalizer that runs on that thread, or after the interpreter has stopped the thread.
    """
    return not sys.is_finalizing() and loop().thread_id != _native.get_ident()


class _IOPromise(Promise[T]):
    """A result of the I/O thread. In uWSGI's master process, `wait` also waits until that thread is idle.

    uWSGI forks without resetting the GIL. If the thread is waiting for the GIL at that moment, the worker later hangs.
    """

    __slots__ = ()

    def wait(self, timeout: float | None = None) -> bool:
        if super().wait(timeout) and _process.is_uwsgi_master():
            deadline = _clock.monotonic() + IDLE_PATIENCE
            while not loop().is_idle() and _clock.monotonic() < deadline:
                Promise().wait(0.001)  # a sleep that ignores a patched time module
        return self.done


class Job(_IOPromise[T]):
    """A coroutine function that runs on the I/O thread, and its result. Any thread may start or cancel one."""

    __slots__ = ("_loop", "_task", "_work")

    def __init__(self, work: Callable[[], Awaitable[T]]) -> None:
        super().__init__()
        self._work = work
        self._loop = loop()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> Job[T]:
        self._loop.submit(self._start)
        return self

    def skip(self, result: T) -> None:
        """Finish a job that was not started."""
        del self._work
        self.resolve(result)

    def cancel(self) -> None:
        """Cancel the work. The job is done when the work has finished unwinding."""
        if not self.done and not self.inherited:
            self._loop.submit(self._cancel)

    @property
    def inherited(self) -> bool:
        """Whether a fork copied this job into a process in which it does not run."""
        return self._loop is not _loops.get(_process.current())

    def _start(self) -> None:
        self._loop.jobs.add(self)
        self._task = self._loop.create_task(self._run())

    def _cancel(self) -> None:
        if self._task:
            self._loop.call_soon(self._task.cancel)  # after its first step, so that _run sees the cancellation
        else:  # the caller was interrupted before it started the job
            self.reject(asyncio.CancelledError())

    async def _run(self) -> None:
        # The result is set here and not in a done callback, which would cost another iteration of the loop.
        try:
            self.resolve(await self._work())
        except BaseException as error:
            self.reject(error)
        finally:
            self._loop.jobs.discard(self)
            self._task = None
            del self._work


def clean_up(work: Callable[[], Awaitable[None]], patience: float) -> Promise[bool]:
    """Run work that must finish even if its caller does not wait. The work must have its own time limit.

    The promise resolves with True when the work has finished, or with False after `patience` seconds.
    """
    io = loop()
    finished: Promise[bool] = _IOPromise()

    async def run() -> None:
        timer = io.call_later(patience, finished.resolve, False)
        try:
            await work()
        except Exception as error:
            _log.log(logging.ERROR, "internal error during cleanup", error=error)
        finally:
            timer.cancel()
            io.cleanups.discard(job)
            finished.resolve(True)

    job = Job(run)
    io.cleanups.add(job)
    job.start()
    return finished


@atexit.register
def _finish_cleanups() -> None:
    if io := _loops.get(_process.current()):
        deadline = _clock.monotonic() + EXIT_PATIENCE
        for job in list(io.cleanups):
            job.wait(deadline - _clock.monotonic())


def _close_inherited_files() -> None:
    _native.close_sockets()
    for inherited in _loops.values():
        inherited.selector.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited_files)
