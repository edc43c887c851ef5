"""Records since when the callers of one client have been waiting for each name."""

import math
from collections.abc import Collection, Sequence

from semanode._backend import Request
from semanode._runtime import _clock

_Key = tuple[str, bool]
"""A name, and whether it is requested as a shared lock."""


class Waits:
    """The acquires in progress, including those in the local queue. Only the I/O thread uses it."""

    def __init__(self) -> None:
        self._since: dict[_Key, dict[Wait, float]] = {}
        """The start of each wait, oldest first."""

    def add(self, request: Request, members: Sequence[str]) -> Wait:
        """Record the start of an acquire, which the caller must `remove`. `members` are those of a pool."""
        wait = Wait(_keys(request, members))
        now = _clock.now()
        for key in wait.keys:
            self._since.setdefault(key, {})[wait] = now
        return wait

    def remove(self, wait: Wait) -> None:
        for key in wait.keys:
            waits = self._since[key]
            del waits[wait]
            if not waits:
                del self._since[key]

    def oldest_behind(self, held: Request) -> tuple[float, str]:
        """Return the start of the oldest wait for a name of a held lock, and that name. Without one, it is infinite."""
        oldest = math.inf, ""
        for part in held.parts:
            conflicting_modes = [False] if part.shared else [False, True]
            for shared in conflicting_modes:
                if waits := self._since.get((part.name, shared)):
                    since = next(iter(waits.values()))
                    oldest = min(oldest, (since, part.name))
        return oldest


class Wait:
    """One acquire in progress."""

    __slots__ = ("keys",)

    def __init__(self, keys: Collection[_Key]) -> None:
        self.keys = keys


def _keys(request: Request, members: Sequence[str]) -> Collection[_Key]:
    if members:
        return {(name, request.terms.shared) for name in members}
    if request.terms.also:
        return {(part.name, part.shared) for part in request.parts}
    return [(request.name, request.terms.shared)]
