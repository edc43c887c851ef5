"""Timers on the clock of leases. Each has to check that clock every second, so alarms for the same time share one."""

import asyncio
from collections.abc import Callable

from semanode._runtime import _clock


class Alarms:
    """A set of callbacks, each with one time. It belongs to one event loop."""

    def __init__(self) -> None:
        self._times: dict[Callable[[], None], float] = {}
        self._callbacks: dict[float, dict[Callable[[], None], None]] = {}
        self._timers: dict[float, asyncio.TimerHandle] = {}

    def __len__(self) -> int:
        return len(self._times)

    def set(self, callback: Callable[[], None], when: float) -> None:
        """Call a function at a time of `_clock.now`, instead of its previous time. The calls repeat until `set` or `clear`."""
        self.clear(callback)
        self._times[callback] = when
        self._callbacks.setdefault(when, {})[callback] = None
        if when not in self._timers:
            self._sleep(when)

    def clear(self, callback: Callable[[], None]) -> None:
        when = self._times.pop(callback, None)
        if when is None:
            return
        callbacks = self._callbacks[when]
        del callbacks[callback]
        if not callbacks:
            del self._callbacks[when]
            self._timers.pop(when).cancel()

    def _sleep(self, when: float) -> None:
        self._timers[when] = asyncio.get_running_loop().call_later(_clock.timer_delay(when), self._check, when)

    def _check(self, when: float) -> None:
        self._sleep(when)  # first, because a callback that clears the last alarm cancels this timer
        if _clock.now() >= when:
            for callback in list(self._callbacks[when]):
                callback()
