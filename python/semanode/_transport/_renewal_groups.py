"""Renewals that start together form a group, which has one retry loop and one timer, and changes nodes as a whole.

With a loop for each lock, a failover costs several times as much CPU time as the renewals themselves. The backlog then
makes further tries overdue, until all locks are lost.

A try of a group hands the renewals that still lack a result to the `Batcher`. That merges small groups while
connections are scarce, and splits a group for a size limit, or a proxy that rejects batches or removes Sema-Leader.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import Any

from semanode._backend import Renewal
from semanode._errors import Unavailable
from semanode._model import Hold
from semanode._transport._batch import MAX_CALLS, Batcher, Item, Lane
from semanode._transport._call import Call, Failed
from semanode._transport._nodes import Node, Nodes
from semanode._transport._response import TIMED_OUT
from semanode._transport._tries import Try


class RenewalGroups:
    """Forms the groups of one client. It belongs to one event loop."""

    def __init__(self, send: Callable[[Call[None]], Awaitable[None]]) -> None:
        self._send = send
        self._forming: dict[int, RenewalGroup] = {}
        """The groups that start in the next iteration of the loop, by the binary exponent of their switch time."""

    def add(self, call: Call[Hold]) -> asyncio.Future[Hold]:
        """Return the future result of a renewal. Cancelling it affects no other renewal."""
        assert call.renewal
        _, key = math.frexp(call.renewal.switch_time)
        group = self._forming.get(key)
        if group is None or not group.accepts_members():
            group = self._forming[key] = RenewalGroup(call)
            group.task = asyncio.create_task(self._run(key, group))
        return group.add(call)

    async def _run(self, key: int, group: RenewalGroup) -> None:
        if self._forming.get(key) is group:
            del self._forming[key]
        try:
            await self._send(group)
        except Unavailable:
            for member in list(group.pending):
                member.fail(member.call.no_response())
        except Exception as error:
            for member in list(group.pending):
                member.fail(member.call.final_error(error))
        finally:
            for member in list(group.pending):
                member.cancel()


class RenewalGroup(Call[None]):
    """A call that lasts until each of its members has a result or is cancelled."""

    __slots__ = ("pending", "task")
    task: asyncio.Task[None]

    def __init__(self, first: Call[Hold]) -> None:
        super().__init__(first.method, first.path, {}, lambda _: None, first.name, first.slots, first.within)
        self.urgent = True
        self.exempt = True
        self.renewal = Renewal(math.inf)
        self.pending: dict[_Member, None] = {}

    def accepts_members(self) -> bool:
        return 0 < len(self.pending) < MAX_CALLS  # the task of an empty group was cancelled

    def add(self, call: Call[Hold]) -> _Member:
        """Add a renewal. The group has the shortest switch time and the longest time limit of its members."""
        assert self.renewal and call.renewal
        self.renewal.switch_time = min(self.renewal.switch_time, call.renewal.switch_time)
        self.within = max(self.within, call.within)
        call.failures = self.failures
        member = _Member(self, call)
        self.pending[member] = None
        return member

    def report_failures(self) -> None:
        for member in self.pending:
            member.call.report_failures()

    def stop_if_empty(self) -> None:
        if not self.pending:
            self.task.cancel()


class _Member(asyncio.Future[Hold]):
    """The result of one renewal of a group."""

    __slots__ = ("_group", "call", "items")

    def __init__(self, group: RenewalGroup, call: Call[Hold]) -> None:
        super().__init__()
        self._group = group
        self.call = call
        self.items: list[_MemberItem] = []
        """Its open tries."""

    def succeed(self, hold: Hold) -> None:
        self.set_result(hold)
        self._leave()

    def fail(self, error: Exception) -> None:
        self.set_exception(error)
        self._leave()
        self._group.stop_if_empty()

    def cancel(self, msg: object = None) -> bool:
        if not self.done():
            self._leave()
            self._group.stop_if_empty()
        return super().cancel(msg)

    def _leave(self) -> None:
        del self._group.pending[self]
        for item in list(self.items):
            item.cancel()


class GroupTry(Try):
    """One transmission of the pending renewals of a group to one node, in any number of requests."""

    __slots__ = ("_failure", "_group", "_items", "_nodes", "_result")
    node: Node

    def __init__(self, node: Node, group: RenewalGroup, nodes: Nodes) -> None:
        super().__init__(node)
        self._group = group
        self._nodes = nodes
        self._items: dict[_MemberItem, None] = {}
        self._failure: Failed | None = None
        self._result: asyncio.Future[Any] = asyncio.Future()

    def submit(self, batcher: Batcher, lane: Lane) -> asyncio.Future[Any]:
        """Queue the renewals. The future succeeds with the last one of the group, and fails if any needs a retry."""
        self._result.add_done_callback(self._cancel_items)
        members = list(self._group.pending)
        if lane.has_repeated_renewals:  # without batches, both lanes would otherwise send the same few renewals
            members.reverse()
        for member in members:
            item = _MemberItem(self, member)
            self._items[item] = None
            member.items.append(item)
            batcher.submit(lane, item)
        return self._result

    def mostly_queued(self) -> bool:
        return all(item.try_.mostly_queued() for item in self._items)

    def note_success(self, item: _MemberItem, hold: Hold) -> None:
        self._remove(item)
        item.member.succeed(hold)
        if self._result.done():  # it was cancelled in this iteration of the loop
            self._group.stop_if_empty()
        elif self._group.pending:
            self._fail_if_exhausted()
        else:
            self._result.set_result(None)

    def note_error(self, item: _MemberItem, error: Exception) -> None:
        self._remove(item)
        member = item.member
        is_inconclusive = member.call.is_inconclusive(error)
        if isinstance(error, Failed):
            if self._failure is None or not error.stale:  # a closed idle connection must not hide a failing node
                self._failure = error
        elif is_inconclusive and member.items:  # another try may still succeed
            self._failure = Failed(str(error), maybe_applied=False)
        else:
            if is_inconclusive:
                self._nodes.avoid(self.node)
            member.call.node = self.node.name
            member.fail(member.call.final_error(error))
        self._fail_if_exhausted()

    def note_cancellation(self, item: _MemberItem) -> None:
        self._remove(item)
        self._fail_if_exhausted()

    def _remove(self, item: _MemberItem) -> None:
        del self._items[item]
        item.member.items.remove(item)

    def _fail_if_exhausted(self) -> None:
        needs_retry = self._group.pending and not self._items
        if needs_retry and not self._result.done():
            self._result.set_exception(self._failure or Failed(TIMED_OUT, maybe_applied=True))

    def _cancel_items(self, _: object) -> None:
        for item in list(self._items):
            item.cancel()


class _MemberItem(Item):
    """One renewal in a `GroupTry`. No task waits for it."""

    __slots__ = ("_owner", "member")

    def __init__(self, owner: GroupTry, member: _Member) -> None:
        super().__init__(Try(owner.node), member.call)
        self.try_.due = owner.due
        self.try_.optional = owner.optional
        self.try_.has_untried_node = owner.has_untried_node
        self._owner = owner
        self.member = member

    def succeed(self, result: Any) -> None:
        self.set_result(None)
        self._owner.note_success(self, result)

    def fail(self, error: Exception) -> None:
        self.group.items.pop(self, None)
        if not self.done():
            self.set_result(None)
            self._owner.note_error(self, error)

    def cancel(self, msg: object = None) -> bool:
        if self.done():
            return False
        super().cancel(msg)
        self._owner.note_cancellation(self)
        return True
