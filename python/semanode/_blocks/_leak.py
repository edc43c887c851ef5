"""Detects a held lock that no code can release any more. It never releases the lock."""

from __future__ import annotations

import asyncio
import inspect
import logging
import time
import weakref

from semanode._blocks import _garbage
from semanode._blocks._caller import Caller, Entry
from semanode._blocks._garbage import Neighborhood
from semanode._blocks._loss import CancelOnLoss
from semanode._leases._lease import Lease
from semanode._leases._session import Session
from semanode._runtime import _clock, _log, _native, _process, _timeouts

LOCK = "its Lock object is unreachable: call release() in a finally clause, or use a with block"
GENERATOR = "the generator with its block was abandoned without being closed: close it, or set at_most"
COROUTINE = "the coroutine with its block can never resume: keep a reference to its task and cancel it, or set at_most"

_paused_until: dict[_process.Process, float] = {}
"""The time of `_clock.monotonic` before which a process starts no further search."""


class LeakSearch:
    """Searches for a leak of one lease, at growing intervals."""

    def __init__(self, entries: weakref.ref[set[Entry]]) -> None:
        self.cause = ""
        """Why the lock cannot be released, and the fix, once two searches in a row have found a leak."""
        self._entries = entries
        self._suspected = False
        self._running = False
        self._next_age = 0.0

    def start_if_due(self, age: float) -> None:
        """Start a search in the background, given how long the lock has been held. Only the I/O thread calls this."""
        if self.cause or self._running or not _garbage.SUPPORTED:
            return
        too_early = age < self._next_age or _is_paused()
        if too_early and not self._suspected:
            return
        self._next_age = age + min(age, _timeouts.MAX_LEAK_SEARCH_INTERVAL)
        self._running = True
        _pause(_timeouts.LEAK_SEARCH_PATIENCE)
        try:  # the search may drop the last reference to an object, whose finalizer must not run on the I/O thread
            _native.start_thread(self._search)
        except RuntimeError:  # the process is exiting, or has too many threads
            self._running = False

    def _search(self) -> None:
        began = time.thread_time()
        try:
            cause = find_cause(self._entries)
        except Exception as error:  # for example, an audit hook rejects the functions of `gc`
            _log.log(logging.DEBUG, "could not search for a leaked lock: %s", error)
            cause = ""
        # A single finding may be a block that is unwinding, or an object that was moving between threads.
        if self._suspected:
            self.cause = cause
        self._suspected = bool(cause)
        cost = time.thread_time() - began
        _pause(cost / _timeouts.LEAK_SEARCH_CPU_SHARE)
        self._running = False


def _pause(seconds: float) -> None:
    _paused_until[_process.current()] = _clock.monotonic() + seconds


def _is_paused() -> bool:
    return _clock.monotonic() < _paused_until.get(_process.current(), 0.0)


def find_cause(entries: weakref.ref[set[Entry]]) -> str:
    """Return why one of the open entries of a lease can never end, or "" if all of them may."""
    if entries() is None:  # the collector has freed them
        return LOCK
    candidates = list(filter(None, map(_examine, list(entries() or ()))))
    while candidates:
        neighborhood, cause = candidates.pop()
        if cause is GENERATOR:  # a frame has no reference to its generator
            neighborhood.add_referrers()
        if neighborhood.is_garbage():
            return cause
    return ""


def _examine(entry: Entry) -> tuple[Neighborhood, str] | None:
    """Return the surroundings of the object that an entry needs in order to end, and the cause if that is garbage."""
    statement = entry.statement
    frame = entry.frame
    exit_method = statement.exit_method() if statement else None
    if not exit_method or not frame:
        cause = LOCK
    elif frame.f_code.co_flags & (inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR):
        cause = GENERATOR
    elif frame.f_code.co_flags & inspect.CO_COROUTINE:
        cause = COROUTINE
    else:  # a plain function always leaves its block
        return None
    target = entry.lock if cause is LOCK else exit_method
    # The client's own records refer to tasks and entries, but never resume or release them.
    neighborhood = Neighborhood(
        target, excluded=(Lease, Session, asyncio.AbstractEventLoop), weak=(Caller, CancelOnLoss)
    )
    if entry.caller.greenlet is not None:
        neighborhood.add(entry.caller.greenlet)
    if entry.caller.task:
        neighborhood.add(entry.caller.task)
        neighborhood.add(entry.caller.thread.task_entries, weak=True)
    return neighborhood, cause
