"""Simulates NTP slewing inside this process. The machine's clock does not change."""

import time
from typing import NamedTuple

_read_ns = time.clock_gettime_ns
_SLEWED_CLOCKS = {time.CLOCK_REALTIME, time.CLOCK_MONOTONIC, time.CLOCK_BOOTTIME}  # not CLOCK_MONOTONIC_RAW


class _Slew(NamedTuple):
    """The clock's rate since its last change. It is replaced as a whole, because any thread may read it."""

    since_ns: int
    initial_lag_ns: int
    ppm: int

    def lag_ns(self, at_ns: int) -> int:
        return self.initial_lag_ns + (at_ns - self.since_ns) * self.ppm // 1_000_000


_slew = _Slew(since_ns=0, initial_lag_ns=0, ppm=0)
_observed_lag_ns = 0


def now() -> int:
    """Return the true CLOCK_MONOTONIC in microseconds, which the driver shares with the suite."""
    return _read_ns(time.CLOCK_MONOTONIC) // 1000


def install() -> None:
    """Replace the clock functions of the time module. They keep their normal rate until `slew` is called."""
    time.clock_gettime_ns = _read_slewed_ns
    time.clock_gettime = lambda clock_id: _read_slewed_ns(clock_id) / 1e9
    time.monotonic_ns = lambda: _read_slewed_ns(time.CLOCK_MONOTONIC)
    time.monotonic = lambda: _read_slewed_ns(time.CLOCK_MONOTONIC) / 1e9


def slew(ppm: int) -> int:
    """Make the clocks run slow by `ppm` parts per million. Return the lag of the last reading in microseconds."""
    global _slew
    now_ns = _read_ns(time.CLOCK_MONOTONIC)
    _slew = _Slew(since_ns=now_ns, initial_lag_ns=_slew.lag_ns(now_ns), ppm=ppm)
    return _observed_lag_ns // 1000


def _read_slewed_ns(clock_id: int) -> int:
    global _observed_lag_ns
    if clock_id not in _SLEWED_CLOCKS:
        return _read_ns(clock_id)
    now_ns = _read_ns(time.CLOCK_MONOTONIC)
    lag_ns = _slew.lag_ns(now_ns)
    _observed_lag_ns = lag_ns
    return _read_ns(clock_id) - lag_ns
