"""A wait that stays behind one holder of the same client for three TTLs is logged."""

import asyncio
import contextvars
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import pytest
from virtual import Warnings, in_virtual_time, now

import semanode
from semanode import Part
from semanode._runtime._timeouts import WARNING_INTERVAL
from semanode.testing import FakeCluster

TTL = 10


@asynccontextmanager
async def waiting(*locks: semanode.Lock) -> AsyncIterator[None]:
    """Wait for each lock in an unrelated task, and cancel the waits at the end."""
    tasks = [asyncio.create_task(lock.acquire_async(), context=contextvars.Context()) for lock in locks]
    yield
    for task in tasks:
        assert task.cancel(), "the wait has ended"
    await asyncio.wait(tasks)


def next_line() -> str:
    return f"{__file__}:{sys._getframe(1).f_lineno + 1})"


@in_virtual_time
async def test_wait_is_logged_once_and_the_lock_is_still_renewed(warnings: Warnings) -> None:
    client = FakeCluster().client()
    place = next_line()
    async with client.lock("a", ttl=TTL) as lock:
        await asyncio.sleep(100)
        async with waiting(client.lock("a", ttl=1), client.lock("a")):
            await asyncio.sleep(3 * WARNING_INTERVAL)
        lock.check()
    [(at, text)] = warnings
    assert 100 + 3 * TTL <= at <= 100 + 3.5 * TTL
    assert text.startswith("a wait for 'a' has been behind a holder of the same client for 3 TTLs")
    assert f"(token 1, acquired at {place}" in text
    assert not client._session().waits._since


@pytest.mark.parametrize("form", ["acquire", "exit stack", "decorator", "task"])
@in_virtual_time
async def test_place_is_in_the_program(form: str, warnings: Warnings) -> None:
    client = FakeCluster().client()
    lock = client.lock("a", ttl=TTL)

    async def work() -> None:
        async with waiting(client.lock("a")):
            await asyncio.sleep(5 * TTL)

    async with AsyncExitStack() as stack:
        if form == "acquire":
            place = next_line()
            await lock.acquire_async()
        elif form == "exit stack":
            place = next_line()
            await stack.enter_async_context(lock)
        elif form == "task":
            place = "(token 1)"
            await asyncio.create_task(lock.acquire_async())
        if form == "decorator":
            place = next_line()
            await lock(work)()
        else:
            await work()
        if form in ("acquire", "task"):
            await lock.release_async()
    [(_, text)] = warnings
    assert place in text


@pytest.mark.parametrize(
    ("holder", "waiter"),
    [
        ({"name": "b", "also": ["a"]}, {"name": "a"}),
        ({"name": "a"}, {"name": "b", "also": ["a"]}),
        ({"name": "a", "shared": True}, {"name": "a"}),
        ({"name": "a"}, {"name": "a", "shared": True}),
        ({"name": "a", "permits": 2}, {"name": "a", "permits": 2, "weight": 2}),
        ({"name": "pool", "one_of": ["a"]}, {"name": "pool", "one_of": ["a"]}),
    ],
)
@in_virtual_time
async def test_every_kind_of_lock_is_covered(
    holder: dict[str, Any], waiter: dict[str, Any], warnings: Warnings
) -> None:
    client = FakeCluster().client()
    async with client.lock(**holder, ttl=TTL), waiting(client.lock(**waiter)):
        await asyncio.sleep(4 * TTL)
    [(_, text)] = warnings
    assert text.startswith("a wait for 'a' ")


@in_virtual_time
async def test_wait_in_the_local_queue_is_logged(warnings: Warnings) -> None:
    fake = FakeCluster()
    client, other = fake.client(), fake.client()
    async with client.lock("a", ttl=TTL):
        client._session().backend.limits.max_waits = 1  # only the first waiter joins the cluster's queue
        async with waiting(other.lock("a"), client.lock("a")):
            await asyncio.sleep(4 * TTL)
            assert (await client.get("a")).waiting == 1
    assert len(warnings) == 1


@in_virtual_time
async def test_warnings_of_one_client_are_rate_limited(warnings: Warnings) -> None:
    client = FakeCluster().client()
    async with client.lock("a", ttl=TTL), client.lock("b", ttl=TTL), waiting(client.lock("a"), client.lock("b")):
        await asyncio.sleep(4 * WARNING_INTERVAL)
    [(first, _), (second, _)] = warnings
    assert second - first >= WARNING_INTERVAL


@in_virtual_time
async def test_long_hold_without_a_wait_of_the_same_client_is_not_logged(warnings: Warnings) -> None:
    fake = FakeCluster()
    client, other = fake.client(), fake.client()
    async with client.lock("a", ttl=TTL), other.lock("b", ttl=TTL), waiting(other.lock("a"), client.lock("b")):
        await asyncio.sleep(20 * TTL)
    assert not warnings


@in_virtual_time
async def test_shared_lock_does_not_block_a_shared_request(warnings: Warnings) -> None:
    fake = FakeCluster()
    client = fake.client()
    async with client.lock("a", ttl=TTL, shared=True), fake.client().lock("b"):
        async with waiting(client.lock("b", also=[Part("a", shared=True)])):
            await asyncio.sleep(10 * TTL)
    assert not warnings


@in_virtual_time
async def test_short_waits_are_not_logged(warnings: Warnings) -> None:
    client = FakeCluster().client()
    async with client.lock("a", ttl=TTL):
        for _ in range(5):
            async with waiting(client.lock("a")):
                await asyncio.sleep(2.9 * TTL)
    assert not warnings


@in_virtual_time
async def test_long_wait_behind_changing_holders_is_not_logged(warnings: Warnings) -> None:
    client = FakeCluster().client()

    async def work() -> None:
        async with client.lock("a", ttl=TTL):
            await asyncio.sleep(2.9 * TTL)

    await asyncio.gather(*(work() for _ in range(5)))
    assert now() > 14 * TTL
    assert not warnings
