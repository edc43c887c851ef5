"""The open tries of one call. The first final response ends the call, whichever try it belongs to."""

from __future__ import annotations

import asyncio
import math
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from semanode import _clock
from semanode._call import Call, Failed
from semanode._errors import NotHeld, SemaError
from semanode._nodes import Node
from semanode._timeouts import MAX_SILENCE, MAX_TRY_TIME, SWITCH_TIME, WAITER_SWITCH_TIME

T = TypeVar("T")


@dataclass(eq=False, slots=True)
class Try:
    """One request of a call. Its times are those of `_clock.monotonic`."""

    node: Node | None
    wait_until: float = 0
    due: float = math.inf
    """When its response is overdue."""
    optional: bool = False
    """The call continues if the node is full."""
    began: float = field(default_factory=lambda: _clock.monotonic())
    admitted: float = math.inf
    """When it got its share of the connections."""

    def switch_at(self) -> float:
        """Return when the next try must start. During a wait, each successful probe postpones that."""
        if not self.node or self.wait_until <= self.began:
            return self.due
        probed = max(self.node.shared.probe_returned, self.node.probe_skipped)
        return min(self.due, max(self.began + WAITER_SWITCH_TIME, probed + MAX_SILENCE))


class OpenTries(Generic[T]):
    def __init__(self, call: Call[T], wait_until: float) -> None:
        self.call, self.wait_until = call, wait_until
        self.open: dict[asyncio.Task[T], Try] = {}
        """The caller empties this when it leaves `limit`."""
        self.final: asyncio.Task[T] | None = None
        self.limit = asyncio.timeout_at(wait_until + call.within)
        """A final response expires it early, which interrupts whatever the call is waiting for."""

    async def follow(self, task: asyncio.Task[T], latest: Try) -> Failed:
        """Add a try, and wait until it has ended or is overdue. Unless `final` is then set, return the reason."""
        self.open[task] = latest
        task.add_done_callback(self._finish)
        while not task.done() and (left := latest.switch_at() - _clock.monotonic()) > 0:
            # Waits with the same attempt displace each other at the leader, so one that works replaces the others.
            works = self.call.wait and latest.node and latest.node.shared.probe_sent > latest.began
            for other, earlier in self.open.items():
                age = _clock.monotonic() - max(earlier.began, self.wait_until)
                if other is not task and (works or age > MAX_TRY_TIME - SWITCH_TIME):
                    other.cancel()
            await asyncio.wait([task], timeout=min(left, SWITCH_TIME))
        error = self._finish(task) if task.done() else None
        # A try that spent most of its time waiting for a connection is no evidence against its node.
        queued = latest.admitted > (latest.began + latest.due) / 2
        return error or Failed("no response in time", maybe_applied=True, avoid=not queued)

    def is_inconclusive(self, error: BaseException | None) -> bool:
        """Report whether another node may accept a rejected renewal, as during the rollout of an access token."""
        return self.call.keeps_lease and isinstance(error, SemaError) and not isinstance(error, NotHeld)

    def _finish(self, task: asyncio.Task[T]) -> Failed | None:
        error = Failed("no response in time", maybe_applied=True) if task.cancelled() else task.exception()
        if self.is_inconclusive(error) and self.open.keys() - {task} and not self.final:
            error = Failed(str(error), maybe_applied=False)
        if isinstance(error, Failed):
            self.open.pop(task, None)
            return error
        if task in self.open and not self.final:
            self.final = task
            if self.call.failures and not self.limit.expired():  # otherwise `follow` is waiting for this try
                self.limit.reschedule(0)
        return None
