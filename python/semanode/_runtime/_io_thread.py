"""The I/O thread: one per process, with an event loop that runs all requests and renewals.

Locks are therefore renewed while the program's own event loop is blocked, and one client serves any number of threads,
greenlets and event loops. The I/O thread never runs code of the program, so the program cannot delay a loss report.
"""

import asyncio
import atexit
import logging
import os
import sys
from collections.abc import Awaitable, Callable
from functools import partial

from semanode._runtime import _clock, _log, _native, _process
from semanode._runtime._loop import FAILED, Loop
from semanode._runtime._promise import Promise
from semanode._runtime._timeouts import EXIT_PATIENCE, IDLE_PATIENCE

_loops: dict[_process.Process, Loop] = {}
"""The loops of ancestors stay here. Finalizing one would change a selector that the ancestor still uses."""


def loop() -> Loop:
    """Return the loop of this process. The first call starts the thread."""
    process = _process.current()
    if process not in _loops:
        new = Loop()
        _native.start_hidden_thread(new.run, ())
        if _loops.setdefault(process, new) is not new:  # another thread was faster
            new.submit(new.stop)
    return _loops[process]


def can_wait() -> bool:
    """Return `Loop.can_wait` for this process. An exiting interpreter could not start the thread."""
    return not sys.is_finalizing() and loop().can_wait()


class _IOPromise[T](Promise[T]):
    """A result of the I/O thread. In uWSGI's master process, `wait` also waits until that thread is idle.

    uWSGI forks without resetting the GIL. If the thread is waiting for the GIL at that moment, the worker later hangs.
    """

    __slots__ = ()

    def wait(self, timeout: float | None = None) -> bool:
        if super().wait(timeout) and _process.is_uwsgi_master():
            _wait_until_idle()
        return self.done


def _wait_until_idle() -> None:
    deadline = _clock.monotonic() + IDLE_PATIENCE
    while not loop().is_idle() and _clock.monotonic() < deadline:
        Promise().wait(0.001)  # a sleep that ignores a patched time module


class Job[T](_IOPromise[T]):
    """A coroutine function that runs on the I/O thread, and its result. Any thread may start or cancel one."""

    __slots__ = ("_task", "_work", "loop")

    def __init__(self, work: Callable[[], Awaitable[T]]) -> None:
        super().__init__()
        self.loop = loop()
        self._work = work
        """It is deleted at the end, because it often refers to the owner of the job."""
        self._task: asyncio.Task[None] | None = None

    def start(self) -> Job[T]:
        self.loop.failed.subscribe(self._fail)
        if not self.loop.failed.done:
            self.loop.submit(self._start)
        return self

    def skip(self, result: T) -> None:
        """Finish a job that was not started."""
        del self._work
        self.resolve(result)

    def cancel(self) -> None:
        """Cancel the work. The job is done when the work has finished unwinding."""
        if not self.done and not self.inherited:
            self.loop.submit(self._cancel)

    @property
    def inherited(self) -> bool:
        """Whether a fork copied this job into a process in which it does not run."""
        return self.loop is not _loops.get(_process.current())

    def _start(self) -> None:
        self._task = asyncio.Task(self._run(), loop=self.loop)
        self.loop.tasks.add(self._task)

    def _cancel(self) -> None:
        if self._task:
            self.loop.call_soon(self._task.cancel)  # after its first step, so that _run sees the cancellation
        else:  # the caller was interrupted before it started the job
            self.reject(asyncio.CancelledError())
            self.loop.failed.unsubscribe(self._fail)

    def _fail(self) -> None:
        error = RuntimeError(FAILED)
        error.__cause__ = self.loop.failed.result()
        self.reject(error)

    async def _run(self) -> None:
        # The result is set here and not in a done callback, which would cost another iteration of the loop.
        try:
            self.resolve(await self._work())
        except BaseException as error:
            self.reject(error)
        finally:
            self._forget_work()

    def _forget_work(self) -> None:
        self.loop.failed.unsubscribe(self._fail)
        if self._task:
            self.loop.tasks.discard(self._task)
        self._task = None
        del self._work


def clean_up(work: Callable[[], Awaitable[None]], patience: float) -> Promise[bool]:
    """Run work that must finish even if its caller does not wait. The work must have its own time limit.

    The promise resolves with True when the work has finished, or with False after `patience` seconds.
    """
    cleanup = _Cleanup(work, patience)
    cleanup.loop.cleanups.add(cleanup)
    cleanup.start()
    return cleanup.in_time


def complete[T](work: Callable[[], Awaitable[T]]) -> Job[T]:
    """Like `clean_up`, but return the result of the work, however long that takes."""
    job = Job(work)
    job.loop.cleanups.add(job)
    job.subscribe(partial(job.loop.cleanups.discard, job))
    return job.start()


class _Cleanup(Job[None]):
    __slots__ = ("_patience", "in_time")

    def __init__(self, work: Callable[[], Awaitable[None]], patience: float) -> None:
        super().__init__(work)
        self._patience = patience
        self.in_time: Promise[bool] = _IOPromise()

    async def _run(self) -> None:
        timer = self.loop.call_later(self._patience, self.in_time.resolve, False)
        try:
            await self._work()
        except Exception as error:
            _log.log(logging.ERROR, "internal error during cleanup", error=error)
        finally:
            timer.cancel()
            self._forget_work()
            self._finish()

    def _fail(self) -> None:
        self._finish()  # the lock expires instead

    def _finish(self) -> None:
        self.loop.cleanups.discard(self)
        self.in_time.resolve(True)
        self.resolve(None)


@atexit.register
def _finish_cleanups() -> None:
    own = _loops.get(_process.current())
    if own:
        deadline = _clock.monotonic() + EXIT_PATIENCE
        for cleanup in list(own.cleanups):
            cleanup.wait(deadline - _clock.monotonic())


def _close_inherited_files() -> None:
    """Close the parent's sockets and selectors in a forked child.

    asyncio's own two wakeup sockets stay open, and lead only to each other. The only public way to close them is
    `loop.close()`, which rejects a loop that was running at the fork.
    """
    _native.close_sockets()
    for inherited in _loops.values():
        inherited.selector.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited_files)
