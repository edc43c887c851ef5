"""A thread that is started in advance, so that callbacks still run once the process has reached its thread limit."""

import logging
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from semanode._runtime import _io_thread, _log, _native, _process, _timeouts


class SpareThread:
    """The spare thread of one process."""

    def __init__(self) -> None:
        self._started = False
        self._functions: deque[Callable[[], object]] = deque()
        self._wakeup = _native.allocate_lock()
        """Unlocked while the thread may have work."""

    def start(self) -> None:
        """Start the thread now, or as soon as the process can. Concurrent calls may start two, which is harmless."""
        if self._started or _process.is_uwsgi_master():  # no task may outlast a call there
            return
        try:
            _native.start_hidden_thread(self._work, ())
        except RuntimeError:
            _io_thread.loop().defer(self.start, _timeouts.THREAD_RETRY)
        else:
            self._started = True

    def run(self, function: Callable[[], object]) -> None:
        """Run a function that may block: in a new thread if one can start, and otherwise in this one."""
        try:
            _native.start_thread(function)
        except RuntimeError as error:
            self._functions.append(function)
            with suppress(RuntimeError):  # it is unlocked already
                self._wakeup.release()
            _log.log(logging.WARNING, "on_lost callbacks share one thread: %s", str(error))

    def _work(self) -> None:
        while self._wakeup.acquire():
            while self._functions:
                with suppress(BaseException):  # sys.exit() in one function must not stop the others
                    self._functions.popleft()()


_threads: dict[_process.Process, SpareThread] = {}


def reserve() -> SpareThread:
    """Return the spare thread of this process, and start it if necessary."""
    spare = _threads.setdefault(_process.current(), SpareThread())
    spare.start()
    return spare
