"""A stall of the I/O thread, such as C calls that hold the GIL cause, is named in a loss and makes `check` pause."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest
from support import output_of
from virtual import NEVER, FakeNode, VirtualLoop, Warnings, connected, in_virtual_time, success

import semanode
from semanode._runtime import _stalls


def stall(seconds: float) -> None:
    loop = asyncio.get_running_loop()
    assert isinstance(loop, VirtualLoop)
    loop.stall(seconds)


@pytest.fixture
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    seen: list[float] = []

    def pause(seconds: float) -> None:
        seen.append(seconds)
        stall(seconds)

    monkeypatch.setattr(_stalls, "_pause", pause)
    return seen


@asynccontextmanager
async def unrenewed_lock() -> AsyncIterator[semanode.Lock]:
    """Hold a lock whose renewals get no response. The first is due after 10 s, and the lease ends after 29.69 s."""
    node = FakeNode(lambda operation, _: success(NEVER if operation == "touch" else 0))
    async with connected(node) as backend:
        lock = semanode.Client(backend=backend).lock("a", wind_down=0)
        await lock.acquire_async()
        try:
            yield lock
        finally:
            with suppress(semanode.LockLost):
                await lock.release_async()


@in_virtual_time
async def test_check_pauses_once_for_each_stall_that_delays_a_renewal(pauses: list[float]) -> None:
    async with unrenewed_lock() as lock:
        for expected in (0, 0, 1, 2):
            stall(4)
            for _ in range(10):
                lock.check()
            assert pauses == [0.25] * expected
            await asyncio.sleep(0.01)


@in_virtual_time
async def test_check_does_not_pause_for_an_outage_or_an_earlier_stall(pauses: list[float]) -> None:
    await asyncio.sleep(100)
    async with unrenewed_lock() as lock:
        stall(5)
        for _ in range(20):
            await asyncio.sleep(1.2)
            lock.check()
    assert not pauses


@pytest.mark.parametrize(("seconds", "expected"), [(29.6, [0.25]), (29.7, [])])
@in_virtual_time
async def test_check_reads_the_clock_after_its_pause(
    pauses: list[float], seconds: float, expected: list[float]
) -> None:
    async with unrenewed_lock() as lock:
        stall(seconds)
        with pytest.raises(semanode.LockLost):
            lock.check()
    assert pauses == expected


@pytest.mark.parametrize("seconds", [1, 3, 35])
@in_virtual_time
async def test_loss_after_stalls_names_and_logs_them_once(warnings: Warnings, seconds: float) -> None:
    async with unrenewed_lock() as lock:
        for _ in range(35 // int(seconds)):
            stall(seconds)
            await asyncio.sleep(0.005)
        assert any("GIL" in text for _, text in warnings)
        with pytest.raises(semanode.LockLost, match=r"stalled for at least 19\.\d s: C calls held the GIL") as lost:
            lock.check()
    assert "tried" not in str(lost.value)
    assert "threads competed for it" in str(lost.value)
    assert [text for _, text in warnings if "GIL" in text] == [str(lost.value)]


@in_virtual_time
async def test_loss_in_an_outage_names_the_node_despite_a_short_stall(warnings: Warnings) -> None:
    async with unrenewed_lock() as lock:
        await asyncio.sleep(15)
        stall(3)
        await asyncio.sleep(15)
        with pytest.raises(semanode.LockLost, match=r"renewed in time \(tried 127"):
            lock.check()
    assert not any("GIL" in text for _, text in warnings)


def test_real_call_that_holds_the_gil_is_named() -> None:
    script = """
        import ctypes, logging
        logging.disable()
        if not sys._is_gil_enabled():
            print("free-threaded")
            sys.exit()
        lock = client.lock("a", ttl=3)
        lock.acquire()
        ctypes.PyDLL(None).usleep(3_100_000)
        try:
            lock.check()
        except semanode.LockLost as error:
            print(error, flush=True)
        os._exit(0)
        """
    output = output_of(script)
    if "free-threaded" in output:
        pytest.skip("needs the GIL")
    assert "C calls held the GIL" in output
