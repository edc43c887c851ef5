"""Renewals retry in groups and keep their own results. A lack of CPU time costs only some of the locks."""

import asyncio
import json
from collections import Counter
from datetime import timedelta
from typing import Any
from unittest.mock import patch

import pytest
from test_batch import count_kept, current
from test_lease_contract import delays, rejection
from virtual import NEVER, FakeNode, Reply, connected, in_virtual_time, no_leader, now, success

import semanode
from semanode._backend import Attempt, Renewal, Request
from semanode._leases import _renewer
from semanode._model import Hold
from semanode._runtime import _pacer
from semanode._transport._cluster import Cluster
from semanode._transport._lock_calls import TokenCall
from semanode._transport._router import Rotation


def renew(backend: Cluster, name: str, switch_time: float = 2) -> asyncio.Task[Hold]:
    return asyncio.create_task(backend.renew(name, 1, renewal=Renewal(switch_time, batched=True)))


@in_virtual_time
async def test_failover_takes_one_retry_per_request() -> None:
    """Renewals that start together share their retries.

    Motivation: a retry loop for each lock uses up the CPU quota of a small container.
    """
    with patch.object(Rotation, "note_failure", autospec=True, side_effect=Rotation.note_failure) as note_failure:
        async with connected(current(touch=delays()), second := current()) as backend:
            await asyncio.gather(*(renew(backend, str(number)) for number in range(600)))
    assert note_failure.call_count == 3
    assert second.times("batch") == pytest.approx([2, 2, 2])


@in_virtual_time
async def test_group_retries_only_the_renewals_without_a_result() -> None:
    replies = {"gone": rejection(0, 409, "NOT_HELD"), "denied": rejection(0, 403, "DENIED"), "retried": no_leader()}
    received: Counter[str] = Counter()

    def reply(_: str, fields: dict[str, Any]) -> Reply:
        received[fields["name"]] += 1
        return replies.pop(fields["name"], success(0))

    async with connected(FakeNode(reply, leader="self")) as backend:
        renewals = [renew(backend, name) for name in (*replies, "held", "\ud800")]
        results = await asyncio.gather(*renewals, return_exceptions=True)
    assert list(map(type, results)) == [semanode.NotHeld, semanode.Denied, Hold, Hold, semanode.InvalidRequest]
    assert received == {"gone": 1, "denied": 1, "retried": 2, "held": 1}


@in_virtual_time
async def test_rejection_does_not_end_a_renewal_with_an_open_try() -> None:
    slow = current(touch=delays(then=3))
    denying = current(touch=lambda: rejection(0, 403, "DENIED"))
    async with connected(slow, denying) as backend:
        await asyncio.gather(renew(backend, "a"), renew(backend, "b"))
        assert now() == pytest.approx(3)


@in_virtual_time
async def test_group_has_the_shortest_switch_time_of_its_members() -> None:
    async with connected(current(touch=delays()), second := current()) as backend:
        await asyncio.gather(renew(backend, "a", 1.9), renew(backend, "b", 1.1), renew(backend, "c", 1.5))
    assert second.times("batch") == pytest.approx([1.1])


@in_virtual_time
async def test_group_is_split_for_the_size_limit_of_the_next_node() -> None:
    second = current()
    second.proxy = lambda calls: (0.01, 413, b"<html>") if len(json.dumps(calls)) > 2000 else None
    async with connected(current(touch=delays()), second) as backend:
        await asyncio.gather(*(renew(backend, str(number)) for number in range(100)))
        assert now() < 2.1


@in_virtual_time
async def test_cancelled_renewals_are_not_retried_and_the_last_one_ends_the_group() -> None:
    nodes = [current(touch=delays()) for _ in range(2)]
    retried: list[Any] = []
    nodes[1].proxy = retried.extend
    async with connected(*nodes) as backend:
        first, *others = (renew(backend, name) for name in "abc")
        await asyncio.sleep(1)
        first.cancel()
        await asyncio.sleep(2)
        for other in others:
            other.cancel()
        await asyncio.sleep(0.1)
        assert asyncio.all_tasks() == {asyncio.current_task()}
    assert {call["request"]["name"] for call in retried} == {"b", "c"}


@in_virtual_time
async def test_each_renewal_reports_the_failures_of_its_group() -> None:
    state = Renewal(batched=True)
    async with connected(current(touch=delays())) as backend:
        renewals = renew(backend, "a"), backend.renew("b", 1, renewal=state)
        errors = [*await asyncio.gather(*renewals, return_exceptions=True), state.error]
    assert [error.name for error in errors] == ["a", "b", "b"]
    assert all(type(error) is semanode.OutcomeUnknown and error.nodes for error in errors)


@pytest.mark.parametrize("cancelled", [True, False])
@patch.object(_renewer, "MAX_UNBATCHED", -1)
@in_virtual_time
async def test_waiting_renewal_is_not_sent_after_its_lock_has_ended(cancelled: bool) -> None:
    ttl = timedelta(seconds=30)
    grant = _renewer.Grant(Hold("a", "me", 1, ttl), since=-10, attempt=Attempt("c", 1, 1))
    async with connected(only := current()) as backend:
        renewer = _renewer.Renewer(backend, Request("a", "me", ttl), grant)
        renewer.renew_if_due()
        if cancelled:
            renewer.cancel()
        else:
            renewer.is_over = lambda: True
        await asyncio.sleep(1)
    assert not only.requests


@pytest.mark.parametrize(("count", "kept"), [(35, 35), (150, 35)])
@pytest.mark.parametrize("spread", [0, 9])
@pytest.mark.parametrize("first_response", [0, NEVER], ids=["healthy", "frozen node"])
@patch.object(_pacer, "MIN_PORTION", 4)
@in_virtual_time
async def test_process_keeps_most_locks_that_it_can_afford(
    count: int, kept: int, spread: float, first_response: float
) -> None:
    """Renewals start in portions, and those that are probably too late go last.

    Motivation: otherwise a backlog makes all of them late.

    A renewal costs 0.2 s here, so the process can renew 50 locks in a third of the TTL.
    """

    def charge(owner: type, method: str, seconds: float) -> Any:
        original = getattr(owner, method)

        def slow(*args: Any) -> Any:
            asyncio.get_running_loop()._now += seconds
            return original(*args)

        return patch.object(owner, method, slow)

    nodes = current(touch=delays(then=first_response)), current(), current()
    with charge(Cluster, "renew", 0.06), charge(TokenCall, "body", 0.04), charge(_renewer.Renewer, "_extend", 0.1):
        assert await count_kept(*nodes, count=count, spread=spread) >= kept


@in_virtual_time
async def test_rejected_renewal_moves_to_another_node_although_the_others_succeed() -> None:
    def reply(_: str, fields: dict[str, Any]) -> Reply:
        return rejection(0, 403, "DENIED") if fields["name"] == "denied" else success(0.1)

    single = FakeNode(reply)  # has no batches, so the rejection arrives before the other responses
    async with connected(single, current()) as backend:
        holds = await asyncio.gather(*(renew(backend, name) for name in ("a", "denied", "b")))
    assert list(map(type, holds)) == [Hold] * 3
