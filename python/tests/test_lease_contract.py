"""The exact bounds of the lease contract in docs/internals/client-policy.md, with generated cases in virtual time."""

import asyncio
import itertools
import random
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any
from unittest.mock import patch

import pytest
from support import LONG
from virtual import NEVER, FakeNode, Reply, Template, connected, in_virtual_time, no_leader, now, success

import semanode
from semanode._backend import Renewal
from semanode._secret import Secret, hide
from semanode._transport import _http, _nodes

EPSILON = 0.001
seeds = pytest.mark.parametrize("seed", range(12))


class Case:
    """A random TTL and wind-down, and the numbers of the contract for them."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.ttl = round(60 ** self.random.uniform(0.15, 1), 2)
        self.wind_down = self.ttl * self.random.choice([0, self.random.uniform(0, 0.5)])
        self.lease = self.ttl - self.wind_down - (self.ttl / 100 + 0.01)
        self.budget = self.lease - self.ttl / 3
        self.switch = min(max(self.ttl / 15, 0.1), 2)
        self.slowest = min(self.budget, 10) - EPSILON

    @asynccontextmanager
    async def holding(self, *nodes: FakeNode, count: int = 1) -> AsyncIterator[list[semanode.Lock]]:
        async with connected(*nodes) as backend, AsyncExitStack() as stack:
            client = semanode.Client(backend=backend)
            locks = [client.lock(str(i), ttl=self.ttl, wind_down=self.wind_down) for i in range(count)]
            for lock in locks:
                await lock.acquire_async()
                stack.push_async_callback(release, lock)
            yield locks

    async def assert_kept(self, *nodes: FakeNode, count: int = 1) -> None:
        async with self.holding(*nodes, count=count) as locks:
            await asyncio.sleep(3 * self.ttl)
            assert not any(lock.lost for lock in locks)


async def release(lock: semanode.Lock) -> None:
    with suppress(semanode.LockLost):
        await lock.release_async()


def node(**replies: Callable[[], Reply]) -> FakeNode:
    """Return a node at which the operations that are not named succeed at once."""
    return FakeNode(lambda operation, _: replies[operation]() if operation in replies else success(0))


def refusal(delay: float) -> Reply:
    return delay, 409, Template(status="OWNED_BY_SOMEONE_ELSE", name="a")


def rejection(delay: float, status: int = 429, code: str = "LIMIT") -> Reply:
    return delay, status, {"error": {"code": code, "message": code}}


def delays(*first: float, then: float = NEVER) -> Callable[[], Reply]:
    remaining = iter(first)
    return lambda: success(next(remaining, then))


# No needless loss.


@pytest.mark.parametrize("seed", range(12 if LONG else 3))
@pytest.mark.parametrize(("size", "count"), [(1, 1), (3, 1), (3, 16)])
@in_virtual_time
async def test_slow_responses_within_the_budget_keep_the_lock(seed: int, size: int, count: int) -> None:
    case = Case(seed)
    await case.assert_kept(*(node(touch=delays(then=case.slowest)) for _ in range(size)), count=count)


@seeds
@pytest.mark.parametrize("size", [1, 3, 5])
@in_virtual_time
async def test_slow_response_does_not_shrink_the_budget_for_silent_nodes(seed: int, size: int) -> None:
    """The first renewal is slow. Then nodes freeze, or the only node's connections hang."""
    case = Case(seed)
    silent = case.random.randint(1, min(size - 1 or 4, int(case.budget / case.switch)))
    response, frozen = min(case.budget - silent * case.switch, 10) - EPSILON, 2 * case.ttl / 3 - EPSILON / 2

    def touch(index: int) -> Reply:
        if now() < frozen:
            return success(case.slowest)
        hangs = index < silent if size > 1 else now() < frozen + silent * case.switch
        return success(NEVER if hangs else response)

    await case.assert_kept(*(node(touch=lambda i=i: touch(i)) for i in range(size)), count=3)


@seeds
@pytest.mark.parametrize("frozen", [0, 1])
@in_virtual_time
async def test_failover_within_the_budget_keeps_the_lock(seed: int, frozen: int) -> None:
    case = Case(seed)
    spare = case.budget - (frozen + 1) * case.switch - EPSILON
    response = case.random.uniform(0, min(spare, 10))
    elected, hesitation = case.ttl / 3 + spare - response, case.random.choice([0, 0.9 * case.switch, NEVER])

    def touch() -> Reply:
        return no_leader(hesitation) if now() < elected else success(response)

    await case.assert_kept(*(node(touch=delays() if i < frozen else touch) for i in range(3)))


@in_virtual_time
async def test_renewals_at_a_frozen_node_do_not_delay_those_of_many_other_locks() -> None:
    """Each node has a share of the connections for the further tries of renewals.

    Motivation: tries at a frozen node hold the whole share for first tries.
    """
    await Case(1).assert_kept(node(touch=delays()), node(), node(), count=300)


@seeds
@in_virtual_time
async def test_slow_handshake_within_the_budget_keeps_the_lock(seed: int) -> None:
    """An overdue try stays open for up to 15 s.

    Motivation: if all nodes need more than the switch time, no call would complete.
    """
    case, other = Case(seed), node()
    other.handshake = min(case.budget - case.switch, 10) - EPSILON
    await case.assert_kept(node(touch=delays()), other)


@seeds
@in_virtual_time
async def test_slow_confirmation_of_a_grant_does_not_delay_the_next_renewal(seed: int) -> None:
    case = Case(seed)
    await case.assert_kept(node(acquire=lambda: success(max(0, case.ttl - now())), touch=delays(then=case.slowest)))


@in_virtual_time
async def test_open_tries_are_closed_within_15_seconds() -> None:
    case, frozen = Case(0), node(touch=delays())
    case.ttl, case.wind_down = 300, 0
    async with case.holding(frozen):
        await asyncio.sleep(100.5)
        for _ in range(60):
            await asyncio.sleep(1)
            for sent, connection in zip(frozen.times("touch"), frozen.connections[1:], strict=True):
                assert now() - sent > 10 if connection.done() else now() - sent < 15


@seeds
@pytest.mark.parametrize("error", [(401, "UNAUTHENTICATED"), (403, "DENIED")])
@pytest.mark.parametrize("order", [1, -1])
@in_virtual_time
async def test_node_that_rejects_the_token_does_not_cost_the_lock(
    seed: int, error: tuple[int, str], order: int
) -> None:
    """One node's rejection does not end a renewal that has other open tries, and the next renewal avoids that node.

    Motivation: an access token has not reached all nodes yet.
    """
    case = Case(seed)
    case.wind_down = 0
    nodes = [node(touch=delays(then=1.5 * case.switch)), node(touch=lambda: rejection(0, *error))]
    await case.assert_kept(*nodes[::order])


@in_virtual_time
async def test_wait_for_a_connection_does_not_count_against_the_node() -> None:
    """A try that has mostly waited for a connection does not count against its node.

    Motivation: the client's own backlog would drive it away from a healthy node.
    """
    async with connected(node(touch=delays(then=0.04))) as backend:
        with patch.object(_http.Origin, "close_idle") as close_idle, patch.object(_nodes.Nodes, "avoid") as avoid:
            await asyncio.gather(*(backend.renew("a", 1, renewal=Renewal(0.1)) for _ in range(150)))
        assert not close_idle.called and not avoid.called
        assert backend._failover._nodes.preferred.latency.peak == pytest.approx(0.04)


# Safety.


async def assert_lease_starts_at(start: float, case: Case, only: FakeNode) -> None:
    async with case.holding(only) as (lock,):
        assert await lock.lost.wait_async()
        assert now() == pytest.approx(start + case.lease, abs=1e-6)
        with pytest.raises(semanode.LockLost, match="127.0.0.1:1: no response"):
            lock.check()


@seeds
@in_virtual_time
async def test_lease_starts_before_the_acquire(seed: int) -> None:
    case = Case(seed)
    await assert_lease_starts_at(0, case, node(acquire=delays(case.ttl / 4), touch=delays()))


@seeds
@in_virtual_time
async def test_lease_starts_before_the_renewal(seed: int) -> None:
    case = Case(seed)
    await assert_lease_starts_at(case.ttl / 3, case, node(touch=delays(case.slowest)))


@seeds
@in_virtual_time
async def test_lease_starts_before_the_renewal_that_confirms_a_wait(seed: int) -> None:
    """A grant that is older than a third of the TTL is renewed before use.

    Motivation: the cluster may have granted it at any time during the wait.
    """
    case = Case(seed)
    wait = case.ttl / 3 + EPSILON
    await assert_lease_starts_at(wait, case, node(acquire=delays(wait), touch=delays(case.slowest)))


@seeds
@in_virtual_time
async def test_response_beyond_the_budget_does_not_delay_the_loss(seed: int) -> None:
    case = Case(seed)
    await assert_lease_starts_at(0, case, node(touch=delays(then=case.budget + EPSILON)))


@in_virtual_time
async def test_response_to_an_older_renewal_does_not_shorten_the_lease() -> None:
    case = Case(0)
    case.ttl, case.wind_down, case.lease = 1.05, 0, 1.0295
    only = node(touch=lambda: success({0.35: 0.5, 0.7: 0}.get(round(now(), 2), NEVER)))
    await assert_lease_starts_at(0.7, case, only)


# Fairness.


@seeds
@pytest.mark.parametrize("earlier", [0, 1.5, 6])
@in_virtual_time
async def test_waiter_leaves_a_frozen_node_within_3_seconds(seed: int, earlier: float) -> None:
    signs_of_life, frozen = [earlier], earlier + random.Random(seed).uniform(0, 45)

    def reply(operation: str, _: object) -> Reply:
        delay = 20 if operation == "acquire" else earlier
        if now() + delay > frozen:
            return success(NEVER)
        signs_of_life.append(now() + delay)
        return refusal(delay) if operation == "acquire" else success(delay)

    other = node(release=lambda: success(NEVER if now() < earlier else 0))
    async with connected(FakeNode(reply), other) as backend:
        await backend.release("a", 1)
        async with semanode.Client(backend=backend).lock("a", ttl=3600):
            assert other.times("acquire")[0] <= max(at for at in signs_of_life if at <= now()) + 3
            assert earlier or now() > frozen, "the waiter left a healthy node"


@in_virtual_time
async def test_waiter_reconnects_if_the_connections_to_its_only_endpoint_hang() -> None:
    """A probe counts only after the previous one has ended.

    Motivation: old connections hang while new ones work.
    """
    only = node(acquire=delays(NEVER, 0), get=delays(0, NEVER, then=0))
    async with connected(only) as backend, semanode.Client(backend=backend).lock("a"):
        assert now() <= only.times("get")[0] + 3


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize("delay", [2.5, 5, 9.9])
@in_virtual_time
async def test_slow_cluster_serves_a_waiter_that_settles_at_one_node(size: int, delay: float) -> None:
    nodes = [node(acquire=lambda: success(max(0, 19 - now()) + delay), get=delays(then=delay)) for _ in range(size)]
    async with connected(*nodes) as backend, semanode.Client(backend=backend).lock("a", ttl=3600):
        assert now() == pytest.approx(19 + delay)
    assert not [at for each in nodes for at in each.times("acquire") if delay + 4 < at < 20]


@pytest.mark.parametrize("first", [refusal(20), rejection(20)], ids=["confirmed", "rejected after a wait"])
@in_virtual_time
async def test_waiter_leaves_a_full_node_at_once(first: Reply, monkeypatch: pytest.MonkeyPatch) -> None:
    """A renewal or a queued waiter continues at the next node if one is full.

    Motivation: a full node would cost a lock or a queue position.
    """
    monkeypatch.setattr("semanode._attempts.MAX_SKIP", 1)  # so that the first attempt has the number 1
    replies, requests = itertools.chain([first], itertools.repeat(rejection(0))), []

    def grant(_: str, fields: dict[str, Any]) -> Reply:
        requests.append(fields)
        return success(0)

    async with connected(node(acquire=lambda: next(replies)), FakeNode(grant)) as backend:
        async with semanode.Client(backend=backend).lock("a"):
            assert now() == pytest.approx(20) and (requests[0]["attempt"], requests[0]["retry"]) == ("1", True)


@in_virtual_time
async def test_slow_cluster_serves_more_waiters_than_can_keep_their_tries_open() -> None:
    async def enter(name: int) -> None:
        async with client.lock(str(name), ttl=3600, wait=120):
            pass

    async with connected(*(node(acquire=delays(then=9), get=delays(then=9)) for _ in range(3))) as backend:
        client = semanode.Client(backend=backend)
        await asyncio.gather(*map(enter, range(250)))
        assert now() < 30


@in_virtual_time
async def test_waiters_of_many_clients_stay_at_a_node_while_their_probes_wait_for_connections() -> None:
    """The clients of a process share the results of their probes.

    Motivation: with many clients, probes wait for connections.
    """
    first, second = node(acquire=delays(then=15), get=delays(then=1)), node()

    async def enter(name: int) -> None:
        async with semanode.Client(["127.0.0.1:1", "127.0.0.1:2"]) as client, client.lock(str(name)):
            pass

    async with connected(first, second):
        await asyncio.gather(*map(enter, range(50)))
    assert not second.requests


@pytest.mark.parametrize("silence", [0.5, 1, 1.2, 2.8])
@in_virtual_time
async def test_second_local_waiter_does_not_keep_the_first_at_a_frozen_node(silence: float) -> None:
    frozen, other = node(acquire=delays(), get=delays(0)), node()

    async def enter(after: float) -> None:
        await asyncio.sleep(after)
        async with client.lock("a"):
            pass

    async with connected(frozen, other) as backend:
        client = semanode.Client(backend=backend)
        await asyncio.gather(enter(0), enter(0.5 + silence))
    assert other.times("acquire")[0] <= frozen.times("get")[0] + 3


@in_virtual_time
async def test_unsent_probes_do_not_keep_another_client_at_a_frozen_node() -> None:
    """A probe that had no access token counts as a sign of life, but only for its own client.

    Motivation: that client could not repeat its wait either.
    """

    async def token(urgent: bool) -> Secret[str]:
        if 0 < now() < 10:
            raise OSError("no token")
        return hide("token")

    async def enter(client: semanode.Client, name: str) -> float:
        async with client.lock(name):
            return now()

    async with connected(node(acquire=delays(), get=delays()), node()) as backend:
        backend._failover.router.token = token
        async with semanode.Client(["127.0.0.1:1", "127.0.0.1:2"]) as other:
            _, entered = await asyncio.gather(enter(semanode.Client(backend=backend), "a"), enter(other, "b"))
    assert entered <= 3


# Nothing left behind.


@seeds
@in_virtual_time
async def test_nothing_is_renewed_after_a_cancellation_at_any_time(seed: int) -> None:
    case = Case(seed)
    only = node(acquire=delays(case.ttl / 3 + EPSILON), touch=delays(then=case.slowest))
    async with connected(only) as backend:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(case.random.uniform(0, 1.5 * case.ttl)):
                async with semanode.Client(backend=backend).lock("a", ttl=case.ttl, wind_down=case.wind_down):
                    await asyncio.sleep(NEVER)
        await asyncio.sleep(2 * case.ttl)
        assert only.requests[-1][1] == "release"
        assert asyncio.all_tasks() - set(only.connections) == {asyncio.current_task()}


@in_virtual_time
async def test_grant_that_cannot_be_confirmed_in_time_is_undone() -> None:
    only = node(acquire=delays(4), touch=delays())
    async with connected(only) as backend:
        with pytest.raises(semanode.OutcomeUnknown):
            await semanode.Client(backend=backend).lock("a", ttl=3).acquire_async(timeout=5)
        assert now() == pytest.approx(5.5)
        await asyncio.sleep(30)
        assert only.requests[-1][1] == "release"
