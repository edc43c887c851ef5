"""A waiter leaves a failed node in time, also behind a load balancer, and an idle one causes few replicated commands."""

import asyncio
import itertools
import json
import math
import socket
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from virtual import NEVER, Warnings, connected, in_virtual_time, now

import semanode
from semanode._backend import Attempt, Request
from semanode._transport import _heartbeats

REFUSAL = 409, {"status": "OWNED_BY_SOMEONE_ELSE", "name": "a"}
STREAM_HEAD = b"Content-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n"
END = b"0\r\n\r\n"


def chunk(data: bytes) -> bytes:
    return b"%x\r\n%s\r\n" % (len(data), data)


def line(message: object) -> bytes:
    return json.dumps(message).encode() + b"\n"


@dataclass
class Leader:
    """The lock is always held, and has one waiter."""

    waits: list[tuple[float, Member]] = field(default_factory=list)
    """The time and node of each acquire that has reached the leader."""
    open_waits: int = 0
    overlap: float = 0
    """How long several waits were open. Real nodes then keep repeating them, and each repeat is a replicated command."""
    _changed: float = 0

    async def wait(self, member: Member, seconds: float) -> tuple[int, object]:
        self.waits.append((now(), member))
        self._count(1)
        try:
            await asyncio.sleep(seconds)
        finally:
            self._count(-1)
        return REFUSAL

    def _count(self, change: int) -> None:
        if self.open_waits > 1:
            self.overlap += now() - self._changed
        self._changed = now()
        self.open_waits += change

    @property
    def member(self) -> Member:
        """The node that has the wait."""
        return self.waits[-1][1]


@dataclass(eq=False)
class Member:
    """A node that forwards waits to the leader."""

    leader: Leader
    kind: str = "direct"
    """Or "stripped", whose proxy removes the request for heartbeats, or "buffered", whose proxy delays them."""
    delay: float = 0
    """The time that its output takes to reach the client."""
    frozen: bool = False
    has_leader: bool = True
    probes: int = 0
    stream: Callable[[], bytes] | None = None
    """Returns the body of the response to a wait, instead of the usual one."""

    async def serve(self, sock: socket.socket) -> None:
        reader, writer = await asyncio.open_connection(sock=sock)
        responses = []
        in_transit: list[bytes] = []

        def deliver() -> None:
            if not writer.is_closing():
                writer.write(in_transit.pop(0))  # timers for the same time may fire in any order

        def write(data: bytes) -> None:
            if not self.frozen:
                in_transit.append(data)
                asyncio.get_running_loop().call_later(self.delay, deliver)

        with suppress(EOFError, OSError):
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                body = await reader.readexactly(int(head.partition(b"Content-Length: ")[2] or 0))
                if not self.frozen:
                    responses.append(asyncio.create_task(self._respond(head, json.loads(body or b"{}"), write)))
        for response in responses:
            response.cancel()
        writer.close()

    def _head(self, status: int) -> bytes:
        return b"HTTP/1.1 %d X\r\nSema-Leader: %s\r\n" % (status, b"other" if self.has_leader else b"none")

    def _plain(self, status: int, body: object) -> bytes:
        return self._head(status) + b"Content-Length: %d\r\n\r\n%s" % (len(line(body)), line(body))

    async def _respond(self, head: bytes, fields: dict[str, Any], write: Callable[[bytes], None]) -> None:
        if b"/v1/acquire" not in head:
            self.probes += head.startswith(b"GET")
            write(self._plain(200, {"name": "a", "released": True}))
            return
        result = asyncio.ensure_future(self.leader.wait(self, int(fields["wait"].removesuffix("ms")) / 1000))
        asyncio.current_task().add_done_callback(lambda _: result.cancel())  # after a disconnect
        await asyncio.wait([result], timeout=0.25)
        if result.done() or self.kind == "stripped" or b"Sema-Heartbeat: 1\r\n" not in head:
            write(self._plain(*await result))
            return
        write(self._head(200) + STREAM_HEAD)  # even a proxy that buffers the body may pass on the head
        if self.stream:
            for byte in self.stream():
                write(chunk(bytes([byte])))
                await asyncio.sleep(1e-5)
            write(END)
            return
        held_back = b""
        while not result.done():
            heartbeat = chunk(line({"leader": self.has_leader}))
            if self.kind == "buffered":
                held_back += heartbeat
            else:
                write(heartbeat)
            await asyncio.wait([result], timeout=1)
        status, body = result.result()
        write(held_back + chunk(line({"status": status, "body": body})) + END)


class Address:
    """An endpoint that gives each new connection to the next of its nodes."""

    handshake = 0.0

    def __init__(self, *members: Member) -> None:
        self.rotation = itertools.cycle(members)
        self.connections: list[asyncio.Task[None]] = []

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        ours, theirs = socket.socketpair()
        self.connections.append(asyncio.create_task(next(self.rotation).serve(ours)))
        return await asyncio.open_connection(sock=theirs)


def cluster_of(*kinds: str) -> tuple[Leader, list[Member]]:
    leader = Leader()
    return leader, [Member(leader, kind) for kind in kinds]


def addresses_of(members: list[Member], *, balanced: bool) -> list[Address]:
    return [Address(*members)] if balanced else [Address(member) for member in members]


@asynccontextmanager
async def standby(*addresses: Any) -> AsyncIterator[asyncio.Task[Any]]:
    async with connected(*addresses) as backend:
        waiter = asyncio.create_task(semanode.Client(backend=backend).lock("a").acquire_async())
        try:
            yield waiter
        finally:
            assert waiter.cancel(), "the wait has ended"
            await asyncio.wait([waiter])


async def assert_leaves(leader: Leader, failed: Member, within: float) -> None:
    await asyncio.sleep(within + 1e-6)
    assert leader.member is not failed


balancing = pytest.mark.parametrize("balanced", [False, True], ids=["endpoints", "balancer"])


@balancing
@pytest.mark.parametrize("after", [0.3, 1.24, 1.26, 10, 19.9, 20.1, 45])
@in_virtual_time
async def test_waiter_leaves_a_frozen_node_without_probes(balanced: bool, after: float) -> None:
    """A waiter leaves its node after 2.9 s without a heartbeat.

    Motivation: behind a load balancer, a probe reaches another node than the wait.
    """
    leader, members = cluster_of("direct", "direct", "direct")
    async with standby(*addresses_of(members, balanced=balanced)):
        await asyncio.sleep(after)
        frozen = leader.member
        assert all(member is frozen for _, member in leader.waits), "the waiter left a healthy node"
        frozen.frozen = True
        pings = sum(member.probes for member in members)
        await assert_leaves(leader, frozen, 2.9)
        await asyncio.sleep(10)
        assert sum(member.probes for member in members) == pings <= 1


@in_virtual_time
async def test_wait_that_is_sent_to_a_frozen_node_is_repeated_whatever_probes_would_show() -> None:
    """At an address that has delivered heartbeats, a wait without one is overdue after 1.9 s.

    Motivation: the wait was sent to a node that was already frozen.
    """
    leader, (first, second, healthy) = cluster_of("direct", "direct", "direct")
    balancer = Address(first)
    async with standby(balancer):
        await asyncio.sleep(5)
        first.frozen = second.frozen = True
        balancer.rotation = itertools.chain([second], itertools.repeat(healthy))
        await assert_leaves(leader, first, 2.9 + 1.9)


@in_virtual_time
async def test_overdue_wait_is_closed_once_its_repeat_has_a_heartbeat() -> None:
    """An overdue wait is closed once its repeat has a sign of life.

    Motivation: waits with the same attempt displace each other at the leader.
    """
    _, members = cluster_of("direct", "direct")
    async with standby(balancer := Address(*members)):
        await asyncio.sleep(5)
        members[0].frozen = True
        await asyncio.sleep(2.9 + 0.25)
        assert [connection.done() for connection in balancer.connections] == [True, False]


@in_virtual_time
async def test_repeat_does_not_use_an_idle_connection() -> None:
    """An overdue try closes the idle connections to its address.

    Motivation: behind a load balancer, they may lead to the frozen node.
    """
    leader, (frozen, healthy) = cluster_of("direct", "direct")
    balancer = Address(frozen)
    async with connected(balancer) as backend:
        await asyncio.gather(*(backend.undo("a", Attempt("c", 1, 1)) for _ in range(5)))
        request = Request("a", "me", timedelta(seconds=30))
        waiter = asyncio.create_task(backend.acquire(request, Attempt("c", 1, 1), 20))
        await asyncio.sleep(5)
        frozen.frozen = True
        balancer.rotation = itertools.repeat(healthy)
        await assert_leaves(leader, frozen, 2.9)
        await waiter


@pytest.mark.parametrize("kind", ["direct", "stripped", "buffered"])
@in_virtual_time
async def test_waiter_leaves_a_node_without_a_leader(kind: str) -> None:
    """A waiter leaves a node that reports no leader.

    Motivation: an isolated follower still responds.
    """
    leader, members = cluster_of(kind, kind)
    async with standby(*addresses_of(members, balanced=False)):
        await asyncio.sleep(10)
        members[0].has_leader = False
        await assert_leaves(leader, members[0], 1)


@in_virtual_time
async def test_waiter_does_not_hurry_between_nodes_without_a_leader() -> None:
    """A waiter stays for at least 1.9 s, even at a node that reports no leader.

    Motivation: during an election, no node has a leader.
    """
    leader, members = cluster_of("direct", "direct", "direct")
    for member in members:
        member.has_leader = False
    async with standby(Address(*members)):
        await asyncio.sleep(18)
        assert len(leader.waits) == 10


@pytest.mark.parametrize("kind", ["stripped", "buffered"])
@pytest.mark.parametrize("after", [5, 20.1, 45])
@in_virtual_time
async def test_probes_replace_missing_heartbeats(kind: str, after: float) -> None:
    """Until a wait can rely on heartbeats, the client probes its node every second.

    Motivation: some proxies remove the request for heartbeats, and others buffer them.
    """
    leader, members = cluster_of(kind, kind)
    async with standby(*addresses_of(members, balanced=False)):
        await asyncio.sleep(after)
        assert len(leader.waits) == math.ceil(after / 20), "the waiter left a healthy node"
        members[0].frozen = True
        await assert_leaves(leader, members[0], 2.9)


@in_virtual_time
async def test_buffered_heartbeat_of_a_short_wait_earns_no_trust() -> None:
    """An address is trusted to deliver heartbeats only after one has arrived 0.1 s before the result.

    Motivation: a proxy that buffers delivers both together.
    """
    leader, members = cluster_of("buffered")
    async with connected(Address(*members)) as backend:
        for number, wait in enumerate([0.8, 20], 1):
            await backend.acquire(Request("a", "me", timedelta(seconds=30)), Attempt("c", number, 1), wait)
    assert len(leader.waits) == 2


@pytest.mark.parametrize("kind", ["direct", "stripped", "buffered"])
@in_virtual_time
async def test_waiter_leaves_a_slow_node_before_it_freezes(kind: str) -> None:
    """A sign of life counts from when it was sent.

    Motivation: the late signs of a slow node hide its freeze for longer than the position lasts.

    Each increase of the node's delay is too small for a gap of 2.9 s. A sign that takes 3.4 s would hide a freeze
    for 6.3 s.
    """
    leader, members = cluster_of(kind, kind)
    async with standby(*addresses_of(members, balanced=False)):
        for members[0].delay in 0, 0.8, 1.8:
            await asyncio.sleep(3)
        assert len(leader.waits) == 1
        members[0].delay = 3.4
        await assert_leaves(leader, members[0], 2.9)


@balancing
@pytest.mark.parametrize("delay", [2.5, 5])
@in_virtual_time
async def test_waiter_settles_if_all_nodes_become_slow(balanced: bool, delay: float) -> None:
    """When a request returns to an address that it has left, signs of life count from their arrival, and the first one
    may take twice the node's latency.

    Motivation: if all nodes are slow, the waiter would move every 1.9 s.
    """
    leader, members = cluster_of("direct", "direct", "direct")
    async with standby(*addresses_of(members, balanced=balanced)):
        await asyncio.sleep(5)
        for member in members:
            member.delay = delay
        await asyncio.sleep(100)
        stays = [later - earlier for (earlier, _), (later, _) in itertools.pairwise(leader.waits)]
        assert sum(stay for stay in stays if stay > 10) > 40


@pytest.mark.parametrize("kind", ["direct", "stripped", "buffered"])
@in_virtual_time
async def test_idle_standby_sends_one_wait_in_20_seconds(kind: str) -> None:
    leader, members = cluster_of(kind, kind, kind)
    async with standby(Address(*members)):
        await asyncio.sleep(199)
        assert len(leader.waits) == 10


@pytest.mark.parametrize("other", ["stripped", "buffered"])
@pytest.mark.parametrize("period", [1, 2, 3])
@in_virtual_time
async def test_mixed_versions_cost_two_repeats_per_minute(other: str, period: int) -> None:
    """The kind of node changes between requests, as behind a balancer that routes each request on its own."""
    leader, (member,) = cluster_of("direct")
    kinds = itertools.cycle(["direct"] * period + [other] * period)
    async with standby(Address(member)):
        for _ in range(30):
            member.kind = next(kinds)
            await asyncio.sleep(19.99 if not now() else 20)
        assert 30 < len(leader.waits) <= 30 + 2 * now() / 60
        assert leader.overlap < 0.01


@pytest.mark.parametrize("kind", ["stripped", "buffered"])
@in_virtual_time
async def test_waiter_repeats_two_waits_when_its_address_stops_delivering_heartbeats(kind: str) -> None:
    """A wait that lacks its expected first heartbeat is closed when it is repeated. The second such wait of a call
    also ends the trust in the address's heartbeats.

    Motivation: the address now leads to a proxy that withholds heartbeats, whose result would take 20 s, or
    connecting has become slow.
    """
    leader, (member,) = cluster_of("direct")
    async with standby(Address(member)):
        await asyncio.sleep(19)
        member.kind = kind
        await asyncio.sleep(180)
        assert len(leader.waits) == 10 + 2
        assert leader.overlap < 0.01


@pytest.mark.parametrize("handshake", [2.2, 5])
@in_virtual_time
async def test_waiter_settles_at_a_trusted_address_with_slow_connections(handshake: float) -> None:
    leader, members = cluster_of("direct")
    request = Request("a", "me", timedelta(seconds=30))
    async with connected(address := Address(*members)) as backend:
        await backend.acquire(request, Attempt("c", 1, 1), 2)
        backend._failover.router.nodes.preferred.origin.close_idle()
        address.handshake = handshake
        for _ in range(3):
            await backend.acquire(request, Attempt("c", 2, 1), 20)
    repeats = [at for at, _ in leader.waits if 2 < at < 22]
    assert 1 <= len(repeats) <= 3
    assert len(leader.waits) == 1 + len(repeats) + 2


@in_virtual_time
async def test_denial_by_the_token_function_is_no_lasting_sign_of_life() -> None:
    """If a token function raises `Denied`, the probe counts as unsent, and not as a response of the node.

    Motivation: the probe would count as a sign of life forever.
    """

    async def deny(urgent: bool) -> str:
        raise semanode.Denied("the vault is sealed")

    leader, members = cluster_of("stripped", "stripped")
    async with connected(*addresses_of(members, balanced=False)) as backend:
        request = Request("a", "me", timedelta(seconds=30))
        waiter = asyncio.create_task(backend.acquire(request, Attempt("c", 1, 1, queued=True), 20))
        await asyncio.sleep(1)
        backend._failover.router.token = deny
        await asyncio.sleep(5)
        assert len(leader.waits) == 1
        backend._failover.router.token = None
        members[0].frozen = True
        await assert_leaves(leader, members[0], 2.9)
        await waiter


@in_virtual_time
async def test_late_result_without_heartbeats_delays_trust() -> None:
    """A late result without heartbeats, or a late first heartbeat, ends the trust in an address's heartbeats for 60 s.

    Motivation: a load balancer also leads to a proxy that withholds heartbeats.
    """
    leader, (member,) = cluster_of("stripped")
    async with standby(Address(member)):
        await asyncio.sleep(19)
        for member.kind in "direct", "stripped":
            await asyncio.sleep(20)
        assert len(leader.waits) == 3


@in_virtual_time
async def test_trust_returns_when_heartbeats_arrive_again() -> None:
    leader, (member, healthy) = cluster_of("stripped", "direct")
    balancer = Address(member)
    async with standby(balancer):
        await asyncio.sleep(30)
        member.kind = "direct"
        await asyncio.sleep(89.9)
        member.delay = NEVER  # the next request reaches the leader, and gets no heartbeat
        balancer.rotation = itertools.repeat(healthy)
        await assert_leaves(leader, member, 2.9)


@in_virtual_time
async def test_heartbeat_counts_as_the_first_contact(warnings: Warnings) -> None:
    _, members = cluster_of("direct")
    async with standby(Address(*members)):
        await asyncio.sleep(10)
    assert not warnings


def grant(token: int) -> bytes:
    body = {"status": "ACQUIRED", "name": "a", "owner": "me", "token": str(token), "timeout": "30s", "weight": 1}
    return line({"status": 200, "body": body})


async def tokens_from(*bodies: bytes, calls: int = 1) -> tuple[list[int], int]:
    """Respond to waits with these streams. Return the tokens that the calls get, and the number of connections."""
    _, (member,) = cluster_of("direct")
    member.stream = iter(bodies).__next__
    tokens = []
    async with connected(address := Address(member)) as backend:
        for number in range(1, calls + 1):
            outcome = await backend.acquire(Request("a", "me", timedelta(seconds=30)), Attempt("c", number, 1), 20)
            tokens.append(outcome.hold.token)
    return tokens, len(address.connections)


@in_virtual_time
async def test_stream_may_have_unknown_lines_and_keeps_its_connection() -> None:
    start = b'{"leader":true,"more":1}\n{"other":1}\n'
    assert await tokens_from(start + grant(1), start + grant(2), calls=2) == ([1, 2], 1)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b'{"leader":true}\n',
        grant(1).rstrip(),
        grant(1) + grant(1),
        grant(1) + b"{",
        b"<html>\n" + grant(1),
        b"[]\n" + grant(1),
        b'{"status":200}\n',
        b'{"status":"200","body":{}}\n',
        b" " * 300 + grant(1),
    ],
)
@in_virtual_time
async def test_invalid_stream_is_a_failed_try(body: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_heartbeats, "MAX_BODY", 200)
    assert await tokens_from(body, grant(2)) == ([2], 2)


@in_virtual_time
async def test_second_copy_of_a_streamed_grant_is_rejected() -> None:
    assert await tokens_from(grant(1), grant(1), grant(2), calls=2) == ([1, 2], 2)


@in_virtual_time
async def test_streamed_error_keeps_its_status_and_retry_after() -> None:
    with pytest.raises(semanode.LimitReached) as error:
        await tokens_from(line({"status": 429, "body": {"error": {"code": "LIMIT", "message": ""}}, "retryAfter": 3}))
    assert error.value.retry_after == timedelta(seconds=3)


@in_virtual_time
async def test_long_line_in_small_pieces_takes_linear_time() -> None:
    """A quadratic reader would copy more than 100 GB."""
    text = "x" * 4_000_000
    stream = line({"status": 200, "body": text})
    offsets = itertools.count(0, 64)
    cpu_limit = time.thread_time() + 5

    async def read_some(within: float) -> bytes:
        assert time.thread_time() < cpu_limit
        offset = next(offsets)
        return stream[offset : offset + 64]

    result = await _heartbeats.read_stream(SimpleNamespace(read_some=read_some), NEVER, lambda _: None)
    assert result == (200, text, "")
