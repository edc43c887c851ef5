"""Allocates idempotency keys, so that an acquire takes effect once however often it is sent.

Copies of a process that are restored from one snapshot have the same client IDs and numbers. If two of them sent the
same key, both would receive its grant. An ID without open attempts therefore skips a random count of numbers. The
cluster reports the attempts of a copy that has fallen behind as finished, and that copy then takes new IDs.
"""

import os
import time
from dataclasses import dataclass, field

from semanode._backend import Attempt

MAX_OPEN = 1024
"""How many attempt numbers the cluster remembers for one client ID, starting at the lowest open one."""
MAX_SKIP = 2**30
"""An ID without open attempts skips fewer numbers than this."""
MAX_NUMBER = 2**53 - 1
"""A larger number is not exact in every JSON parser."""


def _random_bits() -> int:
    """Return 128 bits from the kernel. The clocks separate copies whose kernel was not reseeded after the restore."""
    clocks = time.time_ns() + time.perf_counter_ns()
    return int.from_bytes(os.urandom(16)) ^ clocks


@dataclass(slots=True)
class _Sequence:
    """The attempts of one client ID."""

    client: str = field(default_factory=lambda: f"{_random_bits():032x}")
    next: int = 1
    open: dict[int, None] = field(default_factory=dict)
    """The numbers that still await a response, in ascending order."""

    def lowest_open(self) -> int:
        while True:
            try:
                return next(iter(self.open), self.next)
            except RuntimeError:  # another thread has just ended an attempt
                continue


class _Generation:
    """The client IDs that are in use together, and are replaced together.

    It needs no mutex, because `begin` removes a sequence from the list while it takes a number from it.
    """

    def __init__(self) -> None:
        self.sequences: dict[str, _Sequence] = {}
        self._available: list[_Sequence] = []

    def begin(self, skip: int | None) -> Attempt | None:
        """Open an attempt. Return None if its ID has to skip numbers, but `skip` is None."""
        taken: list[_Sequence] = []
        try:
            while True:
                sequence = self._take()
                is_exhausted = sequence.next + MAX_SKIP > MAX_NUMBER
                if is_exhausted:
                    continue
                taken.append(sequence)
                number = sequence.next
                lowest_open = sequence.lowest_open()
                if number - lowest_open < MAX_OPEN:  # a long wait can keep the window from advancing
                    break

            is_idle = lowest_open == number
            if is_idle:
                if skip is None:
                    return None
                number += skip
                lowest_open = number

            attempt = Attempt(sequence.client, number, lowest_open)
            sequence.next = number + 1
            sequence.open[number] = None
            return attempt
        finally:
            while taken:
                self._available.append(taken.pop())

    def _take(self) -> _Sequence:
        try:
            return self._available.pop()
        except IndexError:
            sequence = _Sequence()
            self.sequences[sequence.client] = sequence
            return sequence


class Attempts:
    """The attempts of one client, or of its copies, in one process. Any thread or signal handler may use it."""

    def __init__(self) -> None:
        self._generation = _Generation()

    def begin(self) -> Attempt:
        attempt = self._generation.begin(skip=None)
        if attempt is None:
            # The system call releases the GIL. If a sequence were taken meanwhile, other threads would add client IDs.
            skip = _random_bits() % MAX_SKIP
            attempt = self._generation.begin(skip)
        assert attempt
        return attempt

    def end(self, attempt: Attempt) -> None:
        sequence = self._generation.sequences.get(attempt.client)
        if sequence:
            sequence.open.pop(attempt.number, None)

    def replace_ids(self, finished: Attempt) -> None:
        """Use new client IDs from now on, unless that of `finished` is already replaced. Open attempts keep theirs."""
        if finished.client in self._generation.sequences:
            self._generation = _Generation()
