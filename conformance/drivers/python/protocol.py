"""The driver's side of the protocol in conformance/README.md."""

import asyncio
import json
import sys
import threading
from collections.abc import Iterator
from typing import Any

import semanode

import clock

Command = dict[str, Any]

CHECK_INTERVAL = 0.01
"""Seconds between two checks of a held lock."""

_output = threading.Lock()


def commands() -> Iterator[Command]:
    """Yield the suite's commands until it closes standard input."""
    for line in sys.stdin:
        yield json.loads(line)


def emit(event: str, **fields: object) -> None:
    """Send an event to the suite. Any thread may call it."""
    with _output:
        print(json.dumps({"event": event, **fields}), flush=True)


class Acquisition:
    """Observes one acquire and its block, and reports them to the suite."""

    def __init__(self, id: str, lock: semanode.Lock) -> None:
        self.id = id
        self.lock = lock
        self._confirmed = 0
        self._left = 0

    def entered(self) -> None:
        emit("acquired", id=self.id, token=str(self.lock.token), at=clock.now())

    def check(self) -> bool:
        """Return whether the client still considers the lock held."""
        now = clock.now()  # read first, so that a delay cannot make a correct client look late
        try:
            self.lock.check()
        except semanode.LockLost:
            return False
        self._confirmed = now
        return True

    def lost(self) -> None:
        emit("lost", id=self.id)

    def leaving(self) -> None:
        self._left = clock.now()

    def ended(self, error: BaseException | None) -> None:
        text = repr(error) if error else ""
        emit(
            "ended",
            id=self.id,
            outcome=_outcome(error),
            reason=getattr(error, "reason", ""),
            confirmed=self._confirmed,
            at=self._left,
            error=text,
        )


def _outcome(error: BaseException | None) -> str:
    match error:
        case None:
            return "released"
        case semanode.LockLost():
            return "lost"
        case semanode.LockHeld():
            return "busy"
        case semanode.Unavailable() | semanode.OutcomeUnknown():
            return "unavailable"
        case asyncio.CancelledError():
            return "canceled"
    return "failed"
