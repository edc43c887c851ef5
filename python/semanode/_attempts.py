"""Allocates idempotency keys, so that an acquire takes effect once however often it is sent."""

from __future__ import annotations

import uuid
from dataclasses import dataclass, field

from semanode._backend import Attempt

MAX_OPEN = 1024
"""How many attempt numbers the cluster remembers for one client ID, starting at the lowest open one."""


@dataclass(slots=True)
class _Sequence:
    """The attempts of one client ID."""

    client: str = field(default_factory=lambda: uuid.uuid4().hex)
    next: int = 1
    open: dict[int, None] = field(default_factory=dict)
    """The numbers that still await a response, in ascending order."""

    def lowest_open(self) -> int:
        while True:
            try:
                return next(iter(self.open), self.next)
            except RuntimeError:  # another thread has just ended an attempt
                continue


class Attempts:
    """The attempts of one client in one process. Two callers that shared them could both hold one lock.

    Any thread or signal handler may use it: `begin` removes a sequence from the list while it takes a number from it.
    """

    def __init__(self) -> None:
        self._sequences: dict[str, _Sequence] = {}
        self._available: list[_Sequence] = []

    def begin(self) -> Attempt:
        full: list[_Sequence] = []
        while True:
            sequence = self._take()
            lowest_open = sequence.lowest_open()
            if sequence.next - lowest_open < MAX_OPEN:
                break
            full.append(sequence)  # a long wait keeps its window from advancing

        attempt = Attempt(sequence.client, sequence.next, lowest_open)
        sequence.next += 1
        sequence.open[attempt.number] = None

        self._available.append(sequence)
        while full:
            self._available.append(full.pop())
        return attempt

    def _take(self) -> _Sequence:
        try:
            return self._available.pop()
        except IndexError:
            sequence = _Sequence()
            self._sequences[sequence.client] = sequence
            return sequence

    def end(self, attempt: Attempt) -> None:
        self._sequences[attempt.client].open.pop(attempt.number, None)
