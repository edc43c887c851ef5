"""What a client has learned about the batches that reach a node."""

from __future__ import annotations

from semanode._runtime import _clock, _timeouts

MAX_BATCH_BYTES = 255 << 10
"""A node accepts 256 KiB, including the punctuation around the calls."""


class BatchSupport:
    """Tracks which batches reach a node. A proxy may reject the route, limit its size, or drop its requests."""

    def __init__(self) -> None:
        self.suspect = False
        """A batch has failed in a way that an outage would explain too."""
        self._control = False
        self._limit, self._until, self._pause = 0, float("-inf"), _timeouts.MIN_BATCH_PAUSE

    def max_bytes(self) -> int:
        return self._limit if _clock.monotonic() < self._until else MAX_BATCH_BYTES

    def needs_control(self) -> bool:
        """Report whether a single call should precede the next batch. If only that succeeds, the route is at fault."""
        self._control = self.suspect and not self._control
        return self._control

    def control_succeeded(self) -> None:
        if self.suspect and not self._control:  # otherwise no batch has followed it
            self.reject()

    def accept(self) -> None:
        self.suspect = False
        if not self._limit:
            self._until, self._pause = float("-inf"), _timeouts.MIN_BATCH_PAUSE

    def reject(self, limit: int = 0) -> None:
        """Limit the size of batches for a time that doubles with each rejection."""
        if limit < self.max_bytes():
            self._limit, self._until = limit, _clock.monotonic() + self._pause
            self._pause = min(2 * self._pause, _timeouts.MAX_BATCH_PAUSE)
