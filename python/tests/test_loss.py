"""A lost lock is reported, whatever the program's own code and the machine's clocks do."""

import asyncio
import copy
import logging
import queue
import sys
import threading
from contextlib import suppress
from datetime import timedelta

import pytest
from scripted import ScriptedNode, error
from support import PATIENCE, Network, cut, output_of, wait_until

import semanode
from semanode._runtime import _clock
from semanode.testing import FakeCluster


def grant(ttl: str):
    return 200, {"status": "ACQUIRED", "name": "a", "token": "7", "timeout": ttl, "weight": 1}


def skip_ahead(monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    now = _clock.now
    monkeypatch.setattr(_clock, "now", lambda: now() + seconds)


@pytest.mark.parametrize(
    ("lapsed", "responses", "raises"),
    [
        (True, [(200, {"released": True})], False),
        (True, [None, (200, {"released": True})], False),
        (True, [None, error(409, "NOT_HELD")], True),
        (True, [error(403, "DENIED")], True),
        (False, [None, error(409, "NOT_HELD")], False),
        (False, [error(409, "NOT_HELD")], True),
    ],
)
async def test_lapsed_lease_raises_unless_the_release_is_confirmed(monkeypatch, lapsed, responses, raises) -> None:
    def work(client):
        try:
            with client.lock("a", ttl=3600):
                if lapsed:
                    skip_ahead(monkeypatch, 3600)
        except semanode.LockLost:
            return True
        return False

    # A try that timed out would consume a scripted response.
    monkeypatch.setattr("semanode._transport._direct.DIRECT_TRY_TIME", PATIENCE)
    async with ScriptedNode(grant("1h"), *responses) as node, semanode.Client(node.address) as client:
        assert await asyncio.to_thread(work, client) == raises


async def test_loss_names_the_node_that_failed_to_renew() -> None:
    async with ScriptedNode(grant("6s"), error(403, "DENIED")) as node, semanode.Client(node.address) as client:
        lock = client.lock("a", ttl=6)
        assert await lock.acquire_async() and await lock.lost.wait_async()
        with pytest.raises(semanode.LockLost, match=f"could not be renewed.*{node.address}"):
            await lock.release_async()


async def test_blocked_token_function_does_not_stop_renewal() -> None:
    unblock, calls = threading.Event(), []

    def token():
        calls.append(None)
        if len(calls) > 1:
            unblock.wait(PATIENCE)
        return "sema_" + "a" * 48

    responses = grant("3s"), grant("3s"), error(409, "NOT_HELD")
    async with ScriptedNode(*responses) as node, semanode.Client(node.address, token=token) as client:
        with pytest.raises(semanode.LockLost, match="expired or was released"):
            async with client.lock("a", ttl=3):
                await asyncio.sleep(PATIENCE)
        unblock.set()


async def test_blocked_log_handler_does_not_delay_the_report() -> None:
    unblock, finished = threading.Event(), []

    class Handler(logging.Handler):
        def emit(self, record):
            finished.append(unblock.wait(PATIENCE))

    logger, handler = logging.getLogger("semanode"), Handler()
    logger.addHandler(handler)
    logger.setLevel(logging.DEBUG)
    try:
        responses = grant("3s"), error(503, "NOT_LEADER"), error(409, "NOT_HELD")
        async with ScriptedNode(*responses) as node, semanode.Client(node.address) as client:
            with pytest.raises(semanode.LockLost):
                async with client.lock("a", ttl=3):
                    await asyncio.sleep(2 * PATIENCE)
        assert not finished
    finally:
        unblock.set()
        wait_until(lambda: finished, "the handler gets the message")
        logger.removeHandler(handler)
        logger.setLevel(logging.NOTSET)


def test_event_and_callback_report_a_loss() -> None:
    fake, reports, unblock = FakeCluster(), queue.SimpleQueue(), threading.Event()

    def on_lost(error):
        reports.put(error.name)
        unblock.wait(PATIENCE)

    client = fake.client()
    with client.lock("kept", on_lost=on_lost) as kept:
        released = kept.lost
        for name in "ab":  # the first callback still blocks when the second one is due
            with pytest.raises(semanode.LockLost), client.lock(name, on_lost=on_lost) as lock:
                assert not lock.lost.is_set() and not lock.lost.wait(0.01)
                threading.Thread(target=fake.lose, args=[name]).start()
                assert lock.lost.wait(PATIENCE) and reports.get(timeout=PATIENCE / 2) == name
    unblock.set()
    assert not released.wait() and reports.empty()


@pytest.mark.parametrize("limit_reached", ["after the acquire", "before the acquire"])
def test_callbacks_run_if_no_thread_can_start(limit_reached) -> None:
    script = f"""
        import queue, sys
        from semanode._runtime import _native
        from semanode.testing import FakeCluster

        def refuse(*args):
            raise RuntimeError("can't start new thread")

        def on_lost(error):
            reports.put(error.name)
            sys.exit()

        fake, reports, start = FakeCluster(), queue.SimpleQueue(), _native.start_hidden_thread
        client = fake.client()
        client.lock("starts the I/O thread").acquire()
        early = {limit_reached == "before the acquire"}
        if early:
            _native.start_thread = _native.start_hidden_thread = refuse
        locks = [client.lock(name, on_lost=on_lost) for name in "ab"]
        assert all(lock.acquire() for lock in locks)
        _native.start_thread = _native.start_hidden_thread = refuse
        for name, lock in zip("ab", locks):
            fake.lose(name)
            assert lock.lost.wait({PATIENCE})
            if early:
                _native.start_hidden_thread = start
            print(reports.get(timeout={PATIENCE}))
        """
    warning = "on_lost callbacks share one thread: can't start new thread"
    assert sorted(output_of(script).splitlines()) == ["a", "b", warning, warning]


async def test_explicit_acquire_reports_a_loss_without_cancelling() -> None:
    fake = FakeCluster()
    lock = fake.client().lock("a")
    assert await lock.acquire_async() and await lock.owned_async() and await lock.locked_async()
    fake.lose("a")
    assert await lock.lost.wait_async() and not await lock.owned_async()
    with pytest.raises(semanode.LockLost):
        await lock.release_async()


@pytest.mark.parametrize(("wind_down", "lease"), [(None, 889.99), (0, 989.99), (300, 689.99)])
def test_lease_ends_before_the_ttl(network: Network, client: semanode.Client, monkeypatch, wind_down, lease) -> None:
    now = [0.0]
    monkeypatch.setattr(_clock, "now", lambda: now[0])
    network.before = cut("renew")
    with client.lock("a", ttl=1000, wind_down=wind_down) as lock:
        now[0] = lease - 0.001
        lock.check()
        now[0] = lease + 0.001
        assert lock.lost.is_set()


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have one suitable clock")
def test_lease_clock_ignores_slewing_and_counts_suspensions() -> None:
    prelude = """
        import time
        clocks = {time.CLOCK_MONOTONIC: 0.0, time.CLOCK_BOOTTIME: 50.0, time.CLOCK_MONOTONIC_RAW: 7.0}
        time.clock_gettime = clocks.get
        """
    script = """
        began = semanode._runtime._clock.now()
        for monotonic, boottime, raw in (90, 90, 100), (0, 1000, 0):
            clocks[time.CLOCK_MONOTONIC] += monotonic
            clocks[time.CLOCK_BOOTTIME] += boottime
            clocks[time.CLOCK_MONOTONIC_RAW] += raw
            print(semanode._runtime._clock.now() - began)
        """
    assert output_of(script, prelude=prelude).split() == ["100.0", "1100.0"]


def test_grant_for_a_closed_event_loop_is_undone(network: Network, client: semanode.Client) -> None:
    loop, lock = asyncio.new_event_loop(), client.lock("a")
    with client.lock("a"):
        waiter = lock.acquire_async()
        thread = threading.Thread(target=loop.run_until_complete, args=[_start(waiter)])
        thread.start()
        thread.join()
        wait_until(lambda: network.state("a").waiting, "the coroutine waits")
        loop.close()
    wait_until(lambda: network.free("a"), "the grant is undone")
    with suppress(RuntimeError):
        waiter.close()


async def _start(coroutine) -> None:
    coroutine.send(None)


async def test_last_token_is_used_if_no_thread_can_start(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(function):
        raise RuntimeError("can't create new thread at interpreter shutdown")

    async with ScriptedNode(grant("1h"), (200, {"released": True})) as node:
        async with semanode.Client(node.address, token=lambda: "sema_" + "a" * 48) as client, client.lock("a"):
            monkeypatch.setattr("semanode._runtime._native.start_thread", refuse)
        assert node.requests[-1]["token"] == "7"


async def test_every_call_that_holds_a_lock_has_a_default_wind_down(client: semanode.Client, network: Network) -> None:
    wind_downs: asyncio.Queue[float] = asyncio.Queue()

    async def work(*_: object) -> None:
        wind_downs.put_nowait(semanode.current_lock()._entry().lease.request.wind_down)

    await client.lock("queue", one_of=["member"], ttl=1000)(work)()
    await client.synchronized("synchronized", ttl=1000)(work)()
    await client.once("once", at_least=1, ttl=1000)(work)()
    await semanode.SemaphoreService(backend=network).isolate_work_async("isolate", "me", timedelta(seconds=1000), work)
    async with client.lock("resumed", ttl=1000, wind_down=0) as lock:
        await copy.copy(client.resume("resumed", lock.token))(work)()
    assert [wind_downs.get_nowait() for _ in range(5)] == [100] * 5
    for campaign in (client.campaign("leader", work, ttl=1000), client.spread("shards", ["0"], work, ttl=1000)):
        async with campaign:
            assert await wind_downs.get() == 100
