"""Distinguishes two grants with the same name and token, by their creation times.

A cluster that is deleted and created again can repeat its tokens, so a renewal can succeed for another client's lock.
"""

from datetime import UTC, datetime

from semanode._errors import NotHeld

REPLACED = "the lock's token now belongs to another grant (the cluster was probably deleted and created again)"

_ABSENT = None, datetime.min.replace(tzinfo=UTC), datetime(1970, 1, 1, tzinfo=UTC)
"""No value, and the zero values of Go and of Protocol Buffers."""


def differs(known: datetime | None, seen: datetime | None) -> bool:
    """Report whether two creation times prove that their grants differ. All clients compare whole milliseconds."""
    if known == seen or known in _ABSENT or seen in _ABSENT:
        return False
    assert known and seen
    return _truncate(known) != _truncate(seen)


def replaced_error(name: str) -> NotHeld:
    """Return the error for a lock whose token belongs to another grant. The caller must not renew or release it."""
    return NotHeld(REPLACED, name=name)


def _truncate(time: datetime) -> datetime:
    return time.replace(microsecond=time.microsecond // 1000 * 1000)
