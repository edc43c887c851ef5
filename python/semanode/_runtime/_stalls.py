"""Detects the periods in which the I/O thread could not run, such as during C calls that hold the GIL."""

import math

from semanode._runtime import _clock, _native, _timeouts

Period = tuple[float, float]
"""A start and an end, as times of `_clock.now`."""

_MAX_PERIODS = 64


class Stalls:
    """The recent stalls of the I/O thread. Only that thread calls `expect_within`, and any may call the other methods.

    The thread sleeps for at most a second while it renews a lock. A longer sleep counts as a stall, because the thread
    may have been unable to learn of a lock. The results are therefore valid only for times at which a lock was held.
    """

    def __init__(self) -> None:
        self._expected = math.inf
        """When the thread should run next."""
        self._past: tuple[Period, ...] = ()
        self._last_pause = -math.inf

    def expect_within(self, timeout: float | None) -> None:
        """Record that the thread is running, and that it will now sleep for at most `timeout`."""
        now = _clock.now()
        self._past = self._periods(now)
        if timeout is None or timeout > _clock.MAX_TIMER_DELAY:
            timeout = _clock.MAX_TIMER_DELAY
        self._expected = now + timeout

    def between(self, start: float, end: float) -> float:
        """Return how long the thread was stalled in a period."""
        total = 0.0
        for stall_start, stall_end in self._periods(_clock.now()):
            total += max(0.0, min(end, stall_end) - max(start, stall_start))
            start = max(start, stall_end)  # a stall that the thread is just recording can appear twice
        return total

    def pause_if_stalled(self, since: float) -> None:
        """Leave the GIL to the thread if it was stalled after `since`, and no caller has paused for that stall.

        A renewal gives up the GIL at each socket operation, and could otherwise wait for another C call each time.
        """
        if self.between(max(since, self._last_pause), math.inf):
            _pause(_timeouts.STALL_PAUSE)
            self._last_pause = _clock.now()

    def _periods(self, now: float) -> tuple[Period, ...]:
        expected = self._expected
        if now - expected < _timeouts.MIN_STALL:
            return self._past
        return (*self._past, (expected, now))[-_MAX_PERIODS:]


def _pause(seconds: float) -> None:
    """Block the caller's thread. A patched `time.sleep` would switch to another greenlet, which could keep the GIL."""
    gate = _native.allocate_lock()
    gate.acquire()
    gate.acquire(True, seconds)
