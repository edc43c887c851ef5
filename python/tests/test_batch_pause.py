"""A pause of batches never costs a lock that batches could have kept, and it stays long if they really fail."""

import asyncio
import math
from typing import Any

import pytest
from test_lease_contract import rejection, release
from virtual import NEVER, FakeNode, Reply, connected, in_virtual_time, now, success

import semanode
from semanode._runtime import _limits

FAILURES: dict[str, Reply] = {
    "hang": (NEVER, 200, b""),
    "closed": (0, 0, b""),
    "502": (0.01, 502, b"<html>"),
    "missing error page": (0.01, 404, b"<html>"),
    "unknown path": rejection(0.01, 404, "NO_SUCH_PATH"),
}


@pytest.fixture(autouse=True)
def few_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """Renewals have four connections for their first tries, and seven for the others."""
    limits = _limits.Limits
    monkeypatch.setattr(_limits, "Limits", lambda _: limits(128))


def node_with_fault(failure: Reply, until: float, response_time: float) -> FakeNode:
    """Return a node whose batches fail until a time. Single calls always work."""

    def reply(operation: str, _: dict[str, Any]) -> Reply:
        return success(response_time if operation == "touch" else 0)

    def proxy(calls: list[Any]) -> Reply | None:
        return failure if calls[0]["method"] == "touch" and now() < until else None

    return FakeNode(reply, leader="self", proxy=proxy)


async def count_lost(node: FakeNode, count: int, ttl: float, duration: float) -> int:
    async with connected(node) as backend:
        client = semanode.Client(backend=backend)
        locks = [client.lock(str(number), ttl=ttl) for number in range(count)]
        await asyncio.gather(*(lock.acquire_async(blocking=False) for lock in locks))
        node.requests.clear()
        await asyncio.sleep(duration)
        lost = sum(lock.lost.is_set() for lock in locks)
        requests = node.requests.copy()
        await asyncio.gather(*map(release, locks))
    node.requests = requests
    return lost


@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize(("ttl", "fault"), [(1.5, 0.35), (12, 3.5)])
@in_virtual_time
async def test_short_fault_of_batches_loses_no_lock(failure: str, ttl: float, fault: float) -> None:
    """Renewals that fall behind send trial batches while batching is paused.

    Motivation: a short fault behind a load balancer caused the pause.

    Single requests could renew at most 87 of the locks within the renewal budget.
    """
    node = node_with_fault(FAILURES[failure], until=ttl / 3 + fault, response_time=ttl / 12)
    assert await count_lost(node, 100, ttl, duration=1.01 * ttl) == 0


@in_virtual_time
async def test_response_without_the_leader_header_stops_batches_only_until_the_next_response() -> None:
    node = node_with_fault(FAILURES["hang"], until=0, response_time=1)
    node.leader = ""
    asyncio.get_running_loop().call_later(1, setattr, node, "leader", "self")  # after the acquires
    assert await count_lost(node, 100, 12, duration=13) == 0


@pytest.mark.parametrize("failure", FAILURES)
@in_virtual_time
async def test_single_renewals_keep_the_locks_if_batches_always_fail(failure: str) -> None:
    """After a batch fails without a rejection, a single call precedes the next one. Batches pause if only that call
    succeeds.

    Motivation: a proxy that drops batches looks like an outage.
    """
    node = node_with_fault(FAILURES[failure], until=math.inf, response_time=0.3)
    assert await count_lost(node, 60, 12, duration=13) == 0
    assert len(node.times("batch")) < 25


@in_virtual_time
async def test_no_trial_is_sent_while_single_renewals_keep_up() -> None:
    node = node_with_fault(FAILURES["missing error page"], until=math.inf, response_time=0.1)
    assert await count_lost(node, 20, 12, duration=13) == 0
    assert max(node.times("batch")) < 4.1


@in_virtual_time
async def test_second_rejection_ends_the_trials() -> None:
    """The renewals start every 4 s. The first pause ends after 14 s, so the batch at 16 s confirms the rejection."""
    node = node_with_fault(FAILURES["missing error page"], until=math.inf, response_time=0.5)
    await count_lost(node, 50, 12, duration=23)
    assert any(5 < time < 14 for time in node.times("batch"))
    assert max(node.times("batch")) < 16.1
