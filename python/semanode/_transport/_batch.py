"""Combines concurrent tries into requests to /v1/batch. Retries and time limits are left to the callers.

No try waits for a batch to fill: a request takes the tries that are queued when it gets its share of the connections.
Each kind of call has its own queue and share, so a renewal never waits behind an acquire.

The client sends single calls while responses lack the `Sema-Leader` header, for example because a proxy removes it. If
a proxy rejects or drops a batch, the client repeats its calls singly, or in smaller batches after status 413. A proxy's
error page does not prove that the batch had no effect, so a repeated acquire that fails raises `OutcomeUnknown`, and a
repeated release accepts that the lock is gone.
"""

import asyncio
import json
import math
from collections import OrderedDict
from collections.abc import Iterator
from contextlib import AsyncExitStack, ExitStack, contextmanager
from typing import Any, NamedTuple

from semanode._errors import SemaError
from semanode._runtime import _clock
from semanode._runtime._alarms import Alarms
from semanode._runtime._limits import Limits, Slots
from semanode._runtime._timeouts import CALL_TIME, MAX_TRY_TIME
from semanode._transport._batch_support import MAX_BATCH_BYTES
from semanode._transport._call import Call, Failed, Mismatch
from semanode._transport._http import HeaderValue
from semanode._transport._nodes import Node
from semanode._transport._response import CALLER_REJECTED, HTTPError, Response
from semanode._transport._results import is_result, read_response
from semanode._transport._tries import Try

MAX_CALLS = 256
ITEM_FORMATS = {
    "/v1/acquire": b'{"method":"acquire","request":%s}',
    "/v1/touch": b'{"method":"touch","request":%s}',
    "/v1/release": b'{"method":"release","request":%s}',
}
_TIMERS_PER_SECOND = 32

Result = tuple[int, Any, str]
"""The status, body and Retry-After of one call."""


class Lane(NamedTuple):
    """What the tries of one batch have in common."""

    node: Node
    slots: Slots
    headers: tuple[tuple[str, HeaderValue], ...]

    @property
    def has_repeated_renewals(self) -> bool:
        """Whether the lane is for the tries of renewals that already have an open try."""
        return self.slots is self.node.shared.renewals


class Item(asyncio.Future[Any]):
    """The result of a try that is queued or part of a request."""

    __slots__ = ("call", "group", "try_")
    group: _Group

    def __init__(self, try_: Try, call: Call[Any]) -> None:
        super().__init__()
        self.try_ = try_
        self.call = call

    def cancel(self, msg: object = None) -> bool:
        if self.done():
            return super().cancel(msg)  # which marks an error as retrieved
        self.try_.wake()
        self.group.withdraw(self)
        return super().cancel(msg)

    def fail(self, error: Exception) -> None:
        self.group.items.pop(self, None)
        if not self.done():
            self.set_exception(error)
            self.try_.wake()

    def succeed(self, result: object) -> None:
        self.set_result(result)
        self.try_.wake()


class _Group:
    """Open tries, and the task that serves them. The task is cancelled when all of them have been."""

    __slots__ = ("items", "task")
    task: asyncio.Task[None]

    def __init__(self) -> None:
        self.items: OrderedDict[Item, None] = OrderedDict()

    def add(self, item: Item) -> None:
        self.items[item] = None
        item.group = self

    def withdraw(self, item: Item) -> None:
        self.items.pop(item, None)
        if not self.items:
            self.task.cancel()


class _Queue(_Group):
    """The tries of a lane that wait for a share of the connections."""

    __slots__ = ()

    def start_request(self, lane: Lane, max_calls: int, slot: ExitStack | None) -> _Request:
        """Move tries and the task to a new request, in the order in which the lane admits single requests."""
        newest_first = not isinstance(lane.slots, asyncio.Semaphore)
        now = _clock.monotonic()
        request = _Request(slot)
        request.task = self.task
        for _ in range(min(len(self.items), max_calls)):
            item, _ = self.items.popitem(last=newest_first)
            item.try_.admitted = now
            request.add(item)
        return request


class _Request(_Group):
    """The tries that are sent together."""

    __slots__ = ("slot",)

    def __init__(self, slot: ExitStack | None) -> None:
        super().__init__()
        self.slot = slot
        """Frees its share of the connections before it ends. None for a trial, and if the share is borrowed."""

    @contextmanager
    def ending_all_tries(self) -> Iterator[None]:
        """Pass an error of the block to all open tries, and leave none of them open."""
        try:
            yield
        except Exception as error:
            for item in list(self.items):
                item.fail(error)
        finally:
            while self.items:  # `Limits` may have cancelled the task to free its connection
                item, _ = self.items.popitem()
                item.cancel()


class Batcher:
    """The queues of one client. It belongs to one event loop."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._queues: dict[Lane, _Queue] = {}
        self._alarms = Alarms()

    def submit(self, lane: Lane, item: Item) -> Item:
        """Queue a try, and return its future result."""
        call = item.call
        self._enqueue(lane, item)
        if call.renewal and lane.has_repeated_renewals:
            self._start_trial_if_due(lane, item.try_.began, call.renewal.switch_time)
        return item

    async def wait(self, item: Item, limit: float) -> None:
        """Wait for a try that was just submitted. The limit is rounded down, so that concurrent tries share a timer."""
        deadline = math.floor((_clock.now() + limit) * _TIMERS_PER_SECOND) / _TIMERS_PER_SECOND
        wake = item.try_.wake
        item.try_.changed = asyncio.Future()
        self._alarms.set(wake, deadline)
        try:
            await item.try_.changed
        finally:
            self._alarms.clear(wake)

    def give_up_slot(self, item: Item) -> None:
        """Free the share of an overdue try for the next one. Its request stays open."""
        group = item.group
        if isinstance(group, _Request) and group.slot:
            group.slot.close()
            self._limits.add_overdue(group.task)
        else:  # it is still queued
            item.cancel()

    def _enqueue(self, lane: Lane, item: Item) -> None:
        queue = self._queues.get(lane)
        if queue is None or not queue.items:  # the task of an empty queue was cancelled, or has moved on to a request
            queue = self._queues[lane] = _Queue()
            self._start_sender(lane, queue)
        queue.add(item)

    def _start_sender(self, lane: Lane, queue: _Queue) -> None:
        def forget_if_empty(_: object) -> None:
            if not queue.items and self._queues.get(lane) is queue:
                del self._queues[lane]

        queue.task = asyncio.create_task(self._send_next(lane, queue))
        queue.task.add_done_callback(forget_if_empty)

    async def _send_next(self, lane: Lane, queue: _Queue) -> None:
        """Wait for a share of the connections, and send one request with the tries that are queued by then."""
        node = lane.node
        async with AsyncExitStack() as stack:
            slot = await self._take_slot(lane, stack)
            max_bytes = node.batches.max_bytes()
            may_batch = len(queue.items) >= node.batches.min_calls() and node.accepts_batches()
            is_control = may_batch and node.batches.needs_control()
            if may_batch:
                node.batches.note_request(is_control=is_control)
            max_calls = MAX_CALLS if may_batch and not is_control else 1

            request = queue.start_request(lane, max_calls, slot)
            if queue.items:
                self._start_sender(lane, queue)

            with request.ending_all_tries():
                if len(request.items) > 1:
                    node.batches.batches_begun += 1
                    await self._send_batch(lane, request, max_bytes)
                else:
                    batches_before = node.batches.batches_begun
                    await _send_single(lane, request)
                    if is_control:
                        node.batches.control_succeeded(batches_before)

    async def _take_slot(self, lane: Lane, stack: AsyncExitStack) -> ExitStack | None:
        """Take a share of the connections until `stack` is closed. Return a way to free it earlier, if there is one."""
        if lane.has_repeated_renewals:
            await stack.enter_async_context(self._limits.borrow(lane.slots))
            return None
        await lane.slots.acquire()
        slot = stack.enter_context(ExitStack())
        slot.callback(lane.slots.release)
        return slot

    def _start_trial_if_due(self, lane: Lane, now: float, interval: float) -> None:
        """Send a batch during a pause if single requests do not keep up with the renewals. Its success ends the pause.

        The trial costs nothing if a proxy really drops it. It takes only tries that have become overdue in the queue,
        so each of them has a successor, and its connection counts as idle.
        """
        node = lane.node
        if node.leader == "" or not node.batches.begin_trial(now, interval):  # no Sema-Leader, so no batches
            return
        queue = self._queues[lane]
        overdue = [item for item in queue.items if item.try_.due <= now]
        if not overdue:
            return
        trial = _Request(slot=None)
        for item in overdue[-MAX_CALLS:]:
            queue.withdraw(item)
            trial.add(item)
        trial.task = asyncio.create_task(self._send_trial(lane, trial))
        self._limits.add_overdue(trial.task)

    async def _send_trial(self, lane: Lane, trial: _Request) -> None:
        with trial.ending_all_tries():
            await self._send_batch(lane, trial, MAX_BATCH_BYTES)

    async def _send_batch(self, lane: Lane, request: _Request, max_bytes: int) -> None:
        node = lane.node
        began = _clock.monotonic()
        batch = _Batch(max_bytes)

        def body() -> bytes:
            self._fill(batch, lane, request)
            return batch.encode()

        try:
            async with node.origin.request(
                "POST", "/v1/batch", dict(lane.headers), body, connect=MAX_TRY_TIME, respond=MAX_TRY_TIME
            ) as response:
                text = await response.read(CALL_TIME)
                results = batch.read_results(response.status, text)
                _verify_all(batch.items, results)
                response.unique = any(status == 200 for status, _, _ in results)
                response.rejects_caller |= any(status in CALLER_REJECTED for status, _, _ in results)
        except HTTPError as error:
            if error.sent:
                node.batches.suspect = True
            raise Failed.of(error) from error

        if results:
            self._note_success(node, response, batch, results, began)
            _deliver(batch.items, results)
        elif batch.items:
            self._handle_rejection(lane, request, batch, response)

    def _fill(self, batch: _Batch, lane: Lane, request: _Request) -> None:
        """Add the open tries of a request to its batch, and queue those again that exceed the size limit."""
        for item in list(request.items):
            try:
                part = ITEM_FORMATS[item.call.path] % item.call.body(0)
            except Exception as error:  # an invalid argument must not fail the other calls
                item.fail(error)
                continue
            if batch.has_space_for(part):
                item.try_.mark_sent(item.call)
                batch.add(item, part)
            else:
                self._requeue(lane, item)

    def _requeue(self, lane: Lane, item: Item) -> None:
        del item.group.items[item]
        self._enqueue(lane, item)

    def _note_success(self, node: Node, response: Response, batch: _Batch, results: list[Result], began: float) -> None:
        node.batches.accept()
        node.note(response)
        # A node without a leader is slow too, but waiting for it does not help.
        if any(status < 500 for status, _, _ in results):
            node.latency.record(_clock.monotonic() - began)
        if not batch.items[0].call.renewal:
            self._limits.note_batch(len(batch.items))

    def _handle_rejection(self, lane: Lane, request: _Request, batch: _Batch, response: Response) -> None:
        """Raise `Failed` if a single call might have failed too. Otherwise queue the tries again, for other requests."""
        support = lane.node.batches
        failure = _read_failure(response)
        if not failure.maybe_applied:
            for item in batch.items:
                item.call.unsettled -= 1

        if _may_be_transient(response.status):
            is_outage_of_node = response.status >= 500 and not failure.maybe_applied
            if not is_outage_of_node:
                support.suspect = True
            raise failure

        if response.status == 413 and len(batch.items) > 2:
            support.reject(max_bytes=batch.size // 2)
        else:
            support.reject()
        for item in list(request.items):
            self._requeue(lane, item)


class _Batch:
    """The body of a request to /v1/batch."""

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self.items: list[Item] = []
        """The tries in the order of the results. One that is cancelled after it was sent keeps its position."""
        self.size = 0
        self._parts: list[bytes] = []

    def has_space_for(self, part: bytes) -> bool:
        return not self.items or self.size + len(part) <= self._max_bytes

    def add(self, item: Item, part: bytes) -> None:
        self.items.append(item)
        self.size += len(part)
        self._parts.append(part)

    def encode(self) -> bytes:
        return b'{"calls":[%s]}' % b",".join(self._parts)

    def read_results(self, status: int, text: bytes) -> list[Result]:
        """Return one result for each try, or nothing if the response has anything else."""
        if status != 200:
            return []
        try:
            results = [_read_result(result) for result in json.loads(text)["results"]]
        except ValueError, LookupError, TypeError:
            return []
        if len(results) != len(self.items):
            return []
        return results


async def _send_single(lane: Lane, request: _Request) -> None:
    (item,) = request.items
    result = await item.try_.send(item.call, dict(lane.headers), MAX_TRY_TIME)
    item.succeed(result)


def _verify_all(items: list[Item], results: list[Result]) -> None:
    """Fail the whole request, which closes its connection, if any result belongs to another call.

    The other results may be misplaced too, and an error or a grant with the same name would not show that.
    """
    for item, (status, body, _) in zip(items, results, strict=False):  # a rejected batch has no results
        if is_result(status, body) and not item.call.matches(body):
            raise HTTPError(str(Mismatch()), sent=True)


def _deliver(items: list[Item], results: list[Result]) -> None:
    for item, result in zip(items, results, strict=True):
        if item.done():  # it was cancelled
            continue
        try:
            item.succeed(item.try_.settle(item.call, *result))
        except (Failed, SemaError) as error:
            item.fail(error)


def _read_result(result: Any) -> Result:
    return int(result["status"]), result["body"], str(result.get("retryAfter", ""))


def _may_be_transient(status: int) -> bool:
    """Report whether an outage, an overload or a change of credentials can explain a status."""
    return status in (401, 408, 429, 500) or status > 501


def _read_failure(response: Response) -> Failed:
    """Interpret a response without results."""
    try:
        read_response(response, response.body, Call("POST", "/v1/batch", {}, len))
    except SemaError as error:
        return Failed(str(error), maybe_applied=False)
    except Failed as failure:
        return failure
    return Failed("invalid response to a batch", maybe_applied=True)
