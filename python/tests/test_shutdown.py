"""Closing a client or an iterator, and leaving a block during an outage."""

import asyncio
import threading
from contextlib import aclosing

import pytest
from support import PATIENCE, Network, cut, eventually, on_io_thread, output_of, wait_until

import semanode
from semanode._runtime import _timeouts


async def test_close_waits_until_blocks_have_released(network: Network, client: semanode.Client) -> None:
    stop = threading.Event()

    def in_thread() -> None:
        with client.lock("thread"):
            stop.wait()

    async def in_task() -> None:
        async with client.lock("task"):
            await asyncio.Event().wait()

    thread, task = asyncio.create_task(asyncio.to_thread(in_thread)), asyncio.create_task(in_task())
    try:
        await eventually(lambda: len(client._session().blocks) == 2, "both blocks run")
        closed = asyncio.ensure_future(client.close(wait=None))
        await client.close(wait=0.05)  # it gives up, and releases nothing
        assert not closed.done() and not network.free("thread") and not network.free("task")
    finally:
        stop.set()
    await thread
    await client.close(wait=0.05)
    assert not closed.done()
    task.cancel()
    await asyncio.wait_for(closed, PATIENCE)
    assert network.free("thread") and network.free("task")


async def test_close_does_not_wait_for_an_enclosing_block_or_an_explicit_acquire(client: semanode.Client) -> None:
    async with client.lock("a") as lock, asyncio.timeout(PATIENCE):
        await asyncio.to_thread((explicit := client.lock("b")).acquire)
        await client.close(wait=None)
        await lock.to_thread(lambda: client.close(wait=None).result())
        lock.check()
        explicit.release()


async def test_close_waits_for_the_block_whose_context_its_task_has_inherited(client: semanode.Client) -> None:
    async def shut_down() -> None:
        await client.close(wait=None)

    async with client.lock("a"):
        closed = asyncio.create_task(shut_down())
        assert not (await asyncio.wait([closed], timeout=0.1))[0]
    await asyncio.wait_for(closed, PATIENCE)


def test_close_does_not_wait_for_a_block_that_has_left_a_reentrant_lock(client: semanode.Client) -> None:
    lock = client.lock("a", reentrant=True)
    lock.acquire()
    with lock:
        assert client._session().blocks
    assert not client._session().blocks
    lock.release()


@pytest.mark.parametrize("main", ["in_thread()", "asyncio.run(in_task())"])
def test_close_in_a_signal_handler_does_not_wait_for_the_interrupted_thread(main: str) -> None:
    script = f"""
        signal.signal(signal.SIGTERM, lambda *_: print(client.close(wait=None).result()))
        def in_thread():
            with client.lock("a") as lock:
                signal.raise_signal(signal.SIGTERM)
                print(lock.locked())
        async def in_task():
            done = asyncio.get_running_loop().create_future()
            async def work():
                async with client.lock("a") as lock:
                    entered.set()
                    await done
                    print(lock.locked())
            entered, task = asyncio.Event(), asyncio.create_task(work())
            await entered.wait()
            signal.raise_signal(signal.SIGTERM)
            done.set_result(None)
            await task
        {main}
        """
    assert output_of(script) == "None\nTrue"


def test_lost_block_does_not_wait_for_its_release(
    network: Network, client: semanode.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    healed = threading.Event()

    async def release(*_: object) -> bool:
        await eventually(healed.is_set, "the block has ended")
        return True

    monkeypatch.setattr(_timeouts, "RELEASE_PATIENCE", 3600)
    monkeypatch.setattr(network, "release", release)
    network.before = cut("renew")
    with pytest.raises(semanode.LockLost), client.lock("a", ttl=60) as lock:
        now = semanode._runtime._clock.now
        monkeypatch.setattr(semanode._runtime._clock, "now", lambda: now() + 30)
        wait_until(lambda: lock._entry().lease._cause, "a renewal has failed")
        monkeypatch.setattr(semanode._runtime._clock, "now", lambda: now() + 60)
    assert semanode._runtime._io_thread.loop().cleanups, "the release continues in the background"
    healed.set()


async def test_closing_a_watch_ends_its_pending_step(network: Network, client: semanode.Client) -> None:
    async with aclosing(client.watch()) as watch:
        assert (await anext(watch)).synced
        pending = asyncio.ensure_future(anext(watch, None))
        await asyncio.sleep(0)
    assert await asyncio.wait_for(pending, PATIENCE) is None
    assert list(watch) == []
    await eventually(lambda: on_io_thread(lambda: not network._state.listeners._all), "the watch has ended")


def test_closing_a_watch_between_steps_ends_it(network: Network, client: semanode.Client) -> None:
    watch = client.watch()
    next(watch)
    watch.close()
    assert list(watch) == []
    wait_until(lambda: on_io_thread(lambda: not network._state.listeners._all), "the watch has ended")
