"""The choice of a node: leader hints, a silent first endpoint, and probes that write nothing."""

import asyncio

import pytest
from nodes import Nodes
from support import eventually
from test_lease_contract import delays, node, rejection
from virtual import NEVER, FakeNode, Reply, connected, in_virtual_time, now, success

import semanode


def responding(delay: float, leader: str) -> FakeNode:
    return FakeNode(lambda *_: success(delay), leader=leader, ping=delay)


@pytest.mark.parametrize(
    ("hint", "delay", "claim", "follows"),
    [
        ("127.0.0.1:2", 0.01, "self", True),
        ("127.0.0.1:2", NEVER, "self", False),
        ("127.0.0.1:2", 0.01, "127.0.0.1:1", False),
        *[(hint, 0.01, "self", False) for hint in ("127.0.0.1:3", "127.0.0.1:1", "none", "other", "self", "[@")],
    ],
)
@in_virtual_time
async def test_hint_is_followed_only_to_a_configured_leader_that_responds(
    hint: str, delay: float, claim: str, follows: bool
) -> None:
    """The client moves to a configured node that another one names as the leader, once that node has responded to a
    ping. It checks a hint at most every 10 s.

    Motivation: a follower adds a round trip to each call, but the advertised leader may be unreachable.
    """
    first, second, unlisted = responding(0.05, hint), responding(delay, claim), responding(0, "self")
    async with connected(first, second, unlisted), semanode.Client("127.0.0.1:1,127.0.0.1:2") as client:
        for _ in range(5):
            async with client.lock("a"):
                pass
    assert len(first.requests) == (2 if follows else 10) and now() < 0.501
    assert len(second.times("stale")) <= 1 and not unlisted.connections


async def test_blocking_calls_move_to_the_leader(cluster: Nodes, name: str) -> None:
    leader = cluster.addresses[cluster.leader()]
    with semanode.Client(sorted(cluster.addresses.values(), key=leader.__eq__)) as client:

        def uses_the_leader() -> bool:
            with client.lock(name):
                return client._session().backend._failover._nodes.preferred.leader == "self"

        await eventually(uses_the_leader, "the client prefers the leader")


@pytest.mark.parametrize("leader", ["", "other"])
@pytest.mark.parametrize("wait", [0, None])
@pytest.mark.parametrize("handshake", [0, NEVER])
@in_virtual_time
async def test_silent_first_endpoint_costs_half_a_second(leader: str, wait: float | None, handshake: float) -> None:
    """A new client without a response pings its node after 0.1 s, and the others 0.15 s later. It moves to one that
    responds first.

    Motivation: a dead first endpoint would delay each new process by 2 s.
    """
    silent = responding(NEVER, leader)
    silent.handshake = handshake
    async with connected(silent, responding(0.1, leader)) as backend:
        async with semanode.Client(backend=backend).lock("a", wait=wait):
            assert now() <= 0.1 + 0.5


@pytest.mark.parametrize("leader", ["", "other"])
@pytest.mark.parametrize("wait", [0, None])
@pytest.mark.parametrize("delay", [0.2, 0.6, 1.8])
@in_virtual_time
async def test_first_call_over_a_slow_link_is_sent_once(leader: str, wait: float | None, delay: float) -> None:
    """A new client moves to another node only if that node's ping is ahead by half of its own response time.

    Motivation: on a slow link, the first call would be sent twice.
    """
    async with connected(responding(delay, leader), second := responding(0.7 * delay, leader)) as backend:
        async with semanode.Client(backend=backend).lock("a", wait=wait):
            assert now() == pytest.approx(delay) and not second.times("acquire")


@pytest.mark.parametrize("probe", [success(0), rejection(0, 403, "DENIED")], ids=["may read", "may not read"])
@pytest.mark.parametrize("change", ["frozen", "none", "downgraded"])
@in_virtual_time
async def test_waiter_probes_without_writes_and_leaves_only_a_failed_node(probe: Reply, change: str) -> None:
    """A probe is a stale read, with an empty name after a denial. Without `Sema-Leader`, it is a logged request.

    Motivation: probes must neither write nor fill the audit log.
    """
    first = node(acquire=delays(19), stale=lambda: success(NEVER) if change == "frozen" and now() > 10 else probe)
    first.leader = "other"
    async with connected(first, node()) as backend:
        lock = semanode.Client(backend=backend).lock("a", ttl=3600)
        waiter = asyncio.create_task(lock.acquire_async())
        await asyncio.sleep(10)
        assert {operation for _, operation in first.requests} == {"acquire", "stale"} and not waiter.done()
        first.leader = {"none": "none", "downgraded": ""}.get(change, "other")
        await waiter
        assert now() == pytest.approx(19) if change == "downgraded" else now() <= 9.5 + (1.1 if change == "none" else 3)
        await lock.release_async()
