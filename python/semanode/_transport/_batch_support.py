"""What a client has learned about the batches that reach a node."""

from __future__ import annotations

import math

from semanode._runtime import _clock, _timeouts

MAX_BATCH_BYTES = 255 << 10
"""A node accepts 256 KiB, including the punctuation around the calls."""


class BatchSupport:
    """Tracks which batches reach a node. A proxy may reject the route, limit its size, or drop its requests."""

    def __init__(self) -> None:
        self.suspect = False
        """A batch has failed in a way that an outage would explain too."""
        self._control_is_latest = False
        """No batch has followed the latest control."""
        self._max_bytes = 0
        """The size limit during the pause. Zero turns batches off."""
        self._pause_ends = -math.inf
        self._next_pause = _timeouts.MIN_BATCH_PAUSE

    def max_bytes(self) -> int:
        """Return the size limit of the next batch, which is zero while batches are off."""
        if _clock.monotonic() < self._pause_ends:
            return self._max_bytes
        return MAX_BATCH_BYTES

    def min_calls(self) -> int:
        """Return the number of queued calls that a batch needs. A control takes one of them."""
        return 3 if self.suspect else 2

    def needs_control(self) -> bool:
        """Report whether the next request should be a control: a single call that is sent just before a batch.

        If only the control succeeds, the node works and its batches do not.
        """
        self._control_is_latest = self.suspect and not self._control_is_latest
        return self._control_is_latest

    def control_succeeded(self) -> None:
        if self.suspect and not self._control_is_latest:
            self.reject()

    def accept(self) -> None:
        """Record that a batch has succeeded. That ends a pause, but does not disprove a size limit."""
        self.suspect = False
        if self._max_bytes == 0:
            self._pause_ends = -math.inf
            self._next_pause = _timeouts.MIN_BATCH_PAUSE

    def reject(self, max_bytes: int = 0) -> None:
        """Limit the size of batches for a time that doubles with each rejection."""
        if max_bytes >= self.max_bytes():  # a concurrent batch has already had the same result
            return
        self._max_bytes = max_bytes
        self._pause_ends = _clock.monotonic() + self._next_pause
        self._next_pause = min(2 * self._next_pause, _timeouts.MAX_BATCH_PAUSE)
