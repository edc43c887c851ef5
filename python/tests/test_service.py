"""SemaphoreService behaves as programs written against the specification expect."""

import asyncio
import copy
import enum
import inspect
import math
import subprocess
import sys
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
import spec_program
from nodes import Nodes
from spec_program import Job

import semanode
from semanode import SemaphoreInfo, SemaphoreService, SemaphoreStatusEnu
from semanode._backend import Outcome
from semanode._fake._memory import Memory
from semanode.testing import FakeCluster

SECOND, LONG = timedelta(seconds=1), timedelta(hours=1)
SLEEP = timedelta(milliseconds=100)


@pytest.fixture
def fake() -> FakeCluster:
    return FakeCluster()


async def nothing() -> None:
    pass


# Programs written against the specification.


async def test_specification_program_runs_on_real_nodes(cluster: Nodes, name: str) -> None:
    one, other = (Job(spec_program.connect(cluster.endpoints), name, host) for host in ("one", "other"))
    assert await one.step() and await other.step()
    assert await one.service.isolate_work_async(name, "one", LONG, other.step) is False
    assert other.log == ["mine", "taken by one"]
    assert await one.holder() is None

    await one.service.acquire_semaphore_async(name, "dead", timedelta(milliseconds=100))
    async with asyncio.timeout(30):
        while not await other.step():
            assert await one.holder() == "dead"
            await asyncio.sleep(0.05)
    assert other.log[-2:] == ["left", "mine"]
    assert await one.isolated() == 2


def test_specification_programs_pass_mypy(tmp_path: Path) -> None:
    tests = Path(__file__).parent
    programs = [str(tests / "spec_program.py"), str(tests / "spec_types.py"), str(tests / "once_types.py")]
    mypy = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", str(tmp_path), "--config-file", ""]
    checked = subprocess.run([*mypy, *programs], cwd=tests.parent, stdout=subprocess.PIPE, text=True)
    assert checked.returncode == 0, checked.stdout


def test_signatures_match_the_specification() -> None:
    def arguments(method: Callable[..., Any]) -> str:
        parameters = inspect.signature(method).parameters.values()
        extensions = [p for p in parameters if p.kind is p.KEYWORD_ONLY and p.default is not p.empty]
        return ", ".join(str(p.replace(annotation=p.empty)) for p in parameters if p not in extensions)

    assert arguments(SemaphoreService.acquire_semaphore_async) == "self, name, owner, timeout"
    for method in ("touch_semaphore_async", "release_semaphore_async", "get_semaphore_async"):
        assert arguments(getattr(SemaphoreService, method)) == "self, name"
    assert arguments(SemaphoreService.isolate_work_async) == (
        "self, semaphore_name, owner, timeout, work_async, notify=None, "
        "sleep_between_attempts=datetime.timedelta(seconds=15)"
    )


# The enum.


def test_status_equals_a_copy_of_the_enum() -> None:
    theirs = spec_program.SemaphoreStatusEnu
    for mine in SemaphoreStatusEnu:
        for their_status in theirs:
            assert (mine == their_status) == (their_status == mine) == (mine.value == their_status.value)
            assert (mine != their_status) == (their_status != mine) == (mine.value != their_status.value)
        assert {theirs(mine.value): 1}[mine] == {mine: 1}[theirs(mine.value)] == 1
        match mine:
            case theirs.ACQUIRED:
                assert mine.value == 1
            case _:
                assert mine.value != 1
    assert SemaphoreStatusEnu.RELEASED_IN_THE_MEAN_TIME is SemaphoreStatusEnu.RELEASE_IN_THE_MEAN_TIME
    assert SemaphoreStatusEnu.FORCED_RELEASED is SemaphoreStatusEnu.FORCED_RELEASE
    assert SemaphoreStatusEnu.ACQUIRED != enum.Enum("Colour", {"ACQUIRED": 1}).ACQUIRED
    assert SemaphoreStatusEnu.ACQUIRED != 1


async def test_service_returns_members_of_a_custom_enum(fake: FakeCluster) -> None:
    service = fake.service(spec_program.SemaphoreStatusEnu)
    for status in (
        spec_program.SemaphoreStatusEnu.ACQUIRED,
        spec_program.SemaphoreStatusEnu.OWNED_BY_SOMEONE_ELSE,
    ):
        assert (await service.acquire_semaphore_async("a", "me", LONG)).status is status


# Explicit acquire, touch and release.


async def test_semaphore_info_describes_the_holder(fake: FakeCluster) -> None:
    mine, other = fake.service(), fake.service()
    info = await mine.acquire_semaphore_async("a", "me", LONG)
    assert (info.status, info.name, info.owner, info.timeout) == (SemaphoreStatusEnu.ACQUIRED, "a", "me", LONG)
    assert info.expires_at_utc - info.create_date_utc == LONG and info.update_date_utc == info.create_date_utc
    assert info.expires_at_utc.utcoffset() == timedelta() and info.token > 0

    fake.advance(60)
    await mine.touch_semaphore_async("a")
    seen = [await mine.get_semaphore_async("a"), await other.get_semaphore_async("a")]
    seen.append(await other.acquire_semaphore_async("a", "other", SECOND))
    assert [i and (i.status.value, i.owner, i.timeout) for i in seen] == [
        (1, "me", LONG),
        (3, "me", LONG),
        (3, "me", LONG),
    ]
    for later in seen:
        assert later and later.create_date_utc == info.create_date_utc
        assert later.update_date_utc - info.create_date_utc >= timedelta(seconds=60)
        assert later.expires_at_utc - later.update_date_utc == LONG
    assert await mine.get_semaphore_async("b") is None


async def test_acquired_lock_expires_without_renewal(fake: FakeCluster) -> None:
    mine, other = fake.service(), fake.service()
    await mine.acquire_semaphore_async("a", "me", LONG)
    fake.advance(LONG)
    statuses = [(await other.acquire_semaphore_async("a", "other", LONG)).status for _ in range(2)]
    assert statuses == [SemaphoreStatusEnu.FORCED_RELEASE, SemaphoreStatusEnu.ACQUIRED]
    for call in (mine.touch_semaphore_async, mine.release_semaphore_async):
        with pytest.raises(semanode.NotHeld, match="no lock with this token"):
            await call("a")


async def test_release_by_name_needs_the_object_that_acquired(fake: FakeCluster) -> None:
    mine, other = fake.service(), fake.service()
    info = await mine.acquire_semaphore_async("a", "me", LONG)
    for call in (other.release_semaphore_async, other.touch_semaphore_async):
        with pytest.raises(semanode.NotHeld, match=r"'a'.* adopt\(\)"):
            await call("a")
    other.adopt("a", info.token)
    await other.touch_semaphore_async("a")
    await other.release_semaphore_async("a")
    assert await mine.get_semaphore_async("a") is None
    with pytest.raises(semanode.NotHeld):
        await mine.release_semaphore_async("a")


async def test_release_of_a_free_semaphore_returns_normally(cluster: Nodes, name: str) -> None:
    mine, other = SemaphoreService(cluster.endpoints), SemaphoreService(cluster.endpoints)
    await mine.release_semaphore_async(name)
    await mine.acquire_semaphore_async(name, "me", LONG)
    for _ in range(2):
        await mine.release_semaphore_async(name)
    await other.acquire_semaphore_async(name, "other", LONG)
    with pytest.raises(semanode.NotHeld):
        await mine.release_semaphore_async(name)
    assert await other.get_semaphore_async(name)


async def test_release_of_a_lost_lock_raises_although_it_is_free(fake: FakeCluster) -> None:
    service = fake.service()
    await service.acquire_semaphore_async("a", "me", LONG)
    fake.lose("a")
    with pytest.raises(semanode.NotHeld):
        await service.release_semaphore_async("a")


async def test_unconfirmed_release_raises_only_after_the_lease(
    fake: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def unconfirmed(*_: object) -> bool:
        return False

    service = fake.service()
    monkeypatch.setattr(Memory, "release", unconfirmed)
    for name in "ab":
        await service.acquire_semaphore_async(name, "me", LONG)
    await service.release_semaphore_async("a")
    monkeypatch.setattr("semanode._runtime._clock.now", lambda: math.inf)
    with pytest.raises(semanode.NotHeld, match="may have expired"):
        await service.release_semaphore_async("b")


async def test_copy_of_a_service_holds_nothing(fake: FakeCluster) -> None:
    service = fake.service()
    await service.acquire_semaphore_async("a", "me", LONG)
    for duplicate in copy.copy(service), copy.deepcopy(service):
        with pytest.raises(semanode.NotHeld, match="adopt"):
            await duplicate.release_semaphore_async("a")


@pytest.mark.parametrize("notify", [None, len])
async def test_isolate_times_out_only_with_give_up_after_timeout(
    fake: FakeCluster, notify: Callable[[str], None] | None
) -> None:
    holder, short = fake.service(), timedelta(milliseconds=300)
    await holder.acquire_semaphore_async("a", "holder", LONG)
    patient = asyncio.create_task(fake.service().isolate_work_async("a", "me", short, nothing, notify))
    for _ in range(2):
        with pytest.raises(semanode.LockHeld, match="holder"):
            await fake.service(give_up_after_timeout=True).isolate_work_async("a", "me", short, nothing, notify)
    assert not patient.done()
    patient.cancel()
    await asyncio.wait({patient})


async def test_service_works_in_several_event_loops(fake: FakeCluster) -> None:
    service = fake.service()
    for _ in range(2):
        info = await asyncio.to_thread(asyncio.run, service.acquire_semaphore_async("a", "me", LONG))
        assert info.status is SemaphoreStatusEnu.ACQUIRED
        await asyncio.to_thread(asyncio.run, service.release_semaphore_async("a"))


async def test_cancelled_acquire_leaves_nothing_behind(cluster: Nodes, name: str) -> None:
    service = SemaphoreService(cluster.endpoints)
    cancelled = 0
    for i in range(100):
        acquiring = asyncio.create_task(service.acquire_semaphore_async(f"{name}/{i}", "me", LONG))
        # Count iterations of the event loop, because an acquire can take less time than the shortest timer.
        for _ in range(round(1.07**i)):
            await asyncio.sleep(0)
        acquiring.cancel()
        try:
            await acquiring
            await service.release_semaphore_async(f"{name}/{i}")
        except asyncio.CancelledError:
            cancelled += 1
    assert cancelled
    async with asyncio.timeout(30):
        while left := [s.name async for s in service.client.list(f"{name}/")]:
            await asyncio.sleep(0.05)
    assert not left


async def test_service_prunes_records_of_expired_locks(fake: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    service, now = fake.service(), 0.0
    monkeypatch.setattr("semanode._service._clock.now", lambda: now)
    for i in range(3000):
        now += 1
        service._remember(semanode.Hold(f"url/{i}", "me", i + 1, timedelta(seconds=10)), now)
    assert len(service._own) <= 1100


# isolate_work_async.


async def test_isolate_propagates_results_and_errors(fake: FakeCluster) -> None:
    service = fake.service()

    async def work() -> SemaphoreInfo | None:
        return await fake.service().get_semaphore_async("a")

    async def fail() -> None:
        raise KeyError("from the work")

    info = await service.isolate_work_async("a", "me", LONG, work)
    assert info and info.owner == "me"
    assert await service.isolate_work_async("a", "me", LONG, lambda: 7) == 7
    with pytest.raises(KeyError, match="from the work"):
        await service.isolate_work_async("a", "me", LONG, fail)
    assert await service.get_semaphore_async("a") is None


async def test_isolate_renews_the_lock(fake: FakeCluster) -> None:
    async def work() -> SemaphoreStatusEnu:
        await asyncio.sleep(1.2 * SECOND.total_seconds())
        return (await fake.service().acquire_semaphore_async("a", "other", LONG)).status

    service = fake.service()
    assert await service.isolate_work_async("a", "me", SECOND, work) is SemaphoreStatusEnu.OWNED_BY_SOMEONE_ELSE


async def test_isolate_retries_immediately_after_a_forced_release(fake: FakeCluster) -> None:
    await fake.service().acquire_semaphore_async("a", "dead", SECOND)
    fake.advance(1)
    lines: list[str] = []
    async with asyncio.timeout(10):
        await fake.service().isolate_work_async("a", "me", LONG, nothing, lines.append, LONG)
    assert lines == ["'a' was held by 'dead' and has expired; retrying now"]


async def test_isolate_reports_the_holder(fake: FakeCluster) -> None:
    holder, lines = fake.service(), []
    notified = asyncio.Event()

    def notify(line: str) -> None:
        lines.append(line)
        if len(lines) == 3:
            notified.set()

    info = await holder.acquire_semaphore_async("a", "holder", LONG)
    work = asyncio.create_task(fake.service().isolate_work_async("a", "me", LONG, nothing, notify, SLEEP))
    began = asyncio.get_running_loop().time()
    async with asyncio.timeout(30):
        await notified.wait()
    assert asyncio.get_running_loop().time() - began >= 1.8 * SLEEP.total_seconds()
    since = f"{info.create_date_utc:%H:%M:%S}"
    assert set(lines) == {f"'a' is held by 'holder' since {since}Z; waiting in the queue, next report in 0.1 s"}
    await holder.release_semaphore_async("a")
    await work


async def test_isolate_acquires_as_soon_as_the_holder_releases(fake: FakeCluster) -> None:
    """The call waits in the queue, so it gets the semaphore on release and not after `sleep_between_attempts`."""
    holder, lines = fake.service(), asyncio.Queue[str]()
    await holder.acquire_semaphore_async("a", "holder", LONG)
    work = asyncio.create_task(fake.service().isolate_work_async("a", "me", LONG, nothing, lines.put_nowait, LONG))
    async with asyncio.timeout(30):
        await lines.get()
        while not (await holder.client.get("a")).waiting:
            await asyncio.sleep(0.01)
        await holder.release_semaphore_async("a")
        await work


async def test_isolate_keeps_trying_while_the_cluster_is_unavailable(
    fake: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    real_acquire, lines = Memory.acquire, asyncio.Queue[str]()
    failures = iter([semanode.Unavailable("no node responded"), semanode.OutcomeUnknown("the response was lost")])

    async def acquire(*request: Any) -> Outcome:
        for failure in failures:
            await asyncio.sleep(SLEEP.total_seconds())
            raise failure
        return await real_acquire(*request)

    monkeypatch.setattr(Memory, "acquire", acquire)
    async with asyncio.timeout(30):
        await fake.service().isolate_work_async("a", "me", LONG, nothing, lines.put_nowait, SLEEP)
    assert "could not acquire 'a' yet, still trying: no node responded" in lines.get_nowait()


@pytest.mark.parametrize("held", [False, True])
async def test_isolate_releases_if_it_is_cancelled(fake: FakeCluster, held: bool) -> None:
    holder, begun = fake.service(), asyncio.Event()

    async def work() -> None:
        begun.set()
        await asyncio.sleep(60)

    if held:
        await holder.acquire_semaphore_async("a", "holder", LONG)
    isolated = asyncio.create_task(fake.service().isolate_work_async("a", "me", LONG, work, lambda line: begun.set()))
    async with asyncio.timeout(30):
        await begun.wait()
    isolated.cancel()
    with pytest.raises(asyncio.CancelledError):
        await isolated
    if held:
        await holder.release_semaphore_async("a")
    semaphore = await holder.client.get("a")
    assert semaphore.holding == semaphore.waiting == 0


async def test_isolate_propagates_an_error_from_notify(fake: FakeCluster) -> None:
    def notify(line: str) -> None:
        raise KeyError(line)

    await fake.service().acquire_semaphore_async("a", "holder", LONG)
    with pytest.raises(KeyError, match="holder"):
        await fake.service().isolate_work_async("a", "me", LONG, nothing, notify)
    assert (await fake.client().get("a")).waiting == 0


async def test_isolated_work_is_cancelled_when_the_lock_is_lost(fake: FakeCluster) -> None:
    async def work() -> None:
        fake.lose("a")
        await asyncio.sleep(60)

    with pytest.raises(semanode.LockLost):
        await fake.service().isolate_work_async("a", "me", LONG, work)


async def test_isolated_work_may_touch_by_name(fake: FakeCluster) -> None:
    service = fake.service()
    await service.isolate_work_async("a", "me", LONG, lambda: service.touch_semaphore_async("a"))
    with pytest.raises(semanode.NotHeld, match="adopt"):
        await service.touch_semaphore_async("a")


async def test_invalid_durations_are_rejected(fake: FakeCluster) -> None:
    service = fake.service()
    with pytest.raises(semanode.InvalidRequest, match="timeout"):
        await service.acquire_semaphore_async("a", "me", timedelta())
    with pytest.raises(semanode.InvalidRequest, match="sleep_between_attempts"):
        await service.isolate_work_async("a", "me", LONG, nothing, None, timedelta(seconds=-1))
