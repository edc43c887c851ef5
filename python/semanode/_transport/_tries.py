"""The open tries of one call. The first final response ends the call, whichever try it belongs to."""

from __future__ import annotations

import asyncio
import math
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

from semanode._errors import LimitReached, NotHeld, SemaError
from semanode._runtime import _clock
from semanode._runtime._timeouts import (
    CALL_TIME,
    FIRST_PROBE_AFTER,
    MAX_SILENCE,
    MAX_TRY_TIME,
    SWITCH_TIME,
    WAITER_SWITCH_TIME,
)
from semanode._transport._call import Call, Failed, decode, read_result
from semanode._transport._nodes import Node
from semanode._transport._response import HTTPError

T = TypeVar("T")
Slot = AbstractAsyncContextManager[None] | None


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
    is_retry: bool = False
    leader: str = ""
    """The Sema-Leader header of its response."""
    changed: asyncio.Future[None] | None = None

    def wake(self) -> None:
        """Make its call check whether the try has ended or is overdue."""
        if self.changed and not self.changed.done():
            self.changed.set_result(None)

    def leave(self) -> None:
        """Make a wait overdue. It keeps its minimum time, because all nodes may be without a leader."""
        self.due = min(self.due, self.began + WAITER_SWITCH_TIME)
        self.wake()

    async def send(self, call: Call[T], headers: dict[str, str], within: float, slot: Slot = None) -> T:
        """Send the try as a request of its own."""
        if (node := self.node) is None:
            raise Failed("no address", maybe_applied=False)
        with node.first_contact.observe(node.name):
            return await self._send(node, call, headers, within, slot)

    async def _send(self, node: Node, call: Call[T], headers: dict[str, str], within: float, slot: Slot) -> T:
        wait = max(0.0, self.wait_until - self.began)

        def body() -> bytes:
            content = call.body(self.wait_until - _clock.monotonic())
            self.mark_sent(call)
            return content

        request = node.origin.request(call.method, call.target(), headers, body, connect=within, respond=wait + within)
        try:
            async with slot or nullcontext():
                self.admitted = _clock.monotonic()
                async with request as reply:
                    self.leader = node.note(reply)
                    # A node without a leader is slow too, but waiting for it does not help.
                    if wait <= FIRST_PROBE_AFTER and reply.status < 500 and "stale" not in call.fields:
                        node.latency.record(_clock.monotonic() - self.admitted - wait)
                    if not call.writes:  # a list may be long
                        self.due = math.inf
                    text = await reply.read(CALL_TIME)
        except HTTPError as err:
            raise Failed.of(err) from err
        return self.settle(call, *decode(reply, text, call))

    def mark_sent(self, call: Call[Any]) -> None:
        self.is_retry = call.maybe_applied
        call.unsettled += 1

    def settle(self, call: Call[T], status: int, body: object, retry_after: str) -> T:
        """Interpret the response to the try."""
        try:
            result = read_result(call, status, body, retry_after)
        except (Failed, SemaError) as err:
            if isinstance(err, LimitReached) and self.optional:
                raise Failed(f"LIMIT: {err.args[0]}", maybe_applied=True) from err
            if isinstance(err, SemaError) or not err.maybe_applied:
                call.unsettled -= 1
            raise
        if status == 409 and not call.wait and not self.is_retry and call.unsettled > 1:
            # An older node records only the refusal of a retry, so the other try could still acquire the lock.
            raise Failed("refused while another try was open", maybe_applied=True, avoid=False)
        return result

    def switch_at(self) -> float:
        """Return when the next try must start. During a wait, each successful probe postpones that."""
        if not self.node or self.wait_until <= self.began:
            return self.due
        probed = max(self.node.shared.probe_returned, self.node.probe_skipped)
        return min(self.due, max(self.began + WAITER_SWITCH_TIME, probed + MAX_SILENCE))


class OpenTries(Generic[T]):
    def __init__(self, call: Call[T], wait_until: float) -> None:
        self.call, self.wait_until = call, wait_until
        self.open: dict[asyncio.Future[T], Try] = {}
        """The caller empties this when it leaves `limit`."""
        self.final: asyncio.Future[T] | None = None
        self.limit = asyncio.timeout_at(wait_until + call.within)
        """A final response expires it early, which interrupts whatever the call is waiting for."""

    async def follow(self, task: asyncio.Future[T], latest: Try) -> Failed | None:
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
            latest.changed = task.get_loop().create_future()
            timer = task.get_loop().call_later(min(left, SWITCH_TIME), latest.wake)
            try:
                await latest.changed
            finally:
                timer.cancel()
        if self.final:
            return None
        error = self._finish(task) if task.done() else None
        # A try that spent most of its time waiting for a connection is no evidence against its node.
        queued = latest.admitted > (latest.began + latest.due) / 2
        return error or Failed("no response in time", maybe_applied=True, avoid=not queued)

    def is_inconclusive(self, error: BaseException | None) -> bool:
        """Report whether another node may accept a rejected renewal, as during the rollout of an access token."""
        return self.call.keeps_lease and isinstance(error, SemaError) and not isinstance(error, NotHeld)

    def _finish(self, task: asyncio.Future[T]) -> Failed | None:
        if this := self.open.get(task):
            this.wake()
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
