"""After `mark_done`, the end of a lock logs a loss instead of raising it."""

import asyncio
import contextvars
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial

import pytest
from support import PATIENCE, wait_until

from semanode import Lock, LockLost, NotHeld, current_lock
from semanode.testing import FakeCluster

Lose = Callable[[], object]


@pytest.fixture
def fake() -> FakeCluster:
    return FakeCluster()


@pytest.fixture
def lock(fake: FakeCluster) -> Lock:
    return fake.client().lock("a", reentrant=True)


@pytest.fixture(params=["lose", "revoke"])
def lose(fake: FakeCluster, request: pytest.FixtureRequest) -> Lose:
    return partial(getattr(fake, request.param), "a")


def test_block_logs_loss(lock: Lock, lose: Lose, caplog: pytest.LogCaptureFixture) -> None:
    with lock:
        lose()
        lock.mark_done()
    wait_until(lambda: "the lock was lost, but its work is done: 'a'" in caplog.text, "the loss is logged")
    assert not lock.locked()


async def test_other_forms_end_without_error(lock: Lock, lose: Lose) -> None:
    def work() -> str:
        current_lock().mark_done()
        lose()
        return "result"

    assert lock(work)() == "result"
    lock.acquire()
    work()
    lock.release()
    await lock.acquire_async()
    work()
    await lock.release_async()
    async with lock:
        work()
    await asyncio.sleep(0)  # no cancellation is pending


def test_check_and_own_exception_still_raise(lock: Lock, lose: Lose) -> None:
    with pytest.raises(KeyError), lock:
        lock.mark_done()
        lose()
        with pytest.raises(LockLost):
            lock.check()
        raise KeyError


async def test_loss_still_cancels_block(lock: Lock, lose: Lose) -> None:
    with pytest.raises(LockLost):
        async with lock:
            lock.mark_done()
            lose()
            await asyncio.sleep(PATIENCE)


async def test_block_that_commits_despite_cancellation_succeeds(lock: Lock, lose: Lose) -> None:
    async with lock:
        lose()
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(PATIENCE)
        lock.mark_done()
    assert asyncio.current_task().cancelling() == 0


async def test_thread_marks_block_that_started_it(lock: Lock, lose: Lose) -> None:
    async with lock:
        await lock.to_thread(lock.mark_done)
        lose()


async def test_loss_interrupts_wait_for_marked_thread(lock: Lock, lose: Lose) -> None:
    def commit() -> None:
        lose()
        lock.mark_done()

    with pytest.raises(LockLost):
        async with lock:
            await lock.to_thread(commit)


async def test_thread_that_takes_lock_itself_succeeds(lock: Lock, lose: Lose) -> None:
    def commit() -> None:
        with lock:
            lose()
            lock.mark_done()

    await asyncio.to_thread(commit)


@pytest.mark.parametrize("holders", [1, 2])
def test_error_in_executor_names_fix(fake: FakeCluster, holders: int) -> None:
    lock = fake.client().lock("a", permits=holders)
    with ThreadPoolExecutor() as executor, ExitStack() as blocks:
        for _ in range(holders):
            blocks.enter_context(lock)
        future = executor.submit(contextvars.Context().run, lock.mark_done)  # some Pythons inherit the context
        with pytest.raises(NotHeld, match=r"in the lock's block.*after future\.result\(\)"):
            future.result()


def test_block_marks_work_of_executor(lock: Lock, lose: Lose) -> None:
    with ThreadPoolExecutor() as executor, lock:
        executor.submit(lose).result()
        lock.mark_done()


def test_mark_does_not_apply_to_enclosing_block(lock: Lock, lose: Lose) -> None:
    with pytest.raises(LockLost), lock:
        with lock:
            lock.mark_done()
        lose()


def test_earlier_holder_cannot_mark_next_one(lock: Lock, lose: Lose) -> None:
    with lock:
        lock.mark_done()
        earlier = contextvars.copy_context()
    with pytest.raises(NotHeld, match="the lock is not held"):
        lock.mark_done()
    with pytest.raises(LockLost), lock:
        with pytest.raises(NotHeld):
            earlier.run(lock.mark_done)
        lose()


async def test_task_that_left_its_block_cannot_mark_next_holder(lock: Lock) -> None:
    entered, finish = asyncio.Event(), asyncio.Event()

    async def hold() -> None:
        async with lock:
            entered.set()
            await finish.wait()

    async with lock:
        pass
    holder = asyncio.create_task(hold())
    await entered.wait()
    with pytest.raises(NotHeld):
        lock.mark_done()
    finish.set()
    await holder
