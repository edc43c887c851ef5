"""The arguments of the client, and its iterators."""

import asyncio
import enum
import gc
import math
from datetime import timedelta
from unittest.mock import Mock

import pytest
from scripted import ScriptedNode, error
from support import Network, eventually

import semanode
from semanode._runtime import _results
from semanode.testing import FakeCluster


@pytest.mark.parametrize("name", [7, None, b"a", ("a",)])
async def test_name_must_be_a_str(client: semanode.Client, name) -> None:
    for call in client.lock, client.get, client.list, client.watch, client.wait_until_free, client.synchronized:
        with pytest.raises(semanode.InvalidRequest, match="must be a str"):
            call(name)
    service = FakeCluster().service()
    for call in service.release_semaphore_async, service.touch_semaphore_async, service.get_semaphore_async:
        with pytest.raises(semanode.InvalidRequest, match="must be a str"):
            await call(name)
    with pytest.raises(semanode.InvalidRequest, match="must be a str"):
        await service.acquire_semaphore_async(name, "me", timedelta(seconds=1))


def test_name_may_be_an_enum_member(client: semanode.Client) -> None:
    assert client.lock(enum.Enum("Name", {"REPORT": "report"}, type=str).REPORT).name == "report"


@pytest.mark.parametrize(
    "options",
    [
        {"ttl": 5, "timeout": 6},
        {"ttl": "5"},
        {"ttl": math.inf},
        {"wait": math.nan},
        {"wind_down": 16},
        {"wind_down": -1},
        {"on_lost": asyncio.sleep},
    ],
)
def test_lock_rejects_invalid_options(client: semanode.Client, options) -> None:
    with pytest.raises(semanode.InvalidRequest, match=next(iter(options))):
        client.lock("a", **options)


def test_acquire_takes_the_arguments_of_threading_lock(client: semanode.Client) -> None:
    lock = client.lock("a", ttl=timedelta(seconds=5))
    with pytest.raises(ValueError, match="blocking"):
        lock.acquire(False, 1)
    assert lock.acquire(True, -1) and lock.hold.timeout == timedelta(seconds=5)
    lock.release()


async def test_cancelled_step_of_a_watch_loses_nothing(client: semanode.Client) -> None:
    changes = client.watch()
    assert (await anext(changes)).synced
    for _ in range(3):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(changes), 0.01)
    async with client.lock("a"):
        assert (await anext(changes)).semaphores[0].name == "a"


async def test_cancelled_step_of_a_list_loses_nothing(client: semanode.Client) -> None:
    async with client.lock("a"), client.lock("b"):
        locks = client.list()
        step = asyncio.ensure_future(anext(locks))
        await asyncio.sleep(0)
        step.cancel()
        await asyncio.wait({step})
        assert [semaphore.name async for semaphore in locks] == ["a", "b"]


def page(*names: str, after: str = "") -> tuple[int, dict[str, object]]:
    locks = [{"name": name, "holders": [], "holding": 0, "waiting": 0} for name in names]
    return 200, {"semaphores": locks, "next": after}


@pytest.mark.parametrize("in_thread", [False, True])
async def test_list_takes_one_step_per_page(in_thread: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    steps = Mock(wraps=_results.Job)
    monkeypatch.setattr(_results, "Job", steps)
    pages = page("a", "b", "c", after="c"), page(after="d"), page("e", "f", "g")
    async with ScriptedNode(*pages) as node, semanode.Client(node.address) as client:
        stream = client.list()
        locks = await asyncio.to_thread(list, stream) if in_thread else [lock async for lock in stream]
        assert "".join(lock.name for lock in locks) == "abcefg"
        assert steps.call_count == len(pages) + 1


async def test_closed_list_ends_within_a_page() -> None:
    async with ScriptedNode(page("a", "b")) as node, semanode.Client(node.address) as client:
        locks = client.list()
        await anext(locks)
        locks.close()
        assert [lock async for lock in locks] == []


async def test_failed_iterator_keeps_raising() -> None:
    async with ScriptedNode(error(403, "DENIED")) as node, semanode.Client(node.address) as client:
        for stream in client.list(), client.watch():
            for _ in range(2):
                with pytest.raises(semanode.Denied):
                    await anext(stream)


@pytest.mark.parametrize("pending", [False, True])
async def test_dropped_watch_is_closed(network: Network, client: semanode.Client, pending: bool) -> None:
    changes = client.watch()
    await anext(changes)
    if pending:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(changes), 0.01)
    del changes
    await eventually(lambda: (gc.collect(), not network._state.listeners._all)[1], "the watch ends")
