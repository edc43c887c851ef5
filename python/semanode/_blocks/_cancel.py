"""Cancels the task of an asynchronous block when its lock is lost.

The cancellation must arrive before the task can notice the loss in any other way. Otherwise the task would enter its
`finally` clause first, and be cancelled there. It is therefore requested as early as possible, and only once. A task
that polls can still notice the loss first. Its cancellation then waits until the end of the current lease, or until
the client learns that the cluster has ended the lock.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from semanode._blocks._caller import running_loop
from semanode._leases._lease import Canceller, Lease
from semanode._runtime import _clock
from semanode._runtime._promise import Promise


class CancelOnLoss:
    """Cancels the task of an `async with` block when its lock is lost, in the manner of `asyncio.timeout`."""

    __slots__ = ("_armed", "_earlier_cancellations", "_lease", "_timer", "cancelled", "task")

    def __init__(self, lease: Lease, task: asyncio.Task[Any]) -> None:
        self.task = task
        self.cancelled = False
        self._lease = lease
        self._earlier_cancellations = task.cancelling()
        self._armed = True
        self._timer: asyncio.TimerHandle | None = None
        lease.cancellers.append(self)
        lease.ended.subscribe(self.notify)

    @property
    def is_cancelling(self) -> bool:
        return self.task.cancelling() > self._earlier_cancellations

    @property
    def is_postponed(self) -> bool:
        return self._timer is not None and not self.cancelled

    def postpone(self, until: float) -> None:
        if self._timer is None and not self.cancelled:
            self._timer = self.task.get_loop().call_at(until, self._cancel_now)

    def cancel(self) -> None:
        if self._lease.lapsed or not self.is_postponed:
            self._cancel_now()

    def _cancel_now(self) -> None:
        if self._armed and not self.cancelled:
            self.cancelled = self.task.cancel(f"the lock {self._lease.request.name!r} was lost")

    def disarm(self) -> bool:
        """End the block. Return True if the task was cancelled because of the loss, and for no other reason."""
        cancelled = self._armed and self.cancelled
        self._armed = False
        if self._timer:
            self._timer.cancel()
        self._lease.ended.unsubscribe(self.notify)
        with suppress(ValueError):  # an earlier call has removed it
            self._lease.cancellers.remove(self)
        if not cancelled:
            return False
        remaining = self.task.uncancel()
        return remaining <= self._earlier_cancellations

    def notify(self) -> None:
        was_lost = self._lease.ended.result()
        if not was_lost:
            return
        loop = self.task.get_loop()
        # A task that cancels itself may end its block without an await, and `uncancel` undoes that only if
        # the task has no other cancellation.
        if loop is running_loop() and asyncio.current_task() is not self.task:
            _cancel_early(self._lease)
        _schedule(loop, partial(_cancel_blocks, self._lease))


def postpone_cancellation(lease: Lease) -> None:
    """Let a task that has just read a request to stop run its cleanup, for as long as its current lease lasts."""
    if lease.lapsed:
        return
    if cancellers := _of_current_task(lease):
        until = asyncio.get_running_loop().time() + lease.time_left
        for canceller in cancellers:
            canceller.postpone(until)


def is_postponed(lease: Lease) -> bool:
    """Report whether the calling task has read a request to stop, and has not been cancelled yet."""
    return any(canceller.is_postponed for canceller in _of_current_task(lease))


async def deliver_cancellation(lease: Lease) -> None:
    """Cancel the blocks of a lost lease now, and raise if that cancels the caller. Call this before reporting a loss."""
    caller = asyncio.current_task()
    if caller is None or not lease.lost:
        return
    earlier_cancellations = caller.cancelling()
    _cancel_early(lease)
    if caller.cancelling() > earlier_cancellations:  # the caller is a block's task, or such a task awaits it
        await _clock.sleep(0)


async def wait_for_end(ended: Promise[Any]) -> None:
    """Like `await ended`, but if the loop's own thread resolves the promise, the caller is scheduled at once.

    A promise notifies its newest subscriber first. A watcher in a `TaskGroup` therefore resumes before the block's task,
    which would cancel it.
    """
    loop = asyncio.get_running_loop()
    future: asyncio.Future[None] = loop.create_future()

    def finish() -> None:
        if not future.done():
            future.set_result(None)

    def wake() -> None:
        if loop is running_loop():
            finish()
        _schedule(loop, finish)

    try:
        ended.subscribe(wake)
        await future
    finally:
        ended.unsubscribe(wake)


def _cancel_early(lease: Lease) -> None:
    """Cancel the blocks ahead of the scheduled callback, unless the program is cancelling them already.

    After the program has cancelled all tasks, an election needs an iteration of the loop to disarm its canceller.
    """
    if not any(canceller.is_cancelling for canceller in _in_running_loop(lease)):
        _cancel_blocks(lease)


def _cancel_blocks(lease: Lease) -> None:
    """Cancel the nested blocks of a reentrant lock together, so that their task gets a single `CancelledError`."""
    for canceller in _in_running_loop(lease):
        canceller.cancel()


def _in_running_loop(lease: Lease) -> list[Canceller]:
    loop = running_loop()
    return [canceller for canceller in lease.cancellers.copy() if canceller.task.get_loop() is loop]


def _of_current_task(lease: Lease) -> list[Canceller]:
    return [canceller for canceller in _in_running_loop(lease) if canceller.task is asyncio.current_task()]


def _schedule(loop: asyncio.AbstractEventLoop, callback: Callable[[], None]) -> None:
    """Schedule a callback and wake the loop. Even its own thread must do that, because it may be in a signal handler."""
    with suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(callback)
