"""Checks the types of arguments. The cluster checks their ranges."""

from __future__ import annotations

import math
from datetime import timedelta

from semanode._errors import InvalidRequest

Seconds = float | timedelta
"""A duration: a number of seconds, or a timedelta."""


def text(argument: str, value: object) -> str:
    """Return a string argument as a plain `str`."""
    if not isinstance(value, str):
        raise InvalidRequest(f"{argument} must be a str, not {type(value).__name__}")
    return str.__str__(value)  # str() would return the name of an enum member


def seconds(argument: str, value: Seconds) -> float:
    """Return a duration argument in seconds. It may be infinite."""
    if isinstance(value, timedelta):
        return value.total_seconds()
    try:
        if not math.isnan(value):
            return float(value)
    except (TypeError, OverflowError):
        pass
    raise InvalidRequest(f"{argument} must be a number of seconds or a timedelta, not {value!r}")


def duration(argument: str, value: Seconds) -> timedelta:
    """Return a finite duration argument."""
    try:
        return timedelta(seconds=seconds(argument, value))
    except OverflowError:
        raise InvalidRequest(f"{argument} is too large: {value}") from None


def wait(argument: str, value: Seconds | None) -> float | None:
    """Return a wait in seconds, or None for no limit."""
    if value is None:
        return None
    if (result := seconds(argument, value)) < 0:
        raise InvalidRequest(f"{argument} must be 0 or more, or None, not {value}")
    return result
