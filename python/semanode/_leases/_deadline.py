"""The time limits of an acquire."""

import asyncio
import math
from dataclasses import dataclass

from semanode._runtime import _clock, _timeouts


@dataclass(frozen=True, slots=True)
class Deadline:
    """The end of a wait, and the latest time for its response, as times of `_clock.monotonic`."""

    wait: float
    response: float

    @staticmethod
    def after(wait: float | None) -> Deadline:
        """Return the deadline of a wait that starts now. None has no limit."""
        if wait is None:
            return _NEVER
        now = _clock.monotonic()
        if wait == 0:
            return Deadline(now, now + _timeouts.CALL_TIME)
        limit = max(wait + _timeouts.RESPONSE_TIME, _timeouts.MIN_TIME_LIMIT)
        return Deadline(now + wait, now + limit)

    def left(self) -> float:
        """Return the seconds until the wait ends."""
        return self.wait - _clock.monotonic()

    def passed(self) -> bool:
        """Report whether the wait has ended. There may still be time for a response."""
        return self.wait <= _clock.monotonic()

    def within(self, wait: float = 0) -> float:
        """Return the time limit for a call that first waits for `wait` seconds."""
        return min(_timeouts.CALL_TIME, self.response - _clock.monotonic() - wait)


_NEVER = Deadline(math.inf, math.inf)


def timeout_at(when: float) -> asyncio.Timeout:
    """Like `asyncio.timeout_at`, but an infinite time sets no timer."""
    return asyncio.timeout_at(None if when == math.inf else when)
