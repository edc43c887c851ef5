"""A result that threads, greenlets and asyncio tasks can wait for."""

import asyncio
import math
import threading
from _thread import LockType
from collections import deque
from collections.abc import Callable, Generator
from contextlib import suppress
from functools import partial
from typing import Any

from semanode._runtime import _clock, _green, _native

Callback = Callable[[], object]


class Promise[T]:
    """A result that one thread sets once.

    Unlike `concurrent.futures.Future` it contains no mutex. A mutex could be replaced by monkey patching, be inherited
    in the locked state by a fork, or be held by a thread that a signal handler has interrupted.
    """

    __slots__ = ("_callbacks", "_error", "_value", "done")
    _value: T

    def __init__(self) -> None:
        self.done = False
        self._error: BaseException | None = None
        self._callbacks: dict[Callback, None] = {}

    def resolve(self, value: T) -> None:
        """Set the result, unless there is one."""
        if not self.done:
            self._value = value
            self.done = True  # set last, because other threads read the result as soon as they see it
            if self._callbacks:
                self.notify()

    def reject(self, error: BaseException) -> None:
        """Set an error as the result, unless there is a result."""
        if not self.done:
            self._error = error
            self.done = True
            self.notify()

    def result(self) -> T:
        """Return the result of a promise that is done, or raise its error."""
        if self._error is not None:
            raise self._error
        return self._value

    def subscribe(self, callback: Callback) -> None:
        """Call a function once the promise is done. The function may run on the I/O thread, so it must not block."""
        self._callbacks[callback] = None
        if self.done:
            self.notify()

    def unsubscribe(self, callback: Callback) -> None:
        self._callbacks.pop(callback, None)

    def notify(self) -> None:
        """Call the remaining subscribers of a promise that is done."""
        while self._callbacks:
            try:
                callback, _ = self._callbacks.popitem()  # atomic, so only one thread gets each callback
            except KeyError:
                return
            callback()

    def wait(self, timeout: float | None = None) -> bool:
        """Block the calling thread or greenlet until the promise is done. Return False after a timeout."""
        if self.done:
            return True
        if timeout is not None:
            timeout = min(max(0.0, timeout), threading.TIMEOUT_MAX)
        if library := _green.library():
            self._block_greenlet(library, timeout)
        else:
            self._block_thread(math.inf if timeout is None else timeout)
        return self.done

    def _block_greenlet(self, library: _green.Library, timeout: float | None) -> None:
        relay = _green.relay(library)
        event = library.event()
        with relay.running():
            self._block(wake=lambda: relay.post(event.set), sleep=lambda: event.wait(timeout))

    def _block_thread(self, timeout: float) -> None:
        gate = _native.allocate_lock()
        gate.acquire()
        self._block(wake=gate.release, sleep=lambda: _acquire(gate, timeout))

    def _block(self, wake: Callback, sleep: Callback) -> None:
        try:
            self.subscribe(wake)
            sleep()
        finally:
            self.unsubscribe(wake)

    def __await__(self) -> Generator[Any]:
        """Wait until the promise is done. This always suspends the task. Cancelling it does not affect the promise."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[None] = loop.create_future()
        waker = getattr(_local, "waker", None)
        if not waker or waker.loop is not loop:
            waker = _Waker(loop)
            _local.waker = waker
        wake = partial(waker.wake, future)
        try:
            self.subscribe(wake)
            yield from future
        finally:
            self.unsubscribe(wake)


def _acquire(gate: LockType, timeout: float) -> None:
    """The main thread wakes every second, because a signal that arrives just before a wait does not interrupt it."""
    is_main_thread = _native.get_ident() == threading.main_thread().ident
    step = 1 if is_main_thread else threading.TIMEOUT_MAX
    while not gate.acquire(True, min(timeout, step)) and timeout > step:
        timeout -= step


class _Waker:
    """Completes the futures of an event loop from any thread, and wakes the loop once for a burst of them.

    A signal handler may raise anywhere in the loop's thread. Each drain is therefore requested twice, and a request
    counts for at most a second.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._futures: deque[asyncio.Future[None]] = deque()
        self._drains = 0
        self._requested = (-1, 0)
        """The number of drains and the second at the time of the latest request."""

    def wake(self, future: asyncio.Future[None]) -> None:
        self._futures.append(future)
        state = (self._drains, int(_clock.monotonic()))
        if state == self._requested:  # a drain is on its way
            return
        with suppress(RuntimeError):  # the loop is closed
            self.loop.call_soon_threadsafe(self._drain)
            self.loop.call_soon_threadsafe(self._drain)
        self._requested = state

    def _drain(self) -> None:
        self._drains += 1
        while self._futures:
            _finish(self._futures[0])
            self._futures.popleft()  # only now, so that the second drain repeats an interrupted step


def _finish(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


_local = _native.local()

DONE: Promise[bool] = Promise()
"""Stands for cleanup that was not needed."""
DONE.resolve(True)
