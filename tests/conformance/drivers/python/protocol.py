"""The driver's side of the protocol in tests/conformance/README.md."""

import asyncio
import json
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

import semanode

import clock

Command = dict[str, Any]

CHECK_INTERVAL = 0.01
"""Seconds between two checks of a held lock, by default."""
READ_TIME = 0.1
"""Seconds for which the last read of a watch waits before the watch is closed."""

_output = threading.Lock()


def commands() -> Iterator[Command]:
    """Yield the suite's commands until it closes standard input."""
    for line in sys.stdin:
        yield json.loads(line)


def emit(event: str, **fields: object) -> None:
    """Send an event to the suite. Any thread may call it."""
    with _output:
        print(json.dumps({"event": event, **fields}), flush=True)


def seconds(microseconds: int) -> float:
    """Convert a duration of a command."""
    return microseconds / 1e6


class Acquisition:
    """Observes one acquire and its block, and reports them to the suite."""

    def __init__(self, command: Command, lock: semanode.Lock) -> None:
        self.id: str = command["id"]
        self.lock = lock
        self.block: str = command.get("block", "")
        self.interval: float = max(seconds(command.get("checkEvery", 0)), CHECK_INTERVAL)
        self._is_lost: Callable[[], bool] = self._check_fails
        self._confirmed = 0
        self._left = 0
        self._reported = threading.Event()

    def entered(self) -> None:
        if self.block == "signal":
            self._is_lost = self.lock.lost.is_set
        emit("acquired", id=self.id, name=self.lock.name, token=str(self.lock.token), at=clock.now())

    def check(self) -> bool:
        """Return whether the client still considers the lock held."""
        now = clock.now()  # read first, so that a delay cannot make a correct client look late
        if self._is_lost():
            return False
        self._confirmed = now
        return True

    def confirm(self) -> None:
        """Record the time if the caller still holds the lock. Unlike `check`, this cannot postpone a cancellation."""
        now = clock.now()
        if self.lock.owned():
            self._confirmed = now

    def _check_fails(self) -> bool:
        try:
            self.lock.check()
        except semanode.LockLost, semanode.NotHeld:
            return True
        return False

    def lost(self) -> None:
        emit("lost", id=self.id)

    def stopping(self) -> None:
        emit("stopping", id=self.id)

    def leaving(self) -> None:
        self._left = clock.now()

    def ended(self, error: BaseException | None) -> None:
        text = f"{type(error).__name__}: {error}" if error else ""
        emit(
            "ended",
            id=self.id,
            outcome=_outcome(error),
            reason=getattr(error, "reason", ""),
            confirmed=self._confirmed,
            at=self._left,
            error=text,
        )
        self._reported.set()

    def term_ended(self, outcome: str) -> None:
        emit("ended", id=self.id, outcome=outcome, confirmed=self._confirmed, at=clock.now())

    def await_report(self) -> None:
        """Wait until `ended` was sent, unless the block is still running."""
        if self._left:
            self._reported.wait()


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
