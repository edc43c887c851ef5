"""Finds the tasks that wait for a job in an executor, through asyncio's call graph."""

import asyncio
from typing import Any

Tasks = set[asyncio.Task[Any]]


class JobWait:
    """The future that `run_in_executor` has just returned, and the tasks that await it.

    asyncio forgets a waiter as soon as it stops waiting, which is before its block ends. The waiters are therefore
    recorded when the job begins. A task that joins them later is noticed only if it cancels the wait.
    """

    def __init__(self, future: asyncio.Future[Any], loop: asyncio.AbstractEventLoop) -> None:
        self._future = future
        self._starter = asyncio.current_task(loop)
        # A `gather` whose other task has just failed forgets its waiter before the next iteration of the loop.
        self._waiters_of_starter = _waiters(self._starter) if self._starter else set()
        self._first_waiters: Tasks = set()
        loop.call_soon(self._record_waiters)  # the starter can await the future only after this call

    def _record_waiters(self) -> None:
        self._first_waiters = _waiters(self._future)

    def is_awaited_by(self, task: asyncio.Task[Any]) -> bool:
        """Report whether a task awaits the job now. A task counts as awaiting all tasks of its open `TaskGroup`."""
        return task in _waiters(self._future)

    def was_awaited_by(self, task: asyncio.Task[Any]) -> bool:
        """Report whether a task has awaited the job from its start, directly or through other tasks."""
        waiters = self._first_waiters | _waiters(self._future)
        if self._starter in waiters:  # otherwise the starter has left the job in the background
            waiters |= self._waiters_of_starter
        return task in waiters

    def was_cancelled(self, observer: asyncio.Task[Any]) -> bool:
        """Report whether the wait was cancelled. `observer` is running, so its own cancellations do not count."""
        if self._future.cancelled():
            return True
        # asgiref shields the future, and cancels it only when the cancelled task runs again.
        return any(task.cancelling() for task in _waiters(self._future) - {observer})


def _waiters(future: asyncio.Future[Any]) -> Tasks:
    """Return the tasks that wait for a future now, directly or through other tasks."""
    try:
        graph = asyncio.capture_call_graph(future, limit=0)
    except RecursionError:  # tasks wait for each other in a cycle, so assume that any task may be a waiter
        return asyncio.all_tasks(future.get_loop())
    tasks: Tasks = set()
    pending = list(graph.awaited_by) if graph else []
    while pending:
        waiter = pending.pop()
        pending += waiter.awaited_by
        if isinstance(waiter.future, asyncio.Task):
            tasks.add(waiter.future)
    return tasks
