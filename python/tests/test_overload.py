"""Backoff, the retry budget and busy nodes, in virtual time."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Iterable
from contextlib import aclosing, suppress
from datetime import timedelta
from typing import Any

import pytest
from support import Network, eventually, held_elsewhere
from virtual import NEVER, FakeNode, connected, in_virtual_time, no_leader, now, serial, success

import semanode
from semanode._backend import Attempt, Outcome, Request
from semanode._runtime._retry import Budget
from semanode._transport._cluster import Cluster


def acquire(backend: Cluster, wait: float = 0, *, queued: bool = False) -> Awaitable[Outcome]:
    attempt = Attempt("c", next(serial), 1, queued=queued)
    return backend.acquire(Request("a", "me", timedelta(seconds=30)), attempt, wait)


async def run_for(seconds: float, calls: Iterable[Awaitable[object]]) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await asyncio.gather(*calls, return_exceptions=True)


async def ends(sleeps: Iterable[Awaitable[None]]) -> list[float]:
    async def end(sleep: Awaitable[None]) -> float:
        await sleep
        return now()

    return await asyncio.gather(*map(end, sleeps))


@in_virtual_time
async def test_budget_allows_a_burst_then_a_rate_and_delays_no_retry_beyond_a_second() -> None:
    budget = Budget()
    for _ in range(100):
        budget.earn()  # unused credit is capped
    times = await ends(budget.sleep(0, NEVER) for _ in range(200))
    assert times.count(0) == 20
    assert 8 <= sum(0 < at < 0.49 for at in times) <= 9
    assert 0.95 < max(times) <= 1 and len(set(times)) > 150


@in_virtual_time
async def test_budget_keeps_a_longer_pause_and_leaves_time_before_the_deadline() -> None:
    budget = Budget()
    assert max(await ends(budget.sleep(0, 0.4) for _ in range(100))) == pytest.approx(0.2)
    assert await ends(budget.sleep(3, NEVER) for _ in range(100)) == pytest.approx([3.2] * 100)


@in_virtual_time
async def test_successful_retries_double_the_next_round() -> None:
    """A retry with a final response earns two more.

    Motivation: a burst of calls would fail over slowly from one failed node.
    """
    failing, healthy = FakeNode(lambda *_: no_leader()), FakeNode(lambda *_: success(0.1))
    async with connected(failing, healthy) as backend:
        await asyncio.gather(*(acquire(backend) for _ in range(64)))
    times = healthy.times("acquire")
    assert 20 <= sum(at < 0.1 for at in times) <= 22
    assert len(times) == 64 and max(times) < 0.25


@pytest.mark.parametrize(
    ("call", "exempt"),
    [
        (acquire, False),
        (lambda backend: backend.release("a", 1), False),
        (lambda backend: anext(backend.watch("")), False),
        (lambda backend: backend.renew("a", 1), True),
        (lambda backend: acquire(backend, 20), True),
        (lambda backend: acquire(backend, queued=True), True),
    ],
    ids=["acquire", "release", "watch", "renewal", "wait", "queued"],
)
@in_virtual_time
async def test_only_renewals_and_waits_are_exempt_from_the_budget(call: Callable[..., Any], exempt: bool) -> None:
    """Retries have a random backoff and a budget. Renewals and queued waiters are exempt from the budget.

    Motivation: eager retries prolong an overload, but late ones lose locks and positions.
    """
    node = FakeNode(lambda *_: no_leader())
    async with connected(node) as backend:
        await run_for(0.45, (call(backend) for _ in range(30)))
    retries = len(node.requests) - 30
    assert 4 * 30 <= retries < 8 * 30 if exempt else 20 <= retries <= 29


async def test_repeated_wait_is_marked_as_queued(network: Network, client: semanode.Client) -> None:
    holder = held_elsewhere(client, "a")
    network.attempts.clear()
    waiters = [asyncio.create_task(client.lock("a").acquire_async()) for _ in range(2)]
    await eventually(
        lambda: any(attempt.queued for attempt in network.attempts), "the first waiter repeats its request"
    )
    assert not network.attempts[0].queued
    for waiter in waiters:
        waiter.cancel()
    await asyncio.wait(waiters)
    holder.release()


@in_virtual_time
async def test_renewal_and_release_do_not_wait_for_the_connections_of_acquires() -> None:
    """Renewals and releases have their own shares of the connections.

    Motivation: acquires that hang would delay them.
    """
    node = FakeNode(lambda operation, _: success(NEVER if operation == "acquire" else 0))
    async with connected(node) as backend:
        acquires = asyncio.create_task(run_for(5, (acquire(backend) for _ in range(500))))
        await asyncio.sleep(1)
        await backend.renew("a", 1)
        await backend.release("a", 1)
        assert now() == 1
        await acquires


@in_virtual_time
async def test_retry_of_a_release_goes_before_those_of_acquires() -> None:
    """Releases get the retry budget first.

    Motivation: their delay blocks other clients.
    """
    node = FakeNode(lambda *_: no_leader())
    async with connected(node) as backend:
        acquires = asyncio.create_task(run_for(1, (acquire(backend) for _ in range(200))))
        await asyncio.sleep(0.1)
        await run_for(0.1, [backend.release("a", 1)])
        await acquires
    assert len(node.times("release")) >= 2


@in_virtual_time
async def test_wait_that_lasted_resets_its_backoff() -> None:
    """A wait that lasted for a second resets its backoff.

    Motivation: unrelated failures during a long wait would add up.
    """
    replies = iter([*[no_leader()] * 10, no_leader(3), success(0)])
    node = FakeNode(lambda operation, _: next(replies) if operation == "acquire" else success(0))
    async with connected(node) as backend:
        await acquire(backend, 60)
    *_, lasting, last = node.times("acquire")
    assert lasting > 1 and last - lasting <= 3.025


@pytest.mark.parametrize("wait", [0, 20])
@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize(("fastest", "slowest"), [(1, 3), (3, 3)])
@in_virtual_time
async def test_busy_nodes_get_few_extra_requests_and_connections(
    fastest: float, slowest: float, size: int, wait: float
) -> None:
    """The switch time grows to twice the node's slowest recent response, up to 8 s. Renewals keep theirs.

    Motivation: a busy cluster would get every call several times.

    For a waiter without an earlier position, a sign of life counts from the request at the earliest.

    Motivation: in a busy cluster, slow probes would make many new waits repeat.
    """
    workers, cycles, delays = 30, 10, random.Random(1)
    nodes = [FakeNode(lambda *_: success(delays.uniform(fastest, slowest))) for _ in range(size)]

    async def work(backend: Cluster) -> None:
        for _ in range(cycles):
            await acquire(backend, wait)
            await backend.release("a", 1)

    async with connected(*nodes) as backend:
        await asyncio.gather(*(work(backend) for _ in range(workers)))
    # Waits that all end together stop the probes, so each finds its node silent and is repeated once.
    repeats = 1 if not wait else 1 + cycles if fastest == slowest else 3
    assert sum(len(node.times("acquire") + node.times("release")) for node in nodes) <= workers * (2 * cycles + repeats)
    probes = size + 4 * cycles  # a probe loses its connection if all waits end before it
    assert sum(len(node.connections) for node in nodes) <= workers * (1 + repeats) + probes


@in_virtual_time
async def test_late_response_completes_a_renewal() -> None:
    async with connected(*(FakeNode(lambda *_: success(3)) for _ in range(3))) as backend:
        await backend.renew("a", 1, 4)
        assert now() == pytest.approx(3)


@in_virtual_time
async def test_slow_handshake_raises_the_time_limit_for_connecting() -> None:
    node = FakeNode(lambda *_: success(0), handshake=3)
    async with connected(node) as backend:
        await asyncio.gather(*(acquire(backend) for _ in range(10)))
    assert len(node.connections) <= 10 + 2  # one measurement at a time


@in_virtual_time
async def test_watch_starts_at_a_busy_node() -> None:
    """A watch or a status request gives a node 8 s on its second try.

    Motivation: their tries do not stay open, so a busy node could never serve them.
    """
    node = FakeNode(lambda *_: (3, 200, b'data: {"synced": true}\n\n'))
    async with connected(node) as backend, aclosing(backend.watch("")) as changes:
        assert (await anext(changes)).synced


@pytest.mark.parametrize("past", ["fast", "busy, then fast", "busy, then idle", "no leader"])
@pytest.mark.parametrize(("wait", "failover"), [(0, 2), (20, 1.9)])
@in_virtual_time
async def test_failover_from_a_frozen_node_is_fast(past: str, wait: float, failover: float) -> None:
    """After the switch time, the next try goes to another node.

    Motivation: a frozen node closes no connection.

    A node's latency estimate ignores errors, gives way to faster responses after 5 s, and expires after 30 s.

    Motivation: a node that was slow or without a leader freezes later.
    """
    first = FakeNode(lambda *_: success(3 if past.startswith("busy") else 0))
    second = FakeNode(lambda *_: no_leader())
    async with connected(first, second) as backend:
        if past == "no leader":
            replies = iter([no_leader(1.9), success(0)])
            first.reply = lambda *_: next(replies)
        await acquire(backend)
        if past == "busy, then fast":
            first.reply = lambda *_: success(0.1)
            for _ in range(60):
                await acquire(backend)
        elif past == "busy, then idle":
            await asyncio.sleep(31)
        first.reply, second.reply, frozen = lambda *_: success(NEVER), lambda *_: success(0), now()
        await acquire(backend, wait)
        assert failover - 1e-9 <= now() - frozen <= failover + 0.026


@in_virtual_time
async def test_connections_to_a_frozen_node_are_bounded_and_closed() -> None:
    """Overdue tries take the place of idle connections. Beyond the share of spare ones, the newest are closed.

    Motivation: a frozen node would use up the files of the process.
    """
    node = FakeNode(lambda *_: success(NEVER))
    async with connected(node) as backend:
        acquires = asyncio.create_task(run_for(10, (acquire(backend) for _ in range(200))))
        await asyncio.sleep(9)
        assert sum(not task.done() for task in node.connections) <= 64 + 128
        await acquires
        await asyncio.sleep(1)
        assert all(task.done() for task in node.connections)
