"""Single rules of the failover that no broader test depends on, in virtual time."""

import asyncio
import gc
import socket
from collections.abc import Callable
from contextlib import aclosing, suppress
from datetime import timedelta
from typing import Any

import pytest
from test_lease_contract import delays, node, rejection
from test_overload import acquire
from virtual import NEVER, FakeNode, connected, in_virtual_time, now, success

import semanode
from semanode import _settings
from semanode._backend import Attempt, Request
from semanode._runtime._limits import Limits
from semanode._transport._nodes import Nodes
from semanode._transport._response import Response


@pytest.mark.parametrize("hint", [True, False])
@in_virtual_time
async def test_failed_watch_counts_against_its_node_unless_it_is_a_hint(hint: bool) -> None:
    """The failure of a pool's watch does not count against its node.

    Motivation: a proxy may reject only watches.
    """
    first = node(watch=lambda: (0, 403, b"<html>"))
    second = node(watch=lambda: (0, 200, b'data: {"synced": true}\n\n'))
    async with connected(first, second) as backend:
        async with aclosing(backend.watch("", hint)) as changes:
            await anext(changes)
        await backend.release("a", 1)
    assert bool(first.times("release")) == hint


SYNCED = 0, 200, b'data: {"restart": true, "synced": true}\n\n'
OUT_OF_DATE = 1.5, 200, b'event: error\ndata: {"error": {"code": "NOT_LEADER", "message": "no leader"}}\n\n'


@in_virtual_time
async def test_watch_reports_each_outage_once_without_a_restart() -> None:
    """A watch yields `outdated` if no node takes over within a second.

    Motivation: after a `restart` without any state, programs would show held locks as free.
    """
    replies = iter([SYNCED, SYNCED, *[OUT_OF_DATE] * 10, SYNCED, OUT_OF_DATE, SYNCED])
    synced = semanode.Change(restart=True, synced=True)
    outdated = semanode.Change(outdated=True)
    async with connected(node(watch=lambda: next(replies))) as backend, aclosing(backend.watch("")) as changes:
        assert [await anext(changes) for _ in range(6)] == [synced, synced, outdated, synced, outdated, synced]


@in_virtual_time
async def test_watch_that_begins_in_an_outage_outlasts_it() -> None:
    """A watch has no time limit once a node has accepted it.

    Motivation: a node without a leader ends each stream before its first state.
    """
    only = node(watch=lambda: OUT_OF_DATE if now() < 60 else SYNCED)
    async with connected(only) as backend, aclosing(backend.watch("")) as changes:
        assert (await anext(changes)).synced


@in_virtual_time
async def test_error_page_of_a_proxy_does_not_turn_off_batches() -> None:
    """A 5xx response without `Sema-Leader` does not count as a node's response without that header.

    Motivation: a proxy's error page would turn off batches.
    """
    async with connected(only := FakeNode(node().reply, leader="self")) as backend:
        await backend.release("a", 1)
        only.leader = ""
        only.reply = lambda *_: (0, 502, b"<html>")
        with pytest.raises(semanode.OutcomeUnknown):
            await backend.release("a", 1, within=1)
        assert backend._failover._nodes.preferred.leader == "self"


@in_virtual_time
async def test_slow_download_is_not_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    """A read is not overdue once its response has begun.

    Motivation: a long list would be downloaded from every node.
    """

    async def read_slowly(response: Response, within: float) -> bytes:
        await asyncio.sleep(5)
        return await read(response, within)

    read = Response.read
    async with connected(node(list=lambda: (0, 200, {"semaphores": []})), second := node()) as backend:
        await backend.release("a", 1)
        monkeypatch.setattr(Response, "read", read_slowly)
        await backend.list("", "", 0)
    assert not second.requests


@in_virtual_time
async def test_call_with_little_time_leaves_half_of_it_for_the_next_node() -> None:
    """The switch time is at most half of the call's remaining time.

    Motivation: a call with a short time limit would never leave a silent node.
    """
    async with connected(node(release=delays(0)), second := node()) as backend:
        await backend.release("a", 1)
        await backend.release("a", 1, within=1)
    assert 0.5 <= second.times("release")[0] <= 0.525


@in_virtual_time
async def test_short_wait_is_not_repeated_early_at_the_only_node() -> None:
    """With only one address, the switch time of a wait is not limited to half of its remaining time.

    Motivation: the repeat would only displace the first wait.
    """
    async with connected(only := node(acquire=delays(0.9))) as backend:
        await backend.acquire(Request("a", "me", timedelta(seconds=30)), Attempt("c", 1, 1), wait=0.1, within=1)
    assert only.times("acquire") == [0]


@in_virtual_time
async def test_waiter_stays_at_a_node_that_reports_an_overloaded_cluster() -> None:
    """`OVERLOADED` counts as a sign of life.

    Motivation: no other node would be better.
    """
    first = node(acquire=delays(19), get=lambda: rejection(0, 503, "OVERLOADED"))
    async with connected(first, second := node()) as backend:
        await acquire(backend, 20)
    assert not second.times("acquire")


@in_virtual_time
async def test_call_after_an_interrupted_wait_avoids_the_silent_node() -> None:
    """After a canceled wait, the client avoids a node whose sign of life is late.

    Motivation: the next request would go to the frozen node, and wait there for the full switch time again.
    """
    frozen = node(acquire=delays(), get=delays(0))
    async with connected(frozen, second := node()) as backend:
        with suppress(TimeoutError):
            await asyncio.wait_for(acquire(backend, 20), 2)
        await backend.release("a", 1)
    assert second.times("release") == [2]


@in_virtual_time
async def test_renewal_tries_each_node_once_per_round_while_other_calls_change_the_order() -> None:
    """A renewal or a wait tries the nodes in a fixed order.

    Motivation: other calls change the preferred node, so a frozen one could come up twice in a row.
    """
    nodes = [node(touch=delays()), node(touch=delays()), node(touch=delays())]
    async with connected(*nodes) as backend:
        renewal = asyncio.create_task(backend.renew("a", 1, within=15))
        await asyncio.sleep(5)
        frozen_last = backend._failover._nodes.in_order()[0]
        await asyncio.sleep(1.001)  # the first round has ended
        backend._failover._nodes.prefer(frozen_last)
        with pytest.raises(semanode.OutcomeUnknown):
            await renewal
    order = sorted((at, index) for index, each in enumerate(nodes) for at in each.times("touch"))
    assert [index for _, index in order[:6]] == [0, 1, 2, 0, 1, 2]


@pytest.fixture
def dns(monkeypatch: pytest.MonkeyPatch) -> dict[str, list[str]]:
    """The addresses of each host. Lookups run on the event loop, and that of "slow" never ends."""
    records: dict[str, list[str]] = {}

    def getaddrinfo(host: str, *_: object) -> list[Any]:
        if host not in records:
            raise socket.gaierror
        return [(0, 0, 0, "", (address, 0)) for address in records[host]]

    def start(look_up: Callable[..., None], arguments: tuple[Any, ...]) -> None:
        if look_up.__self__._host != "slow":
            look_up(*arguments)

    lookups = type("Native", (), {"getaddrinfo": staticmethod(getaddrinfo), "start_hidden_thread": staticmethod(start)})
    monkeypatch.setattr("semanode._transport._resolve._native", lookups)
    return records


async def picked(nodes: Nodes) -> str:
    """Return the address that a new call gets, once the lookups that are due have ended."""
    await nodes.pick((), Limits(1024))
    await asyncio.sleep(1)
    chosen = await nodes.pick((), Limits(1024))
    return chosen.origin._address


@in_virtual_time
async def test_name_is_looked_up_again_after_a_failure_or_a_minute(dns: dict[str, list[str]]) -> None:
    """A name is looked up again after a minute, or after a second if a try has failed.

    Motivation: a node has moved to another address.
    """
    nodes = Nodes(_settings.read(["sema:1"]))
    dns["sema"] = ["127.0.0.1"]
    assert await picked(nodes) == "127.0.0.1"
    dns["sema"] = ["127.0.0.2"]
    assert await picked(nodes) == "127.0.0.1"
    nodes.avoid(nodes.in_order()[0])
    assert await picked(nodes) == "127.0.0.2"
    dns["sema"] = ["127.0.0.3"]
    await asyncio.sleep(60)
    assert await picked(nodes) == "127.0.0.3"


@in_virtual_time
async def test_addresses_outlast_a_failed_lookup(dns: dict[str, list[str]]) -> None:
    """A failed lookup keeps the last addresses.

    Motivation: DNS fails while the nodes work.
    """
    nodes = Nodes(_settings.read(["sema:1"]))
    dns["sema"] = ["127.0.0.1"]
    await picked(nodes)
    dns.clear()
    await asyncio.sleep(60)
    assert await picked(nodes) == "127.0.0.1"


@in_virtual_time
async def test_slow_lookup_delays_the_other_endpoints_by_a_second(dns: dict[str, list[str]]) -> None:
    """A call waits at most 1 s for the first lookups.

    Motivation: one of several names does not resolve in time.
    """
    dns["sema"] = ["127.0.0.1"]
    assert await Nodes(_settings.read(["slow:1", "sema:1"])).pick((), Limits(1024))
    assert now() == 1


@in_virtual_time
async def test_batched_calls_leave_no_garbage_for_the_cycle_collector() -> None:
    async with connected(only := FakeNode(node().reply, leader="self")) as backend:
        await backend.release("a", 1)
        gc.collect()
        gc.set_debug(gc.DEBUG_SAVEALL)
        try:
            await asyncio.gather(*(acquire(backend) for _ in range(200)))
            await asyncio.gather(*(backend.release("a", 1) for _ in range(200)))
            gc.collect()
            ours = [each for each in gc.garbage if type(each).__name__ in ("Try", "Item", "_Retries", "OpenTries")]
        finally:
            gc.set_debug(0)
            gc.garbage.clear()
    assert only.times("batch") and not ours


@in_virtual_time
async def test_timeout_does_not_hide_the_reason_of_an_earlier_failure() -> None:
    replies = iter([(0, 503, {"error": {"code": "NO_LEADER", "message": "an election is in progress"}})])
    async with connected(FakeNode(lambda *_: next(replies, success(NEVER)))) as backend:
        with pytest.raises(semanode.OutcomeUnknown, match="election"):
            await backend.release("a", 1)
