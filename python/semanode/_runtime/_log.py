"""Logging for the I/O thread, which must not run the program's handlers because they may block."""

import atexit
import logging
import math
from collections import deque
from contextlib import suppress

from semanode._runtime import _clock, _green, _native, _process, _timeouts

_logger = logging.getLogger("semanode")


class _Backlog:
    """The messages of one process that no handler has seen yet. If a handler blocks, the oldest are dropped."""

    def __init__(self) -> None:
        self.process = _process.current()
        self._messages: deque[tuple[int, str, tuple[object, ...], BaseException | None]] = deque(maxlen=1000)
        self._flushing = _native.allocate_lock()

    def add(self, level: int, message: str, args: tuple[object, ...], error: BaseException | None) -> None:
        self._messages.append((level, message, args, error))
        if self._flushing.locked():
            return
        if _green.library():  # handlers use cooperative locks, which belong to the program's thread
            _green.defer(self.flush)
        else:
            with suppress(RuntimeError):  # no thread can be started: a later flush logs the message
                _native.start_thread(self.flush)

    def flush(self) -> None:
        while self._messages and self._flushing.acquire(False):
            self._drain_and_unlock()

    def finish(self) -> None:
        """Flush, after waiting briefly for a thread that is doing so. The exit would stop that thread."""
        can_wait = not _green.library()  # a greenlet could not continue during the wait
        if can_wait and self._flushing.acquire(True, _timeouts.EXIT_PATIENCE):
            self._drain_and_unlock()
        self.flush()

    def _drain_and_unlock(self) -> None:
        try:
            while self._messages:
                level, message, args, error = self._messages.popleft()
                _logger.log(level, message, *args, exc_info=error)
        finally:
            self._flushing.release()


_backlog = _Backlog()


def log(level: int, message: str, *args: object, error: BaseException | None = None) -> None:
    """Queue a message for the logger "semanode"."""
    global _backlog
    if level < _logger.getEffectiveLevel():  # isEnabledFor would take the lock of the logging module
        return
    if _backlog.process != _process.current():
        _backlog = _Backlog()
    _backlog.add(level, message, args, error)


class RateLimit:
    """Limits how often warnings of one kind are logged. Only the I/O thread uses it."""

    def __init__(self) -> None:
        self._last = -math.inf

    def warn(self, message: str, *args: object) -> bool:
        """Log a warning unless the last one is too recent, and report whether it was logged."""
        now = _clock.monotonic()
        if now - self._last < _timeouts.WARNING_INTERVAL:
            return False
        self._last = now
        log(logging.WARNING, message, *args)
        return True


@atexit.register
def finish() -> None:
    """Pass the queued messages to the handlers before the process may exit. The I/O thread must not call this."""
    if _backlog.process == _process.current():
        _backlog.finish()
