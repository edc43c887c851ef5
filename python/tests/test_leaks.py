"""A lock that no code can release any more is logged, and stays held. A lock that can be released is never logged."""

from __future__ import annotations

import asyncio
import contextvars
import gc
import threading
import weakref
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest
from support import PATIENCE, eventually, on_io_thread, output_of
from virtual import Warnings, in_virtual_time

import semanode
from semanode._blocks import _garbage, _leak
from semanode._leases._lease import renewing
from semanode._runtime._timeouts import WARNING_INTERVAL
from semanode.testing import FakeCluster

TTL = 10


@pytest.fixture(autouse=True)
def no_collector(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Keep garbage alive, and lift the limits that the heap of a whole test run could exceed."""
    monkeypatch.setattr(_garbage, "MAX_HEAP_BLOCKS", 10**9)
    monkeypatch.setattr(_garbage, "MAX_SEARCH_TIME", PATIENCE)
    gc.disable()
    yield
    gc.enable()


@pytest.fixture
def fake() -> Iterator[FakeCluster]:
    """A cluster whose locks end with the test."""
    fake = FakeCluster()
    yield fake
    for semaphore in fake.client().list():
        fake.lose(semaphore.name)


@pytest.fixture
def client(fake: FakeCluster) -> semanode.Client:
    return fake.client()


def cause(client: semanode.Client) -> str:
    """Search for a leak of the client's only lock."""
    [lease] = on_io_thread(lambda: [lease for lease in renewing if lease.session is client._session()])
    return _leak.find_cause(lease.on_renewal.__self__._entries)


def in_thread(function: Callable[[], object]) -> None:
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()


def rows(lock: semanode.Lock) -> Iterator[bytes]:
    with lock:
        while True:
            yield b"row\n"


async def async_rows(lock: semanode.Lock) -> AsyncIterator[bytes]:
    async with lock:
        while True:
            yield b"row\n"


class Cycle:
    """Keeps a value alive until the garbage collector runs."""

    def __init__(self, value: Any) -> None:
        self.value = value
        self.itself = self


# Locks from acquire().


@pytest.mark.parametrize("collected", [False, True])
def test_lock_of_a_finished_thread_is_a_leak(client: semanode.Client, collected: bool) -> None:
    in_thread(lambda: client.lock("a").acquire())
    if collected:
        gc.collect()
    assert cause(client) == _leak.LOCK


def test_lock_of_a_discarded_context_is_a_leak(client: semanode.Client) -> None:
    context = contextvars.Context()
    context.run(lambda: client.lock("a").acquire())
    assert not cause(client)
    del context
    assert cause(client) == _leak.LOCK


async def test_lock_of_a_finished_task_is_a_leak(client: semanode.Client) -> None:
    await asyncio.create_task(client.lock("a").acquire_async())
    await asyncio.sleep(0)  # the loop drops the callback that refers to the task
    assert cause(client) == _leak.LOCK


def test_lock_that_current_lock_returns_is_no_leak(client: semanode.Client) -> None:
    client.lock("a").acquire()
    gc.collect()
    assert not cause(client)
    semanode.current_lock().release()


def test_lock_that_was_handed_to_another_thread_is_no_leak(client: semanode.Client) -> None:
    inbox = [client.lock("a")]
    in_thread(inbox[0].acquire)
    assert not cause(client)
    inbox.pop().release()


async def test_lock_that_a_child_task_has_inherited_is_no_leak(client: semanode.Client) -> None:
    finish = asyncio.Event()

    async def child() -> None:
        await finish.wait()
        await semanode.current_lock().release_async()

    async def parent() -> None:
        await client.lock("a").acquire_async()
        asyncio.create_task(child())

    await asyncio.create_task(parent())
    await asyncio.sleep(0)
    assert not cause(client)
    finish.set()
    await client.wait_until_free("a", wait=PATIENCE)


def test_exit_stack_is_a_leak_only_once_it_is_dropped(client: semanode.Client) -> None:
    stacks = [ExitStack()]
    in_thread(lambda: stacks[0].enter_context(client.lock("a")))
    assert not cause(client)
    stacks.clear()
    assert cause(client) == _leak.LOCK


# Blocks.


def test_running_block_is_no_leak(client: semanode.Client) -> None:
    with client.lock("a"):
        assert not cause(client)


def test_block_in_a_context_manager_is_no_leak(client: semanode.Client) -> None:
    @contextmanager
    def locked() -> Iterator[None]:
        with client.lock("a"):
            yield

    with locked():
        assert not cause(client)


@pytest.mark.parametrize("shared_object", [False, True])
def test_suspended_generator_is_a_leak_only_in_garbage(client: semanode.Client, shared_object: bool) -> None:
    lock = client.lock("a")
    cycles = [Cycle(rows(lock))]
    if not shared_object:
        del lock
    in_thread(lambda: next(cycles[0].value))
    generator = weakref.ref(cycles[0].value)
    assert not cause(client)
    cycles.clear()
    assert cause(client) == _leak.GENERATOR
    assert generator(), "the search must not free the generator"
    assert client.get("a").result().holding


async def test_suspended_async_generator_is_a_leak_only_in_garbage(client: semanode.Client) -> None:
    cycle = Cycle(async_rows(client.lock("a")))
    await anext(cycle.value)
    assert not cause(client)
    generator = weakref.ref(cycle.value)
    del cycle
    assert cause(client) == _leak.GENERATOR
    await generator().aclose()


async def test_search_ends_at_the_coroutine_that_uses_a_generator(
    client: semanode.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    passes, thread, find = [], threading.get_ident(), _garbage._find_referrers

    def count(objects: list[object]) -> list[object]:
        passes.append(threading.get_ident())
        return find(objects)

    async def consume() -> None:
        generator = rows(client.lock("a"))
        next(generator)
        entered.set()
        try:
            await asyncio.sleep(3600)
        finally:
            generator.close()

    monkeypatch.setattr(_garbage, "_find_referrers", count)
    entered = asyncio.Event()
    task = asyncio.create_task(consume())
    await entered.wait()
    assert not cause(client)
    assert passes.count(thread) == 2
    task.cancel()
    await asyncio.wait([task])


def test_running_generator_is_no_leak(client: semanode.Client) -> None:
    def generator() -> Iterator[str]:
        with client.lock("a"):
            yield cause(client)

    assert list(generator()) == [""]


def test_large_heap_is_not_searched(client: semanode.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_garbage, "MAX_HEAP_BLOCKS", 1)
    in_thread(lambda: next(Cycle(rows(client.lock("a"))).value))
    assert not cause(client)


async def test_streaming_response_is_a_leak_once_its_visitor_has_left(client: semanode.Client) -> None:
    fastapi = pytest.importorskip("fastapi")
    app = fastapi.FastAPI()
    app.get("/")(lambda: fastapi.responses.StreamingResponse(rows(client.lock("a"))))
    streaming, left = asyncio.Event(), asyncio.Event()

    async def receive() -> dict[str, str]:
        await left.wait()
        return {"type": "http.disconnect"}

    async def send(message: dict[str, Any]) -> None:
        if message.get("body"):
            streaming.set()
            await asyncio.sleep(0.001)

    scope = {"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": []}
    request = asyncio.create_task(app(scope, receive, send))
    await streaming.wait()
    assert not cause(client)
    left.set()
    await request
    del request
    await eventually(lambda: cause(client) == _leak.GENERATOR, "the thread pool has dropped the generator")


@pytest.mark.parametrize(
    ("wait", "expected"),
    [
        (lambda _: asyncio.Event().wait(), _leak.COROUTINE),
        (lambda _: asyncio.sleep(3600), ""),
        (lambda lock: lock.lost.wait_async(), ""),
    ],
    ids=["nothing", "timer", "loss"],
)
async def test_dropped_task_is_a_leak_if_nothing_can_wake_it(client: semanode.Client, wait: Any, expected: str) -> None:
    lock, entered = client.lock("a"), asyncio.Event()

    async def hold() -> None:
        async with lock:
            entered.set()
            await wait(lock)

    task = asyncio.create_task(hold())
    await entered.wait()
    assert not cause(client)
    dropped = weakref.ref(task)
    del task
    assert cause(client) == expected
    dropped().cancel()
    await asyncio.wait([dropped()])


async def test_thread_of_to_thread_is_no_leak(client: semanode.Client) -> None:
    async with client.lock("a") as lock:
        assert not await lock.to_thread(cause, client)


# The warning.


@pytest.fixture
def searches(monkeypatch: pytest.MonkeyPatch) -> list[_leak.LeakSearch]:
    """Run the searches of a test in virtual time on its own thread, and record them."""
    started, thread, start_thread = [], threading.get_ident(), semanode._runtime._native.start_thread

    def start(function: Any) -> None:
        if threading.get_ident() == thread:
            started.append(function.__self__)
            function()
        else:
            start_thread(function)

    monkeypatch.setattr("semanode._runtime._native.start_thread", start)
    monkeypatch.setattr("semanode._runtime._timeouts.LEAK_SEARCH_CPU_SHARE", 1)
    return started


async def leak(client: semanode.Client, name: str) -> None:
    await client.lock(name, ttl=TTL).acquire_async()


@in_virtual_time
async def test_each_leak_is_logged_once_and_stays_held(warnings: Warnings, searches: list[object]) -> None:
    client = FakeCluster().client()
    for name in "ab":
        await asyncio.create_task(leak(client, name))
    await asyncio.sleep(5 * WARNING_INTERVAL)
    [(first, text), (second, _)] = warnings
    assert 3 * TTL < first < 5 * TTL
    assert second - first >= WARNING_INTERVAL
    assert text.startswith("'a' is still being renewed, but this process can no longer release it")
    assert f"acquired at {__file__}:{leak.__code__.co_firstlineno + 1}), because {_leak.LOCK}" in text
    assert (await client.get("a")).free is False


@in_virtual_time
async def test_long_hold_is_searched_rarely_and_not_logged(warnings: Warnings, searches: list[object]) -> None:
    async with FakeCluster().client().lock("a", ttl=TTL):
        await asyncio.sleep(3 * TTL)
        assert not searches
        await asyncio.sleep(50 * TTL)
    assert 3 <= len(searches) <= 5
    assert not warnings


@in_virtual_time
async def test_single_finding_is_not_logged(
    warnings: Warnings, searches: list[object], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_leak, "find_cause", lambda _: _leak.LOCK if len(searches) % 2 else "")
    async with FakeCluster().client().lock("a", ttl=TTL):
        await asyncio.sleep(20 * TTL)
    assert len(searches) > 2
    assert not warnings


@in_virtual_time
async def test_costly_search_delays_all_others(searches: list[object], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("semanode._runtime._timeouts.LEAK_SEARCH_CPU_SHARE", 1e-12)
    client = FakeCluster().client()
    async with client.lock("a", ttl=TTL), client.lock("b", ttl=TTL):
        await asyncio.sleep(20 * TTL)
    assert len(searches) == 1


# Whole programs, with Python's default logging. `check` does the work of several renewals without waiting for them.

CHECK = """
    import gc, threading
    from semanode._blocks import _leak
    from semanode._leases import _lease
    from semanode._runtime import _log, _timeouts
    from semanode._runtime._results import Answer
    _timeouts.SUSPICIOUS_TTLS = 0
    gc.disable()

    def check():
        async def renew():
            for lease in list(_lease.renewing):
                if not lease.inherited:
                    _leak._paused_until.clear()
                    lease.on_renewal(lease)
                    while lease.on_renewal.__self__._leak_search._running:
                        await asyncio.sleep(0.005)
        for _ in range(4):
            Answer(renew).result()
        while _log._backlog._messages or _log._backlog._flushing.locked():
            client.get("a").result()

    def rows(name):
        with client.lock(name):
            yield

    def abandon(generator):
        next(generator)
        cycle = [generator]
        cycle.append(cycle)
    """


def warned_names(script: str, prelude: str = "") -> list[str]:
    lines = output_of(CHECK + script, prelude=prelude).splitlines()
    return [line.partition(" is still being renewed")[0] for line in lines]


def test_leak_is_printed_by_default() -> None:
    assert warned_names("abandon(rows('a')); check()") == ["'a'"]


def test_locks_that_are_held_at_exit_are_not_logged() -> None:
    script = """
    import atexit
    def main():
        client.lock("a").acquire()
    main()
    next(generator := rows("b"))
    atexit.register(check)
    """
    assert warned_names(script) == []


def test_forked_child_does_not_report_the_locks_of_its_parent() -> None:
    script = """
    entered = threading.Event()
    def hold():
        client.lock("parent").acquire()
        entered.set()
        time.sleep(3600)
    threading.Thread(target=hold, daemon=True).start()
    entered.wait()
    if not os.fork():
        client = semanode.Client(backend=Memory())
        abandon(rows("child"))
        check()
        os._exit(0)
    os.wait()
    check()
    """
    assert warned_names(script) == ["'child'"]


def test_gevent_reports_only_the_lock_of_a_finished_greenlet() -> None:
    pytest.importorskip("gevent")
    script = """
    entered = threading.Event()
    def hold():
        client.lock("acquired").acquire()
        with client.lock("block"):
            for _ in rows("generator"):
                entered.set()
                time.sleep(3600)
    gevent.spawn(hold)
    entered.wait()
    check()
    print("none so far", flush=True)
    gevent.spawn(lambda: client.lock("finished").acquire()).join()
    check()
    os._exit(0)
    """
    prelude = "import gevent.monkey; gevent.monkey.patch_all()"
    assert warned_names(script, prelude) == ["none so far", "'finished'"]
