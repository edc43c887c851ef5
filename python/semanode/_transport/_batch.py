"""Combines concurrent tries into requests to /v1/batch. Each call still has its own retries and time limit.

No try waits for a batch to fill: a request takes the tries that are queued when it gets its share of the connections.
Each kind of call has its own queue and share, so a renewal never waits behind an acquire.
"""

from __future__ import annotations

import asyncio
import json
from collections import OrderedDict
from contextlib import AsyncExitStack, ExitStack
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from semanode._errors import SemaError
from semanode._runtime import _clock
from semanode._runtime._alarms import Alarms
from semanode._runtime._limits import Limits, Slots
from semanode._runtime._timeouts import CALL_TIME, MAX_TRY_TIME
from semanode._transport._call import Call, Failed, read_response
from semanode._transport._nodes import Node
from semanode._transport._response import HTTPError, Response
from semanode._transport._tries import Try

MAX_CALLS = 256
ITEM_FORMATS = {
    f"/v1/{method}": b'{"method":"%s","request":%%s}' % method.encode() for method in ("acquire", "touch", "release")
}


class Lane(NamedTuple):
    """What the tries of one batch have in common."""

    node: Node
    slots: Slots
    headers: tuple[tuple[str, str], ...]


class Item(asyncio.Future[Any]):
    """The result of a try that is queued or part of a request."""

    __slots__ = ("call", "group", "this")
    call: Call[Any]
    this: Try
    group: _Group

    def cancel(self, msg: object = None) -> bool:
        if self.done():
            return super().cancel(msg)  # which marks an error as retrieved
        self.this.wake()
        self.group.items.pop(self, None)
        if not self.group.items:
            self.group.task.cancel()
        return super().cancel(msg)

    def fail(self, error: Exception) -> None:
        self.group.items.pop(self, None)
        if not self.done():
            self.set_exception(error)
            self.this.wake()

    def succeed(self, result: object) -> None:
        self.set_result(result)
        self.this.wake()


@dataclass(slots=True)
class _Group:
    """The open tries of a queue or of a request. The task is cancelled when all of them have been."""

    task: asyncio.Task[None] = field(init=False)
    items: OrderedDict[Item, None] = field(default_factory=OrderedDict)
    slot: ExitStack | None = None


class Batcher:
    """The queues of one client. It belongs to one event loop."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._queues: dict[Lane, _Group] = {}
        self._alarms = Alarms()

    def submit(self, lane: Lane, this: Try, call: Call[Any]) -> Item:
        item = Item()
        item.this, item.call = this, call
        self._enqueue(lane, item)
        return item

    async def wait(self, item: Item, limit: float) -> None:
        """Wait for a try that was just submitted. The limit is rounded down, so that concurrent tries share a timer."""
        wake, item.this.changed = item.this.wake, asyncio.Future()
        self._alarms.set(wake, (_clock.now() + limit) * 32 // 1 / 32)
        try:
            await item.this.changed
        finally:
            self._alarms.clear(wake)

    def give_up_slot(self, item: Item) -> None:
        """Free the share of an overdue try for the next one. Its request stays open."""
        if slot := item.group.slot:
            slot.close()
            self._limits.add_overdue(item.group.task)
        else:
            item.cancel()

    def _enqueue(self, lane: Lane, item: Item) -> None:
        if not (queue := self._queues.get(lane)) or not queue.items:
            queue = self._queues[lane] = _Group()
            self._start(lane, queue)
        queue.items[item], item.group = None, queue

    def _start(self, lane: Lane, queue: _Group) -> None:
        def forget(_: object) -> None:
            if not queue.items and self._queues.get(lane) is queue:
                del self._queues[lane]

        queue.task = asyncio.create_task(self._send_next(lane, queue))
        queue.task.add_done_callback(forget)

    async def _send_next(self, lane: Lane, queue: _Group) -> None:
        node, request = lane.node, _Group()
        async with AsyncExitStack() as stack:
            if lane.slots is node.shared.renewals:
                await stack.enter_async_context(self._limits.borrow(lane.slots))
            else:
                await lane.slots.acquire()
                request.slot = stack.enter_context(ExitStack())
                request.slot.callback(lane.slots.release)
            batch = len(queue.items) > (2 if node.batches.suspect else 1) and node.accepts_batches()
            control = batch and node.batches.needs_control()
            request.task, now = queue.task, _clock.monotonic()
            for _ in range(min(len(queue.items), MAX_CALLS) if batch and not control else 1):
                item, _ = queue.items.popitem(last=not isinstance(lane.slots, asyncio.Semaphore))
                request.items[item], item.group, item.this.admitted = None, request, now
            if queue.items:
                self._start(lane, queue)
            try:
                if len(request.items) > 1:
                    await self._send_batch(lane, request)
                else:
                    result = await item.this.send(item.call, dict(lane.headers), MAX_TRY_TIME)
                    item.succeed(result)
                    if control:
                        node.batches.control_succeeded()
            except Exception as error:
                for item in list(request.items):
                    item.fail(error)
            finally:
                while request.items:  # the task may have been evicted
                    request.items.popitem()[0].cancel()

    async def _send_batch(self, lane: Lane, request: _Group) -> None:
        node, began, size = lane.node, _clock.monotonic(), 0
        sent: list[Item] = []

        def requeue(item: Item) -> None:
            del request.items[item]
            self._enqueue(lane, item)

        def body() -> bytes:
            nonlocal size
            parts: list[bytes] = []
            limit = node.batches.max_bytes()
            for item in list(request.items):
                try:
                    part = ITEM_FORMATS[item.call.path] % item.call.body(0)
                except Exception as error:  # an invalid argument must not fail the other calls
                    item.fail(error)
                    continue
                if parts and size + len(part) > limit:
                    requeue(item)
                    continue
                size += len(part)
                item.this.mark_sent(item.call)
                parts.append(part)
                sent.append(item)
            return b'{"calls":[%s]}' % b",".join(parts)

        try:
            async with node.origin.request(
                "POST", "/v1/batch", dict(lane.headers), body, connect=MAX_TRY_TIME, respond=MAX_TRY_TIME
            ) as reply:
                results = _read_results(reply.status, await reply.read(CALL_TIME), len(sent))
                best = min((status for status, _, _ in results), default=reply.status)
                reply.unique = best == 200
        except HTTPError as error:
            node.batches.suspect |= error.sent
            raise Failed.of(error) from error
        if results:
            node.batches.accept()
            node.note(reply)
            if best < 500:
                node.latency.record(_clock.monotonic() - began)
            if not sent[0].call.renewal:
                self._limits.note_batch(len(sent))
            for item, result in zip(sent, results, strict=True):
                try:
                    if not item.done():
                        item.succeed(item.this.settle(item.call, *result))
                except (Failed, SemaError) as error:
                    item.fail(error)
        elif sent:
            failure = _read_failure(reply)
            for item in sent:
                item.call.unsettled -= not failure.maybe_applied
            if reply.status in (401, 408, 429, 500) or reply.status > 501:  # a single call might have failed too
                node.batches.suspect |= failure.maybe_applied or reply.status < 500
                raise failure
            node.batches.reject(size // 2 if reply.status == 413 and len(sent) > 2 else 0)
            for item in list(request.items):
                requeue(item)


def _read_results(status: int, text: bytes, count: int) -> list[tuple[int, object, str]]:
    """Return the status, body and Retry-After of each call, or nothing if the response has anything else."""
    try:
        results = [(int(r["status"]), r["body"], str(r.get("retryAfter", ""))) for r in json.loads(text)["results"]]
    except (ValueError, LookupError, TypeError):
        return []
    return results if status == 200 and len(results) == count else []


def _read_failure(reply: Response) -> Failed:
    try:
        read_response(reply, reply.body, Call("POST", "/v1/batch", {}, len))
    except SemaError as error:
        return Failed(str(error), maybe_applied=False)
    except Failed as failure:
        return failure
    return Failed("invalid response to a batch", maybe_applied=True)
