"""Detects that the node of a waiting acquire has frozen, in time for the waiter to keep its queue position.

A frozen node closes no connection, so a long wait needs signs of life. They come from one of two sources:

- Heartbeats, which the node writes into the response to the wait itself.
- Probes, which are separate requests (see `_probes`). They serve proxies that buffer or prevent heartbeats.
  Behind a load balancer they may reach another node, so they count only where no heartbeat can be expected.

After `MAX_SILENCE` without a sign of life, `LongWait.switch_at` has passed and the try is overdue. The loop in
`_failover` then sends the same attempt to the next node, or on a new connection if there is only one address. The
leader recognizes the attempt, and the waiter keeps its position. The overdue try stays open until the new one has had
a sign of life, in case its node was only slow.

Behind a load balancer, probes can hide a frozen node until the request's wait is over. A waiter that gets no heartbeats
there can therefore lose its position.
"""

import asyncio
import math
from typing import Any, NamedTuple

from semanode._runtime import _clock
from semanode._runtime._timeouts import FIRST_HEARTBEAT_AFTER, HEARTBEAT_INTERVAL, MAX_SILENCE, WAITER_SWITCH_TIME
from semanode._transport import _heartbeats
from semanode._transport._call import Call
from semanode._transport._http import Headers
from semanode._transport._nodes import Node
from semanode._transport._probes import Prober
from semanode._transport._response import Response
from semanode._transport._tries import Slot, Try

HEARTBEAT_LEAD = 0.1
"""A heartbeat was not buffered if it arrives this many seconds before the result."""


class _Sign(NamedTuple):
    """The times of a sign of life."""

    sent: float
    arrived: float


class LongWait(Try):
    """A try that waits for longer than `FIRST_PROBE_AFTER`."""

    node: Node

    def __init__(self, node: Node, wait_until: float, prober: Prober, *, tolerates_delay: bool) -> None:
        """With `tolerates_delay`, the call has left this node before and found no faster one."""
        super().__init__(node, wait_until)
        self._prober = prober
        self._tolerates_delay = tolerates_delay
        self._uses_probes = not node.heartbeats.trusted
        """Probes are its signs of life. The first heartbeat replaces them."""
        self._first_sign_time = WAITER_SWITCH_TIME
        """How long the first sign of life may take."""
        if tolerates_delay and self._uses_probes:
            self._first_sign_time = node.latency.extend(WAITER_SWITCH_TIME)
        self._start = self.began
        """When the request was written, or when the try began if it is still connecting."""
        self._had_position = False
        """An earlier request may have given the waiter its queue position."""
        self._heartbeats = 0
        self._last_heartbeat: _Sign | None = None
        self._lead_timer: asyncio.TimerHandle | None = None
        self._streamed = False
        """Its heartbeats arrive on time."""

    # When to leave the node.

    def switch_at(self) -> float:
        """Return when the try is overdue. Each sign of life postpones that, up to the end of the wait."""
        overdue_at = self._start + self._first_sign_time
        sign = self._latest_sign()
        if sign:
            overdue_at = max(overdue_at, self._counts_from(sign) + MAX_SILENCE)
        if self._uses_probes and self.node.probe_skipped is not None:
            overdue_at = max(overdue_at, self.node.probe_skipped + MAX_SILENCE)
        return min(self.due, overdue_at)

    def _latest_sign(self) -> _Sign | None:
        if not self._uses_probes:
            return self._last_heartbeat
        shared = self.node.shared
        if shared.probe_returned == -math.inf:  # no probe has succeeded yet
            return None
        return _Sign(shared.probe_sent, shared.probe_returned)

    def _counts_from(self, sign: _Sign) -> float:
        """Return the time at which a sign of life shows that the node was alive."""
        if self._tolerates_delay:  # so that a waiter stays at one of several slow nodes
            return sign.arrived
        if self._had_position:  # a slow sign can still arrive after its node has frozen
            return sign.sent
        if sign.sent >= self._start:
            return sign.sent
        return min(sign.arrived, self._start)  # a freeze before this request cannot have cost a position

    @property
    def lacks_expected_heartbeat(self) -> bool:
        return not self._uses_probes and self._heartbeats == 0

    def silent_since(self) -> float:
        sign = self._latest_sign()
        if not sign:
            return self._start
        return max(self._start, sign.arrived)

    def replaces_earlier_tries(self) -> bool:
        if not self._uses_probes:
            return self._heartbeats > 0
        sign = self._latest_sign()
        return sign is not None and sign.sent > self._start

    def _leave(self) -> None:
        """Leave a node without a leader. The try keeps its minimum time, because all nodes may be without one."""
        self.due = min(self.due, self._start + WAITER_SWITCH_TIME)
        self.wake()

    # The request and its response.

    async def send[T](self, call: Call[T], headers: Headers, within: float, slot: Slot | None = None) -> T:
        self._had_position = call.keeps_claim
        if self._uses_probes:
            self._prober.add(self.node, self._leave, call.name)
        try:
            return await super().send(call, headers | _heartbeats.REQUEST_HEADERS, within, slot)
        finally:
            self._prober.remove(self.node, self._leave)
            if self._lead_timer:
                self._lead_timer.cancel()

    def note_doubtful_connection(self) -> None:
        self._uses_probes = False
        self._prober.remove(self.node, self._leave)

    def mark_sent(self, call: Call[Any]) -> None:
        super().mark_sent(call)
        self._start = _clock.monotonic()

    async def _read(self, reply: Response, call: Call[Any], within: float) -> tuple[int, object, str]:
        if _heartbeats.has_heartbeats(reply):
            deadline = max(self._start, self.wait_until) + within
            status, body, retry_after = await _heartbeats.read_stream(reply, deadline, self._note_heartbeat)
        else:
            status, body, retry_after = await super()._read(reply, call, within)
        missed_heartbeats = not self._streamed and _clock.monotonic() - self._start > HEARTBEAT_INTERVAL
        if missed_heartbeats and _is_from_node(status, body):  # a proxy has withheld them
            self.node.heartbeats.lose()
        return status, body, retry_after

    def _note_heartbeat(self, has_leader: bool) -> None:
        arrived = _clock.monotonic()
        scheduled = self._start + FIRST_HEARTBEAT_AFTER + self._heartbeats * HEARTBEAT_INTERVAL
        self._last_heartbeat = _Sign(sent=min(scheduled, arrived), arrived=arrived)
        self._heartbeats += 1
        if self._heartbeats == 1:
            self._note_first_heartbeat(arrived)
        if not has_leader:
            self._leave()

    def _note_first_heartbeat(self, arrived: float) -> None:
        self._uses_probes = False
        self._prober.remove(self.node, self._leave)
        self.node.first_contact.note_response()
        self._first_sign_time = WAITER_SWITCH_TIME
        elapsed = arrived - self._start
        if elapsed > WAITER_SWITCH_TIME:  # every wait that expects a heartbeat would be overdue
            self.node.heartbeats.lose()
            self.node.latency.record(elapsed - FIRST_HEARTBEAT_AFTER)
        else:
            self._lead_timer = asyncio.get_running_loop().call_later(HEARTBEAT_LEAD, self._note_streamed)
        self.wake()

    def _note_streamed(self) -> None:
        self._streamed = True
        self.node.heartbeats.gain()


def _is_from_node(status: int, body: object) -> bool:
    """Report whether a response is the result of an acquire or a node's error, and not a proxy's error page."""
    if not isinstance(body, dict):
        return False
    error = body.get("error")
    if isinstance(error, dict):
        return "code" in error
    return status in (200, 409)
