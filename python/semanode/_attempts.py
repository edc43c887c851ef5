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
        return next(iter(self.open), self.next)


class Attempts:
    """The attempts of one client in one process. Two callers that shared them could both hold one lock."""

    def __init__(self) -> None:
        self._sequences: dict[str, _Sequence] = {}

    def begin(self) -> Attempt:
        sequence = next((s for s in self._sequences.values() if s.next - s.lowest_open() < MAX_OPEN), None)
        if sequence is None:  # long waits keep the windows of all client IDs from advancing
            sequence = _Sequence()
            self._sequences[sequence.client] = sequence
        number = sequence.next
        sequence.next += 1
        sequence.open[number] = None
        return Attempt(sequence.client, number, sequence.lowest_open())

    def end(self, attempt: Attempt) -> None:
        self._sequences[attempt.client].open.pop(attempt.number, None)
