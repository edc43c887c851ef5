"""Each node has its own access file, so a call that keeps or ends a lock continues after one node's rejection."""

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any
from unittest import mock

import pytest
from virtual import NEVER, FakeNode, connected, in_virtual_time, now, success

import semanode
from semanode._backend import Attempt, Request
from semanode._runtime._retry import RedialBudget
from semanode._transport._cluster import Cluster

REQUEST = Request("a", "me", timedelta(seconds=30))
Send = Callable[[Cluster], Awaitable[object]]
CALLS: dict[str, Send] = {
    "release": lambda backend: backend.release("a", 1),
    "undo": lambda backend: backend.undo("a", Attempt("c", 1, 1)),
    "renewal": lambda backend: backend.renew("a", 1),
    "queued waiter": lambda backend: backend.acquire(REQUEST, Attempt("c", 1, 1, queued=True), 20),
}
STATUS = {"UNAUTHENTICATED": 401, "DENIED": 403}
ERRORS = {"UNAUTHENTICATED": semanode.Unauthenticated, "DENIED": semanode.Denied}

calls = pytest.mark.parametrize("send", CALLS.values(), ids=CALLS)
codes = pytest.mark.parametrize("code", STATUS)


def rejecting(code: str) -> FakeNode:
    reply = 0, STATUS[code], {"error": {"code": code, "message": "unknown access token"}}
    return FakeNode(lambda *_: reply, leader="other", proxy=lambda _: reply if code == "UNAUTHENTICATED" else None)


def accepting() -> FakeNode:
    return FakeNode(lambda *_: success(0), leader="other")


@calls
@codes
@in_virtual_time
async def test_call_continues_at_the_other_nodes(send: Send, code: str) -> None:
    """A renewal, release, undo or queued waiter continues at the next node if one rejects its credentials or
    permissions. A rejection by the last node of a round is final.

    Motivation: each node has its own access file.
    """
    nodes = rejecting(code), rejecting(code), accepting()
    async with connected(*nodes) as backend:
        await send(backend)
    assert [len(node.requests) for node in nodes] == [1, 1, 1]


@calls
@codes
@in_virtual_time
async def test_rejection_by_all_nodes_is_final(send: Send, code: str) -> None:
    nodes = [rejecting(code) for _ in range(4)]
    async with connected(*nodes) as backend:
        with pytest.raises(ERRORS[code], match="unknown access token"):
            await send(backend)
    assert [len(node.requests) for node in nodes] == [1, 1, 1, 1]


@pytest.mark.parametrize("wait", [0, 20])
@in_virtual_time
async def test_new_acquire_fails_at_the_first_denial(wait: float) -> None:
    async with connected(rejecting("DENIED"), accepting()) as backend:
        with pytest.raises(semanode.Denied):
            await backend.acquire(REQUEST, Attempt("c", 1, 1), wait)


@pytest.mark.parametrize("wait", [0, 20])
@in_virtual_time
async def test_new_acquire_outlasts_one_rejecting_node_during_an_election(wait: float) -> None:
    """Motivation: a node with a wrong clock rejects every JWT."""
    no_leader = 0, 503, {"error": {"code": "NOT_LEADER", "message": "no leader"}}
    replies = itertools.chain([no_leader] * 5, itertools.repeat(success(0)))
    electing = FakeNode(lambda *_: next(replies), leader="other")
    async with connected(rejecting("UNAUTHENTICATED"), electing) as backend:
        await backend.acquire(REQUEST, Attempt("c", 1, 1), wait)


@pytest.mark.parametrize(
    "failure", [(0, 502, b"bad gateway"), (0, 0, {}), (NEVER, 200, {})], ids=["proxy", "dropped", "frozen"]
)
@in_virtual_time
async def test_waiter_outlasts_one_rejecting_node_while_the_others_fail(failure: Any) -> None:
    """Motivation: a node that has received the request may still accept the credentials, or grant the lock."""
    recovering = [FakeNode(lambda *_: failure if now() < 15 else success(0), leader="other") for _ in range(2)]
    async with connected(*recovering, rejecting("UNAUTHENTICATED")) as backend:
        await backend.acquire(REQUEST, Attempt("c", 1, 1), 30)


@in_virtual_time
async def test_frozen_minority_does_not_hide_a_rejection() -> None:
    frozen = FakeNode(lambda *_: (NEVER, 200, {}), leader="other")
    async with connected(frozen, rejecting("UNAUTHENTICATED"), rejecting("UNAUTHENTICATED")) as backend:
        with pytest.raises(semanode.Unauthenticated):
            await backend.get("a", 0)


@in_virtual_time
async def test_outage_error_includes_the_rejection() -> None:
    frozen = FakeNode(lambda *_: (NEVER, 200, {}), leader="other")
    async with connected(rejecting("UNAUTHENTICATED"), frozen) as backend:
        with pytest.raises(semanode.Unavailable, match="unknown access token"):
            await backend.get("a", 0)


@calls
@in_virtual_time
async def test_call_reaches_the_last_of_five_nodes(send: Send) -> None:
    last = accepting()
    async with connected(*(rejecting("UNAUTHENTICATED") for _ in range(4)), last) as backend:
        await send(backend)
    assert len(last.requests) == 1


@pytest.mark.parametrize("count", [1, 3])
@in_virtual_time
async def test_new_acquire_fails_after_four_rejections(count: int) -> None:
    nodes = [rejecting("UNAUTHENTICATED") for _ in range(count)]
    async with connected(*nodes) as backend:
        with pytest.raises(semanode.Unauthenticated):
            await backend.acquire(REQUEST, Attempt("c", 1, 1), 0)
    assert sum(len(node.requests) for node in nodes) == 4


@codes
@in_virtual_time
async def test_batched_releases_continue_at_the_other_node(code: str) -> None:
    first = accepting()
    async with connected(first, accepting()) as backend:
        await backend.release("a", 1)
        first.reply = rejecting(code).reply
        assert all(await asyncio.gather(*(backend.release("a", token) for token in range(1, 6))))
    assert first.times("batch")


class Balancer(FakeNode):
    """One address. Each connection stays at its node, and the first of them goes to `first`."""

    def __init__(self, first: FakeNode, others: FakeNode) -> None:
        super().__init__(first.reply)
        self._targets = itertools.chain([first], itertools.repeat(others))

    async def connect(self) -> Any:
        target = next(self._targets)
        streams = await target.connect()
        self.connections.append(target.connections[-1])
        return streams


async def hold(backend: Cluster, count: int) -> list[Any]:
    client = semanode.Client(backend=backend)
    locks = [client.lock(f"lock-{number}", ttl=30) for number in range(count)]
    for lock in locks:
        await lock.acquire_async()
    return locks


@codes
@pytest.mark.parametrize("count", [1, 40], ids=["single", "batched"])
@in_virtual_time
async def test_rejected_renewal_is_retried_on_a_new_connection(code: str, count: int) -> None:
    first = accepting()
    async with connected(Balancer(first, accepting())) as backend:
        locks = await hold(backend, count)
        first.reply = rejecting(code).reply
        first.proxy = rejecting(code).proxy
        await asyncio.sleep(60)
        for lock in locks:
            lock.check()
            await lock.release_async()


@codes
@pytest.mark.parametrize("call", ["release", "undo"])
@pytest.mark.parametrize("endpoints", [1, 2, 3])
@in_virtual_time
async def test_rejected_release_is_retried_on_a_new_connection(code: str, call: str, endpoints: int) -> None:
    """A rejected release or undo is tried at least four times.

    Motivation: an address may be a load balancer, and the lock would stay until it expires.
    """
    second = accepting()
    async with connected(*(Balancer(rejecting(code), second) for _ in range(endpoints))) as backend:
        await CALLS[call](backend)
    assert len(second.requests) == 1


@codes
@in_virtual_time
async def test_fourth_rejection_of_a_release_is_final(code: str) -> None:
    async with connected(only := rejecting(code)) as backend:
        with pytest.raises(ERRORS[code]):
            await backend.release("a", 1)
    assert len(only.requests) == len(only.connections) == 4


@codes
@pytest.mark.parametrize("endpoints", [1, 3])
@pytest.mark.parametrize("count", [1, 10, 40])
@in_virtual_time
async def test_rejections_open_few_connections(code: str, endpoints: int, count: int) -> None:
    """A rejected connection is replaced within a budget, and until then is used last.

    Motivation: behind a TCP load balancer, the next renewal would reach the same node.
    """
    nodes = [accepting() for _ in range(endpoints)]
    async with connected(*nodes) as backend:
        locks = await hold(backend, count)
        for node in nodes:
            node.reply = rejecting(code).reply
            node.proxy = rejecting(code).proxy
        await asyncio.sleep(24)  # the first renewal is at 10 s
        for node in nodes:
            concurrent_requests = min(count, 10)
            assert 4 < len(node.connections) <= concurrent_requests + 4 + 2
            node.reply = accepting().reply
            node.proxy = accepting().proxy
        await asyncio.sleep(30)
        for lock in locks:
            lock.check()
            await lock.release_async()


@in_virtual_time
async def test_rejected_connection_is_used_last() -> None:
    first = FakeNode(lambda *_: success(0.2), leader="other")
    others = FakeNode(lambda *_: success(0.1), leader="other")
    async with connected(Balancer(first, others)) as backend:
        await asyncio.gather(*(backend.acquire(REQUEST, Attempt("c", number, 1), 20) for number in (1, 2)))
        first.reply = rejecting("DENIED").reply
        with mock.patch.object(RedialBudget, "take", return_value=False):
            assert await backend.release("a", 1)
    assert len(first.times("release")) == 1


@codes
@pytest.mark.parametrize("call", ["release", "undo"])
@in_virtual_time
async def test_releases_have_their_own_budget_of_connections(code: str, call: str) -> None:
    async with connected(only := rejecting(code)) as backend:
        for send in [CALLS["renewal"]] * 6 + [CALLS[call]] * 2:
            with pytest.raises(ERRORS[code]):
                await send(backend)
    assert len(only.connections) == 1 + 4 + 4
