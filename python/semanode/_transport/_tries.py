"""The open tries of one call. The first final response ends the call, whichever try it belongs to."""

import asyncio
import math
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Any

from semanode._errors import Denied, LimitReached, SemaError, Unauthenticated
from semanode._runtime import _clock
from semanode._runtime._timeouts import CALL_TIME, FIRST_PROBE_AFTER, MAX_SILENCE, MAX_TRY_TIME, SWITCH_TIME
from semanode._transport._call import Call, Failed, Mismatch
from semanode._transport._http import Headers
from semanode._transport._nodes import Node
from semanode._transport._response import TIMED_OUT, HTTPError, Response
from semanode._transport._results import decode, read_result

Slot = AbstractAsyncContextManager[None]
"""A try holds this share of the connections from before it connects until it has its response."""
NO_SLOT: Slot = nullcontext()

MIN_RELEASE_TRIES = 4
"""How often a rejected release is tried even if there are fewer addresses, which may be load balancers."""


def _needs_agreement(call: Call[Any], error: SemaError) -> bool:
    """Report whether `Rejections` decides if an error is final. Renewals and releases have their own rules."""
    return isinstance(error, Unauthenticated) and not call.urgent


class Try:
    """One transmission of a call to one node. Its times are those of `_clock.monotonic`."""

    __slots__ = (
        "admitted",
        "began",
        "changed",
        "due",
        "has_untried_node",
        "leader",
        "node",
        "optional",
        "wait_until",
    )

    def __init__(self, node: Node | None, wait_until: float = 0) -> None:
        self.node = node
        """None if no host name has resolved."""
        self.wait_until = wait_until
        self.began = _clock.monotonic()
        self.admitted = math.inf
        """When it got its slot."""
        self.due = math.inf
        """When its response is overdue."""
        self.optional = False
        """The call continues if the node is full."""
        self.has_untried_node = False
        """Another node has not failed in this round of its call."""
        """An earlier try may have taken effect when this one was sent."""
        self.leader = ""
        """The Sema-Leader header of its response."""
        self.changed: asyncio.Future[None] | None = None
        """What its call is waiting for."""

    def wake(self) -> None:
        """Make its call check whether the try has ended or is overdue."""
        if self.changed and not self.changed.done():
            self.changed.set_result(None)

    # `LongWait` overrides the next four methods.

    def note_doubtful_connection(self) -> None:
        """Record that the connection of the try may have died silently."""

    def switch_at(self) -> float:
        """Return when the try is overdue, so that the next one must start."""
        return self.due

    def silent_since(self) -> float:
        """Return when the try began, or when its latest sign of life arrived."""
        return self.began

    def replaces_earlier_tries(self) -> bool:
        """Report whether the try is a wait that works. Waits with the same attempt displace each other at the leader."""
        return False

    async def send[T](self, call: Call[T], headers: Headers, within: float, slot: Slot | None = None) -> T:
        """Send the try as a request of its own. `within` limits connecting, and the response after the wait."""
        node = self.node
        if node is None:
            raise Failed("no address", maybe_applied=False)
        with node.first_contact.observe(node.name):
            try:
                async with slot or NO_SLOT:
                    self.admitted = _clock.monotonic()
                    return await self._exchange(node, call, headers, within)
            except HTTPError as error:
                raise Failed.of(error) from error

    async def _exchange[T](self, node: Node, call: Call[T], headers: Headers, within: float) -> T:
        wait = max(0.0, self.wait_until - self.began)

        def body() -> bytes:
            content = call.body(self.wait_until - _clock.monotonic())
            self.mark_sent(call)
            return content

        request = node.origin.request(
            call.method,
            call.target(),
            headers,
            body,
            connect=within,
            respond=wait + within,
            is_release=call.is_release,
            needs_recent=0 < wait < MAX_SILENCE,
            on_doubtful=self.note_doubtful_connection,
        )
        async with request as reply:
            self._note_head(node, call, reply, wait)
            status, content, retry_after = await self._read(reply, call, within)
        return self.settle(call, status, content, retry_after)

    async def _read(self, reply: Response, call: Call[Any], within: float) -> tuple[int, object, str]:
        """Return the status, body and Retry-After of the response."""
        return decode(reply, await reply.read(CALL_TIME))

    def _note_head(self, node: Node, call: Call[Any], reply: Response, wait: float) -> None:
        self.leader = node.note(reply)
        # A node without a leader is slow too, but waiting for it does not help. A stale read is fast under any load.
        shows_load = wait <= FIRST_PROBE_AFTER and reply.status < 500 and "stale" not in call.fields
        if shows_load:
            node.latency.record(_clock.monotonic() - self.admitted - wait)
        if not call.writes:  # the body of a list may take long
            self.due = math.inf

    def mark_sent(self, call: Call[Any]) -> None:
        call.unsettled += 1

    def settle[T](self, call: Call[T], status: int, body: object, retry_after: str) -> T:
        """Interpret the response to the try, and record whether it may have taken effect."""
        try:
            return read_result(call, status, body, retry_after)
        except Mismatch:
            if self.node:
                self.node.origin.close_idle()  # the connection of the response is among them
            raise
        except Failed as failure:
            if not failure.maybe_applied:
                call.unsettled -= 1
            raise
        except SemaError as error:
            if isinstance(error, LimitReached) and self.optional:
                raise Failed(f"LIMIT: {error.args[0]}", maybe_applied=True) from error
            call.unsettled -= 1
            if isinstance(error, (Unauthenticated, Denied)):
                self._handle_rejected_caller(call, error)
            raise

    def _handle_rejected_caller(self, call: Call[Any], error: SemaError) -> None:
        """Raise `Failed` if the call should continue at another node, whose access file may accept the caller."""
        keeps_or_ends_claim = call.keeps_claim or call.urgent
        if not keeps_or_ends_claim or _needs_agreement(call, error):
            return
        call.rejections += 1
        repeats_release = call.is_release and call.rejections < MIN_RELEASE_TRIES
        if self.has_untried_node or repeats_release:
            raise Failed(error.args[0], maybe_applied=False) from error

    def mostly_queued(self) -> bool:
        """Report whether it has spent most of its time waiting for a slot, which is no evidence against its node."""
        return self.admitted > (self.began + self.due) / 2


class OpenTries[T]:
    """The tries of one call that have not failed. It belongs to the task that sends the call."""

    __slots__ = ("_call", "_wait_until", "final", "limit", "open")

    def __init__(self, call: Call[T], wait_until: float) -> None:
        self._call = call
        self._wait_until = wait_until
        self.open: dict[asyncio.Future[T], Try] = {}
        self.final: asyncio.Future[T] | None = None
        """The try that has ended the call, with a result or a rejection."""
        self.limit = asyncio.timeout_at(wait_until + call.within)
        """A final response expires it early, which interrupts whatever the call is waiting for."""

    async def follow(self, task: asyncio.Future[T], latest: Try) -> Failed | None:
        """Add a try, and wait until it has ended or is overdue. Unless `final` is then set, return the reason."""
        self.open[task] = latest
        task.add_done_callback(self._note_end)
        loop = task.get_loop()
        while not task.done():
            left = latest.switch_at() - _clock.monotonic()
            if left <= 0:
                break
            self._cancel_obsolete(latest)
            latest.changed = loop.create_future()
            timer = loop.call_later(min(left, SWITCH_TIME), latest.wake)
            try:
                await latest.changed
            finally:
                timer.cancel()
        failure = None
        if task.done():
            self._note_end(task)  # its callback may not have run yet
            failure = self._failure_of(task)
        if self.final:
            return None
        if failure:
            return failure
        return Failed(TIMED_OUT, maybe_applied=True, avoid=not latest.mostly_queued())

    def cancel_all(self) -> None:
        """Close the remaining tries. The caller must do this as soon as it has left `limit`."""
        while self.open:
            task, _ = self.open.popitem()
            task.cancel()

    def _cancel_obsolete(self, latest: Try) -> None:
        """Close the earlier tries that are too old, or that a working wait has replaced."""
        replaced = latest.replaces_earlier_tries()
        for task, earlier in self.open.items():
            if earlier is latest:
                continue
            age = _clock.monotonic() - max(earlier.began, self._wait_until)
            if replaced or age > MAX_TRY_TIME - SWITCH_TIME:  # the next check may be a switch time away
                task.cancel()

    def _note_end(self, task: asyncio.Future[T]) -> None:
        """Forget a try that has failed, or end the call with its response. A second call changes nothing."""
        failure = self._failure_of(task)  # first, so that asyncio never reports its error as unretrieved
        if task not in self.open:
            return
        self.open[task].wake()
        if failure:
            del self.open[task]
        elif not self.final:
            self.final = task
            if self._call.failures and not self.limit.expired():  # otherwise `follow` is waiting for this try
                self.limit.reschedule(0)

    def _failure_of(self, task: asyncio.Future[T]) -> Failed | None:
        """Return the failure of a try that has ended, or None if its response is final."""
        if task.cancelled():
            return Failed(TIMED_OUT, maybe_applied=True)
        error = task.exception()
        if isinstance(error, Failed):
            return error
        if isinstance(error, SemaError) and _needs_agreement(self._call, error):
            return Failed.rejected(error)
        if not self._call.is_inconclusive(error) or self.final:
            return None
        if any(other is not task for other in self.open):  # that one may still succeed
            return Failed(str(error), maybe_applied=False)
        return None
