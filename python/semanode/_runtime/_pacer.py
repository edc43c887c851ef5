"""Starts a backlog of renewals in portions, so that a process that is short of CPU time completes those that it starts.

An event loop advances all of its tasks in step. If all renewals started at once, none would end before the others, and
all would be late. The pause between portions counts iterations of the loop, so it takes almost no time in an idle one.
"""

import asyncio
from collections.abc import Callable

from semanode._runtime import _clock

MIN_PORTION = 128
MAX_PORTIONS = 16
"""Portions grow with the number of locks, which bounds the delay if other work makes the iterations slow."""
PAUSE_ITERATIONS = 8
"""The pause after a full portion. A renewal needs about as many iterations if its node responds at once."""

Start = Callable[[], None]


class Pacer:
    """The renewals that are due and have not started. It belongs to one event loop."""

    def __init__(self, count_locks: Callable[[], int]) -> None:
        self._count_locks = count_locks
        self._deadlines: dict[Start, float] = {}
        self._running = False

    def add(self, start: Start, deadline: float) -> None:
        """Call a function soon, earliest deadline first. One whose deadline has passed runs after the others."""
        self._deadlines[start] = deadline
        if not self._running:
            self._running = True
            self._continue_after(0)

    def discard(self, start: Start) -> None:
        self._deadlines.pop(start, None)

    def _continue_after(self, iterations: int) -> None:
        loop = asyncio.get_running_loop()
        if iterations:
            loop.call_soon(self._continue_after, iterations - 1)
        else:
            loop.call_soon(self._start_portion)

    def _start_portion(self) -> None:
        if not self._deadlines:
            self._running = False
            return
        size = max(MIN_PORTION, self._count_locks() // MAX_PORTIONS)
        portion = self._by_priority()[:size]
        self._continue_after(PAUSE_ITERATIONS * len(portion) // size)
        for start in portion:
            del self._deadlines[start]
            start()

    def _by_priority(self) -> list[Start]:
        now = _clock.now()
        ordered = sorted(self._deadlines, key=self._deadlines.__getitem__)
        late = sum(deadline < now for deadline in self._deadlines.values())
        return [*ordered[late:], *reversed(ordered[:late])]
