"""Keeps the locks of a task while a job in an executor runs, although the task no longer waits for it.

`asyncio.to_thread` and `sync_to_async` call the loop's `run_in_executor`. A cancellation ends the wait, but not the job.
asyncio has no way to list such jobs, so this module wraps that method in each loop whose tasks hold locks.
"""

import asyncio
import socket
import sys
import weakref
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextlib import suppress
from functools import partial
from typing import Any

from semanode._blocks import _caller
from semanode._blocks._caller import Entry

Run = Callable[..., asyncio.Future[Any]]
"""The method `run_in_executor` of a loop."""


def observe(loop: asyncio.AbstractEventLoop) -> None:
    """Record the jobs that start under a lock in this loop."""
    if not isinstance(loop.run_in_executor, _Observer):
        with suppress(TypeError):  # a loop that is implemented in C may have no attributes
            vars(loop)["run_in_executor"] = _Observer(loop)


def keep_for_jobs(entry: Entry) -> None:
    """Make the release of an entry's lease wait for the jobs that its work has abandoned.

    If the work has succeeded, a job whose wait was not cancelled runs in the background on purpose.
    """
    has_failed = sys.exception() not in (None, entry.earlier_error)
    was_interrupted = has_failed or entry.lease.lost
    for job, wait in entry.jobs.copy().items():
        if was_interrupted or wait.cancelled():
            entry.lease.keep_for(job)


class _Observer:
    """Replaces `run_in_executor` in one loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = weakref.ref(loop)  # a cycle would delay the loop's finalizer
        self._earlier: Run | None = vars(loop).get("run_in_executor")
        """The wrapper of another library."""

    def __call__(self, executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        loop = self._loop()
        assert loop
        run: Run = self._earlier or partial(type(loop).run_in_executor, loop)
        entries = [entry for entry in _caller.kept_by_threads() if entry.caller.task]
        if not entries or _is_lookup(loop, func):
            return run(executor, func, *args)

        if executor is None:
            job, wait = _start_in_default_executor(run, func, args)
        else:
            job, wait = _start_in(executor, run, func, args)
        for entry in entries:
            entry.jobs[job] = wait
        job.add_done_callback(partial(_forget, entries))
        return wait


def _is_lookup(loop: asyncio.AbstractEventLoop, func: Callable[..., Any]) -> bool:
    """Report whether the loop resolves an address. That can hang for long, and changes nothing."""
    in_debug_mode = getattr(loop, "_getaddrinfo_debug", None)
    return func in (socket.getaddrinfo, socket.getnameinfo, in_debug_mode)


def _forget(entries: list[Entry], job: Future[Any]) -> None:
    for entry in entries:
        entry.jobs.pop(job, None)


class _Recorder(Executor):
    """Passes one job to an executor unchanged, and keeps its future."""

    job: Future[Any]

    def __init__(self, executor: Executor) -> None:
        self._executor = executor

    def submit(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        self.job = self._executor.submit(function, *args, **kwargs)
        return self.job


def _start_in(
    executor: Executor, run: Run, func: Callable[..., Any], args: tuple[Any, ...]
) -> tuple[Future[Any], asyncio.Future[Any]]:
    """Return a future that is done when the function can no longer run, and the future that the caller awaits."""
    recorder = _Recorder(executor)
    wait = run(recorder, func, *args)
    return recorder.job, wait


def _start_in_default_executor(
    run: Run, func: Callable[..., Any], args: tuple[Any, ...]
) -> tuple[Future[Any], asyncio.Future[Any]]:
    """Like `_start_in`. A loop does not expose its default executor, so the function itself reports its end."""
    job: Future[None] = Future()

    def work() -> Any:
        if not job.set_running_or_notify_cancel():
            return None
        try:
            return func(*args)
        finally:
            job.set_result(None)

    wait = run(None, work)
    wait.add_done_callback(lambda _: job.cancel())  # this affects only a job that has not started
    return job, wait
