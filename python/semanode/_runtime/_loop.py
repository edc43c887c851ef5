"""The event loop of the I/O thread. It uses only the public interface of asyncio."""

import asyncio
import contextvars
import logging
import mmap
import sys
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from socket import SHUT_RDWR
from typing import Any

from semanode._runtime import _clock, _log, _native
from semanode._runtime._alarms import Alarms
from semanode._runtime._pacer import Pacer
from semanode._runtime._promise import Promise
from semanode._runtime._stalls import Stalls
from semanode._runtime._timeouts import MEMORY_RETRY, SWEEP_INTERVAL

Function = Callable[[], object]

FAILED = "the client's I/O thread has failed: restart the process"
REPORT_MEMORY = 256 * 1024
"""The bytes that must be free before a failure is reported. A report that runs out of memory is lost."""
FREE_THREADED = "free-threading" in sys.version
RESERVED_MEMORY = (128 if FREE_THREADED else 4) * 1024 * 1024
"""The address space that the thread keeps for that report. It is never written to, so it uses no physical memory.

The allocator of a free-threaded Python requests address space in much larger blocks.
"""


class _Selector(_native.selectors.DefaultSelector):
    """Records whether its loop is waiting for a socket or a timer, and when it could not run."""

    sleeping = False

    def __init__(self, stalls: Stalls) -> None:
        super().__init__()
        self._stalls = stalls

    def select(self, timeout: float | None = None) -> Any:
        self._stalls.expect_within(timeout)
        self.sleeping = timeout is None or timeout > 0
        try:
            return super().select(timeout)
        finally:
            self.sleeping = False
            self._stalls.expect_within(0)


class Loop(asyncio.SelectorEventLoop):
    """An event loop that ignores the program's loop policy, monkey patches and frozen clocks.

    Any thread may call `submit`, `defer` and `withdraw`. They wake the loop through sockets of its own: under gevent
    and eventlet those of asyncio are cooperative, and other threads cannot safely write to them.
    """

    def __init__(self) -> None:
        self.stalls = Stalls()
        self.selector = _Selector(self.stalls)
        super().__init__(self.selector)
        self.set_debug(False)
        self.thread_id = 0
        self.tasks: set[asyncio.Task[None]] = set()
        """The tasks of running jobs. asyncio keeps only weak references to them."""
        self.cleanups: set[Any] = set()
        """The jobs for which an exiting process waits."""
        self.alarms = Alarms()
        """One for each lease that is being renewed."""
        self.pacer = Pacer(self.alarms.__len__)
        self.failed: Promise[BaseException] = Promise()
        """Resolves with the cause if the loop cannot continue. It never runs again, and no other loop replaces it."""
        self._failure: BaseException | None = None

        self._deferred: dict[Function, float] = {}
        self._sweeping = False

        self._inbox: deque[Function] = deque()
        self._wakeups = 0
        self._woken_after = -1
        """The value of `_wakeups` before the latest write. While they are equal, a wakeup is on its way."""
        self._reader, self._writer = _native.socket_pair()
        # The reader, and all that it starts, would otherwise inherit the context variables of the first caller.
        contextvars.Context().run(self.add_reader, self._reader.fileno(), self._run_inbox)

    def run(self) -> None:
        """The main function of the I/O thread."""
        self.thread_id = _native.get_ident()
        pause = _native.allocate_lock()  # waiting for it needs no memory, and ignores a patched time module
        pause.acquire()
        try:
            with mmap.mmap(-1, RESERVED_MEMORY):
                self.run_forever()
        except BaseException as error:
            self._failure = error
        if self._failure is None:
            self.close()
            return
        while not self._report(self._failure):
            pause.acquire(True, MEMORY_RETRY)
        self.thread_id = 0  # another thread may get the same ID

    def _report(self, failure: BaseException) -> bool:
        """Notify the subscribers of `failed`. Return False if the process has too little memory to finish that."""
        try:
            bytearray(REPORT_MEMORY)
            self.failed.resolve(failure)
            self.failed.notify()  # those that an earlier call did not reach
            self._disconnect()
            _log.log(logging.ERROR, FAILED, error=failure)
        except MemoryError:
            return False
        return True

    def _disconnect(self) -> None:
        """End the loop's connections, so that the nodes grant nothing to its waiters."""
        watched = self.selector.get_map()
        for sock in list(_native.sockets):
            with suppress(OSError, ValueError):  # it is closed or not connected
                if sock is not self._reader and sock.fileno() in watched:
                    sock.shutdown(SHUT_RDWR)

    def close(self) -> None:
        super().close()
        self._reader.close()
        self._writer.close()

    def time(self) -> float:
        return _clock.monotonic()

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Ignore the second report of a broken connection. The first one has failed its request.

        A stream keeps the error in a future for `wait_closed`, and its finalizer marks the error as retrieved. The
        garbage collector of a free-threaded Python often finalizes the future first, which then reports the error.
        """
        is_plain_future = type(context.get("future")) is asyncio.Future
        repeats_connection_error = is_plain_future and isinstance(context.get("exception"), OSError)
        if not repeats_connection_error:
            super().call_exception_handler(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        only_closes_connection = "transport" in context
        if isinstance(error, MemoryError) and not only_closes_connection:  # the timer of a lease may be missing now
            self._failure = error
            self.stop()
        else:
            _log.log(logging.ERROR, "internal error: %s", context["message"], error=error)

    def is_idle(self) -> bool:
        """Report whether the I/O thread sleeps in its selector, with nothing to run."""
        return self.selector.sleeping and not self._inbox

    def can_wait(self) -> bool:
        """Report whether the caller may wait for the I/O thread.

        It must not if it is a finalizer that runs on that thread, or after the interpreter has stopped the thread.
        """
        return not sys.is_finalizing() and self.thread_id != _native.get_ident()

    # Calls from other threads.

    def submit(self, function: Function) -> None:
        """Run a function on the I/O thread, without the caller's context variables. Functions run in order."""
        self._inbox.append(function)
        wakeups = self._wakeups
        if wakeups != self._woken_after:  # a burst of calls needs only one write
            with suppress(OSError):  # a full socket is readable already, and a closed one has no loop
                self._writer.send(b"\0")
            self._woken_after = wakeups  # recorded last, because a signal handler may prevent the write

    def _run_inbox(self) -> None:
        # The order matters. A function that arrives after the count has changed causes another write, and one that
        # arrives before is included in the length.
        with suppress(BlockingIOError):
            self._reader.recv(4096)
        self._wakeups += 1
        for _ in range(len(self._inbox)):
            function = self._inbox.popleft()
            try:
                function()
            except BaseException as error:  # nothing would wake the loop for the rest
                self.call_exception_handler({"message": "a submitted function failed", "exception": error})

    def call_soon_threadsafe[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: contextvars.Context | None = None
    ) -> asyncio.Handle:
        """Pass the calls of asyncio, and of code that works with any loop, to `submit`."""
        if self.is_closed():
            raise RuntimeError("Event loop is closed")
        handle = asyncio.Handle(callback, args, self, context)

        def run() -> None:
            if not handle.cancelled():
                callback(*args)

        if context is None:
            self.submit(run)
        else:
            self.submit(partial(context.run, run))
        return handle

    # Calls that are usually withdrawn before they are due.

    def defer(self, function: Function, delay: float) -> None:
        """Run a function on the I/O thread after a delay. A series of calls wakes the thread once per sweep."""
        self._deferred[function] = self.time() + delay
        if not self._sweeping:
            self.submit(self._schedule_sweep)

    def withdraw(self, function: Function) -> bool:
        """Cancel a deferred function. Report whether it was still pending, in which case it never runs."""
        return self._deferred.pop(function, None) is not None

    def _schedule_sweep(self) -> None:
        if not self._sweeping:
            self._sweeping = True
            self.call_later(SWEEP_INTERVAL, self._sweep)

    def _sweep(self) -> None:
        self._sweeping = False  # cleared first, so that a concurrent `defer` is never missed
        now = self.time()
        for function, due in self._deferred.copy().items():
            if due <= now and self.withdraw(function):
                self.call_soon(function)
        if self._deferred:
            self._schedule_sweep()
