"""What a client has learned about the batches that reach a node."""

import math

from semanode._runtime import _clock, _timeouts

MAX_BATCH_BYTES = 255 << 10
"""A node accepts 256 KiB, including the punctuation around the calls."""


class BatchSupport:
    """Tracks which batches reach a node. A proxy may reject the route, limit its size, or drop its requests.

    After such a failure, batches are off or smaller for a long pause. But a short fault behind a load balancer looks
    the same, and a process with many locks cannot renew them one by one. Renewals that run out of connections therefore
    send trial batches during the pause, until a second rejection has confirmed the first. There is one trial per
    switch time, and it uses none of the renewals' connections.
    """

    def __init__(self) -> None:
        self.suspect = False
        """A batch has failed in a way that an outage would explain too."""
        self._control_is_latest = False
        self.batches_begun = 0
        """A control compares this before and after its request."""
        self._max_bytes = 0
        """The size limit during the pause. Zero turns batches off."""
        self._pause_ends = -math.inf
        self._next_pause = _timeouts.MIN_BATCH_PAUSE
        self._rejections = 0
        """The number of consecutive pauses that began with a rejection of the route."""
        self._last_trial = -math.inf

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
        return self.suspect and not self._control_is_latest

    def note_request(self, *, is_control: bool) -> None:
        """Record a request that could be a batch. Controls and batches take turns."""
        self._control_is_latest = is_control

    def control_succeeded(self, batches_before: int) -> None:
        """Turn batches off if one was sent after the control, and none has succeeded."""
        if self.suspect and self.batches_begun > batches_before:
            self._pause(0)

    def begin_trial(self, now: float, interval: float) -> bool:
        """Report whether batches are off on a guess, and the last trial was at least `interval` ago. If so, count one."""
        is_guess = self.max_bytes() == 0 and self._rejections < 2
        if not is_guess or now < self._last_trial + interval:
            return False
        self._last_trial = now
        return True

    def accept(self) -> None:
        """Record that a batch has succeeded. That ends a pause, but does not disprove a size limit."""
        self.suspect = False
        self._rejections = 0
        if self._max_bytes == 0:
            self._pause_ends = -math.inf
            self._next_pause = _timeouts.MIN_BATCH_PAUSE

    def reject(self, max_bytes: int = 0) -> None:
        """Record that a node or proxy has rejected a batch: for its size, or with 0 for its route."""
        if max_bytes == 0 and self.max_bytes() > 0:
            self._rejections += 1
        self._pause(max_bytes)

    def _pause(self, max_bytes: int) -> None:
        """Limit the size of batches for a time that doubles with each failure."""
        if max_bytes >= self.max_bytes():  # a concurrent batch has already had the same result
            return
        self._max_bytes = max_bytes
        self._pause_ends = _clock.monotonic() + self._next_pause
        self._next_pause = min(2 * self._next_pause, _timeouts.MAX_BATCH_PAUSE)
