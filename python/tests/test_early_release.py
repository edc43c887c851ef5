"""Calls of `release` inside the block of a reentrant lock."""

import asyncio
from contextlib import ExitStack

import pytest

from semanode import Client, Lock, NotHeld


@pytest.fixture
def lock(client: Client) -> Lock:
    return client.lock("a", reentrant=True)


@pytest.mark.parametrize("outer", ["with", "ExitStack", "acquire"])
@pytest.mark.parametrize("inner", ["function", "coroutine"])
async def test_decorated_call_does_not_end_the_entry_of_its_caller(lock: Lock, outer: str, inner: str) -> None:
    async def call() -> None:
        with pytest.raises(NotHeld):
            lock(lock.release)() if inner == "function" else await lock(lock.release_async)()
        assert lock.owned() and await lock.locked_async()

    if outer == "with":
        async with lock:
            await call()
    elif outer == "ExitStack":
        with ExitStack() as stack:
            stack.enter_context(lock)
            await call()
    else:
        await lock.acquire_async()
        await call()
        await lock.release_async()
    assert not await lock.locked_async()


def test_block_does_not_end_an_enclosing_block(lock: Lock) -> None:
    with lock:
        with pytest.raises(NotHeld), lock:
            lock.release()
        assert lock.locked()
    assert not lock.locked()


def test_returned_coroutine_does_not_undo_an_enclosing_block(client: Client) -> None:
    lock, work = client.lock("a", reentrant=True, at_least=60), asyncio.sleep(0)
    work.close()
    with lock, pytest.raises(NotHeld):
        lock(lambda: lock.release() or work)()
    assert lock.locked()


def test_block_may_release_and_acquire_again(lock: Lock) -> None:
    with lock:
        with lock:
            lock.release()
            lock.acquire()
        assert lock.locked()
    assert not lock.locked()


def test_block_may_take_over_from_acquire_or_an_exit_stack(lock: Lock) -> None:
    lock.acquire()
    with lock:
        lock.release()
    with ExitStack() as stack:
        stack.enter_context(lock)
        with lock:
            stack.close()
    assert not lock.locked()
