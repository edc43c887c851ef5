"""Checks the types of arguments. The cluster checks their ranges."""

import math
import re
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta

from semanode._errors import InvalidRequest
from semanode._model import EXCLUSIVE, Part, Terms

Seconds = float | timedelta
"""A duration: a number of seconds, or a timedelta."""
Time = datetime | timedelta
"""A time: a datetime, which is local if it has no time zone, or a timedelta before now."""

_SURROGATE = re.compile(r"[\ud800-\udfff]")


def text(argument: str, value: object) -> str:
    """Return a string argument as a plain `str`. It must be valid Unicode."""
    if not isinstance(value, str):
        raise InvalidRequest(f"{argument} must be a str, not {type(value).__name__}")
    plain = str.__str__(value[:])  # the slice resolves a lazy proxy, and str() would return the name of an enum member
    if _SURROGATE.search(plain):
        raise InvalidRequest(f"{argument} is not valid Unicode: UTF-8 cannot encode a surrogate")
    return plain


def seconds(argument: str, value: Seconds) -> float:
    """Return a duration argument in seconds. It may be infinite."""
    if isinstance(value, timedelta):
        return value.total_seconds()
    try:
        if not math.isnan(value):
            return float(value)
    except TypeError, OverflowError:
        pass
    raise InvalidRequest(f"{argument} must be a number of seconds or a timedelta, not {value!r}")


def duration(argument: str, value: Seconds) -> timedelta:
    """Return a finite duration argument."""
    try:
        return timedelta(seconds=seconds(argument, value))
    except OverflowError:
        raise InvalidRequest(f"{argument} is too large: {value}") from None


def time(argument: str, value: Time | None) -> datetime | None:
    """Return a time argument in UTC."""
    try:
        if isinstance(value, datetime):
            return value.astimezone(UTC)
        if isinstance(value, timedelta) and value >= timedelta():
            return datetime.now(UTC) - value
    except OverflowError, ValueError, OSError:
        raise InvalidRequest(f"{argument} is out of range: {value}") from None
    if value is not None:
        raise InvalidRequest(f"{argument} must be a datetime, or a positive timedelta before now, not {value!r}")
    return None


def positive(argument: str, value: object) -> int:
    """Return an integer argument that must be 1 or more."""
    if not isinstance(value, int) or value < 1:
        raise InvalidRequest(f"{argument} must be an integer of 1 or more, not {value!r}")
    return int(value)


def token(value: object) -> int:
    """Return a fencing token argument. `True` is rejected, because it is the result of `acquire` and would mean 1."""
    if isinstance(value, bool) or not isinstance(value, int) or value < 1:
        raise InvalidRequest(f"token must be the token of a lock, an integer of 1 or more, not {value!r}")
    return int(value)


def at_most(value: Seconds | None) -> timedelta:
    """Return a maximum hold time, or zero for none. A computed 0 is rejected, because it would remove the limit."""
    if value is None:
        return timedelta()
    result = duration("at_most", value)
    if result <= timedelta():
        raise InvalidRequest(f"at_most must be more than 0, or None, not {value}")
    return result


def also(value: Iterable[Part | str]) -> tuple[Part, ...]:
    """Return the other names of a multi-lock. A string stands for an exclusive lock."""
    if isinstance(value, str) or not isinstance(value, Iterable):
        raise InvalidRequest(f"also must be a list of names or Part objects, not {type(value).__name__}")
    parts = (item if isinstance(item, Part) else Part(item) for item in value)
    return tuple(Part(text("a name in also", p.name), p.permits, p.weight, p.shared) for p in parts)


def terms(
    permits: int, weight: int, shared: bool, least: Seconds, most: Seconds | None, others: Iterable[Part | str]
) -> Terms:
    """Return the sharing options of an acquire. Most acquires have the defaults, which share one object."""
    has_default_types = type(permits) is type(weight) is type(least) is int and type(others) is tuple
    if has_default_types and shared is False and (permits, weight, least, most, others) == (1, 1, 0, None, ()):
        return EXCLUSIVE
    return Terms(permits, weight, shared, duration("at_least", least), at_most(most), also(others))


def one_of(value: Iterable[str]) -> tuple[str, ...]:
    """Return the members of a pool, sorted."""
    if isinstance(value, str) or not isinstance(value, Iterable):
        raise InvalidRequest(f"one_of must be a list of names, not {type(value).__name__}")
    return tuple(sorted(text("a name in one_of", name) for name in value))


def wait(argument: str, value: Seconds | None) -> float | None:
    """Return a wait in seconds, or None for no limit."""
    if value is None:
        return None
    result = seconds(argument, value)
    if result < 0:
        raise InvalidRequest(f"{argument} must be 0 or more, or None, not {value}")
    return result


def wind_down(value: Seconds | None, ttl: timedelta, name: str) -> float:
    """Return the seconds of a lock's wind-down. The default is a tenth of its TTL, and the maximum is half."""
    if value is None:
        return ttl.total_seconds() / 10
    result = seconds("wind_down", value)
    if result and not 0 < result <= ttl.total_seconds() / 2:
        raise InvalidRequest(f"wind_down must be between 0 and half the TTL, not {result:g} s", name=name)
    return result
