"""A wait does not depend on a pooled connection that may have died silently."""

import asyncio
from unittest.mock import patch

import pytest
from virtual import FakeNode, connected, in_virtual_time, now, success

import semanode
from semanode._backend import Attempt
from semanode._runtime import _clock

LATENCY = 0.01
RECOVERY_TIME = 2.1


class NodeBehindNAT(FakeNode):
    """A node that grants every lock."""

    def __init__(self) -> None:
        super().__init__(lambda *_: success(LATENCY))
        self._writers: list[asyncio.StreamWriter] = []

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        reader, writer = await super().connect()
        self._writers.append(writer)
        return reader, writer

    def forget_connections(self) -> None:
        """Drop all further requests on the existing connections, without closing them."""
        for writer in self._writers:
            writer.write = lambda _: None


async def cycle(client: semanode.Client, name: str = "a", wait: float = 12) -> None:
    async with client.lock(name, wait=wait):
        pass


@pytest.mark.parametrize("endpoints", [1, 3])
@pytest.mark.parametrize("wait", [0.05, 0.3, 1, 2.8, 3, 12, 60])
@in_virtual_time
async def test_free_lock_is_granted_after_connections_died(endpoints: int, wait: float) -> None:
    """A wait leaves a dead connection when its first heartbeat is overdue, or does not use it.

    Motivation: on a dead connection, a free lock looks busy for the whole wait.
    """
    nodes = [NodeBehindNAT() for _ in range(endpoints)]
    async with connected(*nodes) as backend:
        client = semanode.Client(backend=backend)
        await cycle(client)
        for node in nodes:
            node.forget_connections()
        await asyncio.sleep(2.1)
        began = now()
        await cycle(client, wait=wait)
        assert now() - began < min(wait, RECOVERY_TIME)


@in_virtual_time
async def test_pause_that_only_the_wall_clock_shows_counts_as_idle_time() -> None:
    async with connected(node := NodeBehindNAT()) as backend:
        client = semanode.Client(backend=backend)
        await cycle(client)
        node.forget_connections()
        resumed_at = _clock.wall() + 600
        with patch.object(_clock, "wall", lambda: resumed_at):
            await cycle(client)
        assert now() < RECOVERY_TIME


@in_virtual_time
async def test_concurrent_waits_each_replace_a_dead_connection() -> None:
    async with connected(node := NodeBehindNAT()) as backend:
        client = semanode.Client(backend=backend)
        await asyncio.gather(cycle(client, "a"), cycle(client, "b"))
        assert len(node.connections) == 2
        node.forget_connections()
        await asyncio.sleep(6)
        began = now()
        await asyncio.gather(cycle(client, "a"), cycle(client, "b"))
        assert now() - began < RECOVERY_TIME


@pytest.mark.parametrize(("idle", "wait", "closed"), [(1.9, 1, [False]), (2.1, 1, [True, False]), (30, 12, [False])])
@in_virtual_time
async def test_only_a_short_wait_replaces_an_idle_connection(idle: float, wait: float, closed: list[bool]) -> None:
    async with connected(node := NodeBehindNAT()) as backend:
        client = semanode.Client(backend=backend)
        await cycle(client)
        await asyncio.sleep(idle)
        await cycle(client, wait=wait)
        assert [operation for _, operation in node.requests] == ["acquire", "release"] * 2
        assert [connection.done() for connection in node.connections] == closed


@in_virtual_time
async def test_calls_without_a_wait_reuse_an_idle_connection() -> None:
    async with connected(node := NodeBehindNAT()) as backend:
        await backend.undo("a", Attempt("c", 1, 1))
        await asyncio.sleep(30)
        await cycle(semanode.Client(backend=backend), wait=0)
        assert len(node.connections) == 1
