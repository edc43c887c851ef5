"""Batches: each call keeps its own result, the lease contract holds, and the client works without them."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any
from unittest.mock import patch

import pytest
from nodes import Nodes
from test_lease_contract import EPSILON, Case, delays, node, refusal, rejection, release
from virtual import NEVER, FakeNode, Reply, connected, in_virtual_time, no_leader, now, serial, success

import semanode
from semanode import _settings
from semanode._backend import Attempt, Outcome, Renewal, Request
from semanode._leases import _renewer, _session
from semanode._runtime import _limits
from semanode._transport._cluster import Cluster

seeds = pytest.mark.parametrize("seed", range(2))


def current(**replies: Callable[[], Reply]) -> FakeNode:
    return FakeNode(node(**replies).reply, leader="other")


def acquire(backend: Cluster, name: str = "a", owner: str = "me") -> Awaitable[Outcome]:
    return backend.acquire(Request(name, owner, timedelta(seconds=30)), Attempt("c", next(serial), 1))


async def burst(backend: Cluster, count: int, owner: str = "me") -> list[Any]:
    await backend.release("a", 1)  # the response shows whether the node has batches
    return await asyncio.gather(*(acquire(backend, str(i), owner) for i in range(count)), return_exceptions=True)


@pytest.fixture
def few_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """Renewals have two connections, and two more for each node, so a few locks are enough to need batches."""
    limits = _limits.Limits
    monkeypatch.setattr(_limits, "Limits", lambda _: limits(32))
    monkeypatch.setattr(_renewer, "MAX_UNBATCHED", -1)


async def test_real_node_serves_batches(cluster: Nodes, name: str) -> None:
    backend, names = Cluster(_settings.read(cluster.endpoints)), [f"{name}/{next(serial)}" for _ in range(20)]
    await backend.get(name, 0)
    with patch.object(backend.limits, "note_batch") as note_batch:
        requests = [Request(each, "me", timedelta(minutes=10)) for each in names]
        outcomes = await asyncio.gather(*(backend.acquire(r, Attempt(r.name[-9:], 1, 1)) for r in requests))
        holds = await asyncio.gather(
            *(backend.renew(o.hold.name, o.hold.token, renewal=Renewal(batched=True)) for o in outcomes)
        )
        await asyncio.gather(*(backend.release(hold.name, hold.token) for hold in holds))
    assert note_batch.called and [hold.name for hold in holds] == names
    assert not (await backend.list(name, "", 0))[0]
    await backend.close()


@in_virtual_time
async def test_each_call_of_a_batch_gets_its_own_result() -> None:
    replies = {"1": refusal(0), "2": rejection(0, 403, "DENIED"), "3": no_leader(), "4": (0, 200, None)}

    def reply(_: str, fields: dict[str, Any]) -> Reply:
        assert fields.get("retry", False) == (fields["name"] == "4" and "4" not in replies)
        return replies.pop(fields["name"], success(0))

    async with connected(only := FakeNode(reply, leader="self")) as backend:
        await backend.release("a", 1)
        names = [*map(str, range(300)), "\ud800"]
        results = await asyncio.gather(*(acquire(backend, name) for name in names), return_exceptions=True)
    assert not results[1].hold and type(results[2]) is semanode.Denied and type(results[-1]) is semanode.InvalidRequest
    assert [result.hold.name for result in results[3:-1]] == names[3:-1]
    assert only.times("batch") == [0, 0] and len(only.times("acquire")) == 3


@pytest.mark.parametrize(("leader", "count"), [("self", 1), ("", 10)], ids=["lone call", "no Sema-Leader"])
@in_virtual_time
async def test_call_uses_its_own_route(leader: str, count: int) -> None:
    """A lone call, and any call to a node without `Sema-Leader`, is sent singly.

    Motivation: a proxy that removes the header may not forward batches either.
    """
    async with connected(only := FakeNode(node().reply, leader=leader)) as backend:
        await burst(backend, count)
    assert only.times("acquire") == [0] * count and not only.times("batch")


@pytest.mark.parametrize("limit", [256 << 10, 50_000])
@in_virtual_time
async def test_batches_fit_the_size_limit_of_a_node_or_proxy(limit: int) -> None:
    """Status 413 halves the size of batches.

    Motivation: a proxy limits the size of requests.
    """
    only = current()
    only.proxy = lambda calls: (1e-3, 413, b"<html>") if len(json.dumps(calls)) > limit else None
    async with connected(only) as backend:
        assert all(outcome.hold for outcome in await burst(backend, 40, "é" * 10 + "x" * 10_000))
        assert len(only.times("acquire")) <= 3 and (now() == 0) == (limit == 256 << 10)


@pytest.mark.parametrize("reply", [success(0), rejection(0)], ids=["grant", "error"])
@in_virtual_time
async def test_repeated_response_is_used_only_if_it_has_no_grant(reply: Reply) -> None:
    only = current(acquire=lambda: refusal(0))
    only.proxy = lambda calls: (0, 200, {"results": [{"status": reply[1], "body": reply[2]}] * len(calls)})
    async with connected(only) as backend:
        await backend.release("a", 1)
        backend._failover._calls += 1  # so that all calls use one connection
        for _ in range(2):
            results = await asyncio.gather(acquire(backend), acquire(backend), return_exceptions=True)
    assert all(not r.hold if reply[1] == 200 else type(r) is semanode.LimitReached for r in results)


@in_virtual_time
async def test_cancelled_call_is_not_sent_and_does_not_cancel_its_batch() -> None:
    only, sent = current(touch=delays(then=0.5)), []
    only.handshake, only.proxy = 0.5, sent.extend
    async with connected(only) as backend:
        calls = [asyncio.create_task(backend.renew(name, 1, renewal=Renewal(batched=True))) for name in "abc"]
        for call in calls[:2]:
            await asyncio.sleep(0.4)
            call.cancel()
        await calls[2]
        assert now() == pytest.approx(1) and {call["request"]["name"] for call in sent} == {"b", "c"}


@pytest.mark.usefixtures("few_files")
@in_virtual_time
async def test_hanging_batch_of_acquires_delays_no_renewal_and_leaves_nothing_behind() -> None:
    async with connected(only := current(acquire=delays())) as backend:
        acquires = asyncio.create_task(burst(backend, 10))
        await asyncio.sleep(1)
        await asyncio.gather(*(backend.renew("a", 1, renewal=Renewal(batched=True)) for _ in range(10)))
        assert now() == 1 and only.times("batch") == [0, 1]
        assert {type(error) for error in await acquires} == {semanode.OutcomeUnknown}
        await asyncio.sleep(1)
        assert asyncio.all_tasks() - set(only.connections) == {asyncio.current_task()}
        assert not backend._failover.batcher._queues and backend.limits.calls._value == 2


@in_virtual_time
async def test_overdue_batch_of_acquires_stays_open() -> None:
    """An overdue batch stays open, and frees its slot unless it has renewals.

    Motivation: the node is slow, not frozen.
    """
    async with connected(current(acquire=delays(then=3)), current(acquire=delays())) as backend:
        assert all(outcome.hold for outcome in await burst(backend, 10)) and now() == pytest.approx(3)


@pytest.mark.usefixtures("few_files")
@patch.object(_session, "MAX_FIRST_TRIES", 10)
@in_virtual_time
async def test_burst_of_a_new_client_is_admitted_in_batches() -> None:
    """In a burst, at most 512 first tries are in progress. Other acquires wait for their turn or time limit.

    Motivation: more would keep the I/O thread so busy that all time out.
    """
    only, sizes = current(acquire=delays(then=1)), []
    only.proxy = lambda calls: sizes.append(len(calls))
    async with connected(only) as backend:
        client = semanode.Client(backend=backend)
        locks = [client.lock(str(i), ttl=300) for i in range(100)]
        assert all(await asyncio.gather(*(lock.acquire_async() for lock in locks)))
        assert max(sizes) <= 10 and sum(sizes) > 50
        for lock in locks:
            await release(lock)


@pytest.mark.usefixtures("few_files")
@patch.object(_session, "MAX_FIRST_TRIES", 0)
@in_virtual_time
async def test_acquire_that_is_not_admitted_tries_at_its_deadline() -> None:
    async with connected(current()) as backend:
        lock = semanode.Client(backend=backend).lock("a")
        assert await lock.acquire_async(timeout=2) and now() == pytest.approx(2)
        await release(lock)


# The lease contract.


@seeds
@pytest.mark.parametrize("frozen", [0, 1, 2])
@in_virtual_time
async def test_batched_renewals_stay_open_and_move_on(seed: int, frozen: int) -> None:
    case = Case(seed)
    response = min(case.budget - frozen * case.switch, 10) - EPSILON
    nodes = [current(touch=delays(then=response if i >= frozen else NEVER)) for i in range(3)]
    await case.assert_kept(*nodes, count=40)
    assert nodes[frozen].times("batch")


@seeds
@in_virtual_time
async def test_lease_starts_before_the_batch(seed: int) -> None:
    case = Case(seed)
    only = current(touch=delays(*[case.slowest] * 20))
    async with case.holding(only, count=20) as locks:
        assert await locks[-1].lost.wait_async()
        sent = only.times("batch")[0]
        assert now() == pytest.approx(sent + case.lease, abs=1e-6) and 0 <= case.ttl / 3 - sent <= case.ttl / 100


async def count_kept(*nodes: FakeNode, count: int, spread: float = 0, shared: bool = True) -> int:
    """Acquire locks with a TTL of 30 s within `spread` seconds, and hold them for 70 s."""
    async with connected(*nodes) as backend:
        clients = [semanode.Client(backend=backend) if shared else semanode.Client("127.0.0.1:1") for _ in range(count)]
        locks = [client.lock(str(i)) for i, client in enumerate(clients)]
        for lock in locks:
            await lock.acquire_async()
            await asyncio.sleep(spread / count)
        await asyncio.sleep(70)
        kept = sum(not lock.lost for lock in locks)
        for lock, client in zip(locks, clients, strict=True):
            await release(lock)
            await client.close()
        return kept


@pytest.mark.usefixtures("few_files")
@pytest.mark.parametrize("spread", [0, 10])
@pytest.mark.parametrize("shared", [True, False], ids=["one client", "a client per lock"])
@in_virtual_time
async def test_only_the_excess_is_lost_without_batches(spread: float, shared: bool) -> None:
    """The newest renewal gets the next free connection.

    Motivation: in FIFO order, a backlog makes all renewals late.

    Four connections renew 21 locks in a third of the TTL, less the tries that they send twice.
    """
    assert 15 <= await count_kept(node(touch=delays(then=1.9)), count=80, spread=spread, shared=shared) < 80


@pytest.mark.usefixtures("few_files")
@in_virtual_time
async def test_batches_keep_all_locks_across_an_outage() -> None:
    """Renewals are batched above 16 locks.

    Motivation: the process has more locks than connections.
    """
    only = current(touch=lambda: success(NEVER if 20 < now() < 21 else 1.9))
    assert await count_kept(only, count=80, spread=10) == 80


@pytest.mark.parametrize("order", [1, -1])
@in_virtual_time
async def test_renewals_fail_over_between_nodes_with_and_without_batches(order: int) -> None:
    first, second = node(touch=lambda: success(0 if now() < 15 else NEVER)), node()
    single, batching = [first, second][::order]
    batching.leader = "other"
    assert await count_kept(first, second, count=20) == 20
    assert batching.times("batch") and len(single.times("batch")) <= 2


@pytest.mark.parametrize(
    "reply",
    [
        *[(0.1, status, b"<html>") for status in (200, 302, 400, 401, 403, 404, 405, 413, 429, 500, 501, 502, 503)],
        (0.1, 200, {"results": []}),
        (0.1, 200, {"results": [1, 2]}),
        rejection(0.1, 403, "DENIED"),
        rejection(0.1, 404, "NOT_FOUND"),
        (0, 0, b"closed"),
        (NEVER, 200, b"dropped"),
    ],
    ids=str,
)
@pytest.mark.parametrize("size", [1, 3])
@in_virtual_time
async def test_client_works_behind_a_proxy_that_rejects_batches(reply: Reply, size: int) -> None:
    nodes = [FakeNode(node().reply, leader="other", proxy=lambda _: reply) for _ in range(size)]
    with patch.object(_renewer, "MAX_UNBATCHED", -1):
        assert await count_kept(*nodes, count=8) == 8
    async with connected(*nodes) as backend:
        assert all(outcome.hold for outcome in await burst(backend, 8))
    assert 0 < len(nodes[0].times("batch")) < 25


@pytest.mark.parametrize("page", [True, False], ids=["page of a proxy", "error of a node"])
@pytest.mark.parametrize("operation", ["acquire", "release"])
@in_virtual_time
async def test_only_a_node_can_confirm_that_a_batch_had_no_effect(page: bool, operation: str) -> None:
    """nginx returns 404 in place of 502 if its error page is missing, although the node may have applied the batch."""
    only = current()
    only.proxy = lambda _: (0, 404, b"<html>") if page else rejection(0, 404, "NO_SUCH_PATH")
    async with connected(only) as backend:
        await backend.release("a", 1)
        only.reply = lambda *_: rejection(0, 403, "DENIED") if operation == "acquire" else rejection(0, 409, "NOT_HELD")
        calls = (acquire(backend) if operation == "acquire" else backend.release("a", 1) for _ in range(3))
        *_, last = await asyncio.gather(*calls, return_exceptions=True)
    if operation == "acquire":
        assert type(last) is (semanode.OutcomeUnknown if page else semanode.Denied)
    else:
        assert last is False if page else type(last) is semanode.NotHeld


@in_virtual_time
async def test_batches_resume_after_pauses_that_double() -> None:
    """A rejection turns batches off for a pause that doubles.

    Motivation: a proxy blocks the route.
    """
    only = current()
    only.proxy = lambda _: (0, 404, b"") if now() < 20 else None
    async with connected(only) as backend:
        while now() <= 40:
            await burst(backend, 3)
            await asyncio.sleep(5)
    assert only.times("batch") == [0, 10, 30, 35, 40]


@pytest.mark.parametrize("reply", [(0, 0, b"closed"), (0, 429, b""), rejection(0, 401, "UNAUTHENTICATED")], ids=str)
@in_virtual_time
async def test_one_failed_batch_does_not_disable_batches(reply: Reply) -> None:
    only, replies = current(), [reply]
    only.proxy = lambda _: replies.pop() if replies else None
    async with connected(only) as backend:
        for count in (3, 3, 20):
            await burst(backend, count)
        assert len(only.times("batch")) > 1 and now() < 10
