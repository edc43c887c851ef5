"""Finds out whether a block has abandoned its wait for a job in an executor.

asyncio's call graph has only the waits that are in progress. `gather`, `wait` and `shield` can stop waiting for an
unfinished future, so this module wraps the function with which they remove a waiter from the graph.
"""

import asyncio
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from semanode._blocks import _caller

Future = asyncio.Future[Any]
Task = asyncio.Task[Any]

_former_waiters: WeakKeyDictionary[Future, WeakSet[Task]] = WeakKeyDictionary()
"""For a future, the tasks under a lock that stopped waiting before it was done."""


def observe() -> None:
    """Record the waits that end early, in all event loops."""
    vars(asyncio.futures)["future_discard_from_awaited_by"] = _discard_waiter


def _discard_waiter(future: Future, waiter: Task | None, /) -> None:
    if waiter is None:
        return
    asyncio.future_discard_from_awaited_by(future, waiter)  # the package still exports the original
    if _is_pending(future) and _caller.in_context():
        _record(future, waiter)


def _is_pending(future: object) -> bool:
    return isinstance(future, asyncio.Future) and not future.done()


def _record(future: Future, waiter: Task) -> None:
    if future not in _former_waiters:
        _former_waiters[future] = WeakSet()
    if waiter in _former_waiters[future]:
        return
    _former_waiters[future].add(waiter)
    for child in getattr(future, "_children", ()):  # the graph does not link a `gather` to its arguments
        if _is_pending(child):
            _record(child, waiter)


def was_abandoned(wait: Future, holder: Task, *, was_interrupted: bool) -> bool:
    """Report whether the block of `holder`, which is ending, has awaited a future or cancelled the wait for it.

    A wait also counts if its task has ended, because asyncio does not record whether the block has awaited that task.
    A task that still runs in the background, or in a `TaskGroup` around the block, remains responsible for its waits.
    """
    if wait.cancelled():
        return True
    seen: set[Future] = {holder}  # the tasks that await the holder are outside the block
    pending = [wait]
    while pending:
        future = pending.pop()
        waiters = _current_waiters(future)
        former = set(_former_waiters.get(future, ()))
        all_former_have_ended = future in _former_waiters and all(task.done() for task in former)
        if holder in former or all_former_have_ended:
            return True

        # `as_completed`, and a `shield` inside another wait, remove their waiter only when the future is done.
        has_stopped = any(task.done() for task in waiters) or (was_interrupted and holder in waiters)
        if has_stopped and not _is_in_task_group(future):
            return True

        tasks = (waiters | former) - seen
        if any(task.cancelling() for task in tasks):  # asgiref cancels the future only when its task runs again
            return True
        seen |= tasks
        pending += tasks
    return False


def _current_waiters(future: Future) -> set[Task]:
    """Return the direct waiters. `asyncio.capture_call_graph` follows every path, which can take exponential time."""
    waiters = getattr(future, "_asyncio_awaited_by", None) or ()
    return {waiter for waiter in waiters if isinstance(waiter, asyncio.Task)}


def _is_in_task_group(future: Future) -> bool:
    """Report whether a `TaskGroup` of asyncio or anyio has the task. The graph shows the group's host as a waiter."""
    callbacks = getattr(future, "_callbacks", None) or ()
    names = (getattr(callback, "__qualname__", "") for callback, _ in callbacks)
    return any(name.startswith("TaskGroup.") for name in names)
