"""Simulates NTP slewing inside this process. The machine's clock does not change."""

import time

_read_ns = time.clock_gettime_ns
_SLEWED_CLOCKS = {time.CLOCK_REALTIME, time.CLOCK_MONOTONIC, time.CLOCK_BOOTTIME}  # not CLOCK_MONOTONIC_RAW

_slew = (0, 0, 0)  # when the rate last changed, the lag at that time, and the rate; replaced atomically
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
    at = _read_ns(time.CLOCK_MONOTONIC)
    _slew = (at, _lag_ns(at), ppm)
    return _observed_lag_ns // 1000


def _lag_ns(at: int) -> int:
    since, lag, ppm = _slew
    return lag + (at - since) * ppm // 1_000_000


def _read_slewed_ns(clock_id: int) -> int:
    global _observed_lag_ns
    if clock_id not in _SLEWED_CLOCKS:
        return _read_ns(clock_id)
    _observed_lag_ns = lag = _lag_ns(_read_ns(time.CLOCK_MONOTONIC))
    return _read_ns(clock_id) - lag
