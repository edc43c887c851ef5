"""`Client.once` and `BeatMixin` skip a run only if another caller has it."""

import asyncio
import contextvars
import dataclasses
import functools
import inspect
import itertools
import logging
import random
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from nodes import Nodes
from servers.harness import require, wait_until
from support import Network, cut, output_of

from semanode import Client, Denied, InvalidRequest, LockHeld, SelfDeadlock, Semaphore, Unavailable, current_lock
from semanode.celery import BeatMixin
from semanode.testing import FakeCluster, redirect

pytestmark = pytest.mark.filterwarnings("ignore:SelectableGroups:DeprecationWarning")  # from importing Celery 5.2

Wrap = Callable[[Callable[..., Any]], Callable[..., Any]]


def as_coroutine(function: Callable[..., Any]) -> Callable[..., Any]:
    async def call() -> Any:
        return await resolve(function())

    return call


def as_wrapped_coroutine(function: Callable[..., Any]) -> Callable[..., Any]:
    inner = as_coroutine(function)
    return functools.wraps(inner)(lambda: inner())


async def resolve(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


every_kind = pytest.mark.parametrize("kind", [functools.partial, as_coroutine, as_wrapped_coroutine])


@every_kind
async def test_one_replica_runs_until_the_minimum_has_passed(kind: Wrap) -> None:
    fake = FakeCluster()
    first, second = (fake.client().once("job", at_least=3600)(kind(lambda: "ran")) for _ in range(2))
    assert [await resolve(job()) for job in (first, second, first)] == ["ran", None, None]
    fake.advance(3601)
    assert [await resolve(job()) for job in (second, first)] == ["ran", None]


@every_kind
@pytest.mark.parametrize("error", [KeyError("job"), LockHeld("busy", name="job")])
async def test_error_of_the_run_is_raised_and_the_run_not_repeated(
    client: Client, kind: Wrap, error: Exception
) -> None:
    def fail() -> None:
        raise error

    job = client.once("job", at_least=3600)(kind(fail))
    with pytest.raises(type(error)):
        await resolve(job())
    assert await resolve(job()) is None


@every_kind
async def test_unreachable_cluster_raises(network: Network, client: Client, kind: Wrap) -> None:
    network.before = cut("acquire")
    with pytest.raises(Unavailable):
        await resolve(client.once("job", at_least=60)(kind(pytest.fail))())


@every_kind
async def test_recursive_call_raises(client: Client, kind: Wrap) -> None:
    job = client.once("job", at_least=60)(kind(lambda: job()))
    with pytest.raises(SelfDeadlock):
        await resolve(job())


async def test_running_job_outlasts_the_minimum() -> None:
    fake, started, finish = FakeCluster(), asyncio.Event(), asyncio.Event()

    @fake.client().once("job", at_least=1, ttl=600)
    async def job() -> bool:
        started.set()
        return await finish.wait()

    running = asyncio.create_task(job())
    await started.wait()
    fake.advance(60)
    assert await job() is None
    finish.set()
    assert await running


def test_name_is_a_template_and_the_client_can_be_redirected(client: Client) -> None:
    job = client.once("jobs/{day}", at_least=3600)(lambda day: current_lock().name)
    assert [job(1), job(2), job(day=1)] == ["jobs/1", "jobs/2", None]
    with redirect(client, FakeCluster()):
        assert job(1) == "jobs/1"


@pytest.mark.parametrize(
    "option", [{"at_least": 0}, {"at_least": -1}, {"at_least": None}, {"wait": 1}, {"shared": True}, {"permits": 2}]
)
def test_option_that_would_repeat_a_run_is_rejected(client: Client, option: dict[str, Any]) -> None:
    with pytest.raises(InvalidRequest, match=next(iter(option))):
        client.once("job", **{"at_least": 1} | option)


def test_generators_are_rejected(client: Client) -> None:
    async def generator() -> Any:
        yield

    for function in generator, lambda: (yield):
        with pytest.raises(TypeError, match="generator"):
            client.once("job", at_least=1)(function)


class Beat:
    """Creates Celery schedulers that share a clock with a fake cluster."""

    def __init__(self) -> None:
        self.fake, self.now, self.sent = FakeCluster(), datetime(2030, 1, 1, tzinfo=UTC), 0
        state = self.fake._memory._state
        start = state._offset
        state.clock = lambda: state._offset - start  # moves only in advance
        state._epoch = self.now

    def advance(self, **duration: float) -> None:
        self.now += timedelta(**duration)
        self.fake.advance(timedelta(**duration))

    def scheduler(self, schedule: Any, name: str = "{job}", mixin: type = BeatMixin) -> Any:
        from celery import Celery, beat

        class Scheduler(mixin, beat.Scheduler):
            sema_client, producer = self.fake.client(), None

            def apply_async(_, *args: Any, **kwargs: Any) -> Any:
                self.sent += 1
                return app.AsyncResult("id")

        app = Celery(set_as_current=False)
        app.now = lambda: self.now
        app.conf.update(result_expires=None, beat_schedule={name: {"task": "job", "schedule": schedule}})
        return Scheduler(app)


@pytest.fixture
def beat() -> Beat:
    require(modules=["celery"])
    return Beat()


def test_beat_that_catches_up_neither_repeats_nor_blocks_a_crontab(beat: Beat) -> None:
    from celery.schedules import crontab

    punctual, late = (beat.scheduler(crontab(minute=0, hour="1,2")) for _ in range(2))
    for scheduler, minutes, sent in (punctual, 60, 1), (late, 59.9, 1), (late, 0.1, 2), (punctual, 22 * 60, 2):
        beat.advance(minutes=minutes)
        assert scheduler.tick() == 0  # the entry was due
        assert beat.sent == sent


@pytest.mark.parametrize(("period", "hold"), [(0.1, 0.09), (3600, 3240), (30 * 86400, 7 * 86400)])
def test_beat_holds_an_interval_for_most_of_its_period(
    beat: Beat, caplog: pytest.LogCaptureFixture, period: float, hold: float
) -> None:
    scheduler, held = beat.scheduler(period), []
    scheduler.apply_async = lambda *_, **__: held.append(current_lock().hold) or scheduler.app.AsyncResult("id")
    beat.advance(seconds=period)
    scheduler.tick()
    assert [(lock.name, lock.terms.at_least) for lock in held] == [("beat/{job}", timedelta(seconds=hold))]
    assert ("exceeds 7 days" in caplog.text) == (period > 7 * 86400)


class SingleLockMixin:
    """A model for intervals that never change: one lock for each entry, with a minimum hold time."""

    def apply_entry(self: Any, entry: Any, producer: Any = None) -> None:
        hold = 0.9 * entry.schedule.run_every
        self.sema_client.once(lambda _: f"beat/{entry.name}", at_least=hold)(super().apply_entry)(entry)


def schedule_of(text: str) -> Any:
    """Parse "every MINUTES", "at MINUTES" after the start of the test, or the arguments of a crontab."""
    from celery.schedules import crontab

    kind, *fields = text.split()
    if kind == "at":
        require(modules=["django_celery_beat"])
        from django_celery_beat.clockedschedule import clocked

        return clocked(datetime(2030, 1, 1, tzinfo=UTC) + timedelta(minutes=float(fields[0])))
    return timedelta(minutes=float(fields[0])) if kind == "every" else crontab(kind, *fields)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        *((before, after) for before in ("every 60", "at 60") for after in ("every 5", "at 65", "5 1")),
        ("0 1", "0,5 1"),
        ("0 1 tue", "0,5 1 tue"),
        ("0 1", "every 5"),
    ],
)
def test_beat_sends_a_rescheduled_task_once(beat: Beat, before: str, after: str) -> None:
    scheduler = beat.scheduler(schedule_of(before))
    beat.advance(minutes=60)
    scheduler.tick()
    replicas = [beat.scheduler(schedule_of(after)) for _ in range(2)]
    beat.advance(minutes=5)
    assert beat.sent == 1
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 2), (0, 2)]


@pytest.mark.parametrize("schedule", ["every 59.99999", "at 60", "0 *", "0 1", "0 1 tue", "0 1 * 1"])
def test_beat_sends_an_unchanged_task_once(beat: Beat, caplog: pytest.LogCaptureFixture, schedule: str) -> None:
    caplog.set_level(logging.INFO, "semanode.celery")
    replicas, delays = [beat.scheduler(schedule_of(schedule)) for _ in range(6)], random.Random(schedule)
    beat.advance(minutes=60)
    for replica in replicas:
        assert (replica.tick(), beat.sent) == (0, 1)
        beat.advance(minutes=delays.uniform(0, 5))
    assert caplog.text.count("skipped {job}, which") == 5


@pytest.mark.parametrize("schedules", [("0 0", "0 0,1"), ("at 1", "at 2")])
def test_beat_detects_rescheduling_on_real_nodes(
    beat: Beat, cluster: Nodes, name: str, schedules: tuple[str, str]
) -> None:
    client = Client(cluster.endpoints)
    for sent, schedule, hours in (1, schedules[0], 24), (2, schedules[1], 1):
        replicas = [beat.scheduler(schedule_of(schedule), name) for _ in range(2)]
        beat.advance(hours=hours)
        for replica in replicas:
            replica.sema_client = client
            assert (replica.tick(), beat.sent) == (0, sent)


def test_beat_distinguishes_jitter_from_a_shorter_interval_on_real_nodes(beat: Beat, cluster: Nodes, name: str) -> None:
    client = Client(cluster.endpoints)

    def send(seconds: float) -> int:
        replica = beat.scheduler(seconds, name)
        replica.sema_client = client
        return apply(beat, replica)

    assert [send(86400), send(86407), send(86393), send(43200)] == [1, 0, 0, 0]
    wait_until("the shorter interval has passed on the cluster's clock", lambda: send(0.01))


def apply(beat: Beat, scheduler: Any) -> int:
    """Treat the scheduler's entry as due, and return the number of tasks that it sent."""
    (entry,) = scheduler.schedule.values()
    entry.last_run_at = beat.now - timedelta(days=400)
    before = beat.sent
    scheduler.apply_entry(entry)
    return beat.sent - before


def simulate(beat: Beat, replicas: list[tuple[float, type]], duration: float, draw: random.Random) -> list[float]:
    """Run replicas with the given intervals, which start together or apart. Return the times of their sends."""
    due: list[tuple[float, int]] = []
    for index, (interval, _) in enumerate(replicas):
        start = draw.choice([0, draw.uniform(0, interval)])
        due += [(start + run * interval, index) for run in range(1, int(duration / interval))]
    schedulers = [beat.scheduler(interval, mixin=mixin) for interval, mixin in replicas]
    origin = beat.now
    sends = []
    for offset, index in sorted(due):
        beat.advance(seconds=max(0, offset - (beat.now - origin).total_seconds()))
        if apply(beat, schedulers[index]):
            sends.append(beat.now.timestamp())
    return sends


def gaps(sends: list[float]) -> list[float]:
    return [later - earlier for earlier, later in itertools.pairwise(sends)]


@pytest.mark.usefixtures("beat")
@pytest.mark.parametrize("seed", range(12))
def test_beat_with_small_jitter_sends_the_same_runs_as_a_single_lock(seed: int) -> None:
    draw = random.Random(seed)
    period = draw.choice([10, 300, 3600, 86400])
    intervals = [period * draw.uniform(0.95, 1.05) for _ in range(4)]
    model = [(interval, SingleLockMixin) for interval in intervals]
    replicas = [(interval, BeatMixin) for interval in intervals]
    want = simulate(Beat(), model, 12 * period, random.Random(seed))
    assert simulate(Beat(), replicas, 12 * period, random.Random(seed)) == want


@pytest.mark.parametrize("seed", range(12))
def test_beat_with_jitter_follows_each_new_interval_and_sends_once_per_period(beat: Beat, seed: int) -> None:
    draw = random.Random(seed)
    jitter = draw.choice([0, 0.002, 0.05, 0.4])
    # The lock of the first send outlasts the test, as the lock of one shorter interval may outlast the next.
    assert apply(beat, beat.scheduler(7 * 86400)) == 1
    last_send = beat.now.timestamp()
    earlier_intervals: list[float] = []
    for period in draw.sample([10, 300, 3600, 21600], 3):
        intervals = [period * draw.uniform(1 - jitter, 1 + jitter) for _ in range(3)]
        changed = beat.now.timestamp()
        sends = simulate(beat, [(interval, BeatMixin) for interval in intervals], 10 * period, draw)
        assert len(sends) >= 3
        assert sends[0] - last_send >= 0.899 * min(intervals + earlier_intervals)
        assert min(gaps(sends)) >= 0.899 * min(intervals)
        assert max(gaps([changed, *sends])) <= 2 * max(intervals)
        last_send = sends[-1]
        earlier_intervals = intervals


@pytest.mark.parametrize("name", ["job", "x" * 490, "x" * 600, "a\n"], ids=len)
@pytest.mark.parametrize("intervals", list(itertools.permutations([300, 303, 200])))
def test_beat_sends_a_rescheduled_task_with_jitter_once(beat: Beat, name: str, intervals: tuple[int, ...]) -> None:
    for entry in name, name + "/other":  # the locks of the second entry have the same prefix
        assert apply(beat, beat.scheduler(86400, entry)) == 1
    beat.advance(seconds=310)
    for entry in name + "/other", name:
        assert [apply(beat, beat.scheduler(interval, entry)) for interval in intervals] == [1, 0, 0]


def test_beat_does_not_repeat_a_rescheduled_task_when_the_old_lock_ends(beat: Beat) -> None:
    assert apply(beat, beat.scheduler(3600)) == 1
    beat.advance(seconds=3235)
    assert apply(beat, beat.scheduler(300)) == 1
    beat.advance(seconds=10)
    assert apply(beat, beat.scheduler(303)) == 0


def test_beat_with_small_jitter_waits_for_the_entry_lock(beat: Beat) -> None:
    sent = []
    for pause, interval in (0, 3700), (3300, 3600), (60, 3650):
        beat.advance(seconds=pause)
        sent.append(apply(beat, beat.scheduler(interval)))
    assert sent == [1, 0, 1]


def test_beat_ignores_the_expired_schedule_lock_of_a_crashed_replica(
    beat: Beat, monkeypatch: pytest.MonkeyPatch
) -> None:
    with beat.fake.client().lock("beat/job/0123", at_least=270, owner="host:1 schedule=0123") as lock:
        expired = dataclasses.replace(lock.hold, expired=True)
    monkeypatch.setattr(Client, "list", lambda *_: [Semaphore(expired.name, (expired,))])
    beat.advance(seconds=600)
    assert apply(beat, beat.scheduler(303, "job")) == 1


@pytest.mark.parametrize("rescheduled", [False, True])
def test_beat_sends_once_if_replicas_with_jitter_see_each_others_locks(
    beat: Beat, monkeypatch: pytest.MonkeyPatch, rescheduled: bool
) -> None:
    if rescheduled:
        apply(beat, beat.scheduler(86400))
        beat.advance(seconds=310)
    replicas = [beat.scheduler(interval) for interval in (300, 303, 297)]
    barrier = threading.Barrier(len(replicas), timeout=60)
    original = Client.list

    def list_together(client: Client, prefix: str) -> list[Semaphore]:
        barrier.wait()
        states = list(original(client, prefix))
        barrier.wait()
        return states

    monkeypatch.setattr(Client, "list", list_together)
    before = beat.sent
    with ThreadPoolExecutor(len(replicas)) as pool:
        list(pool.map(functools.partial(apply, beat), replicas))
    assert beat.sent == before + 1


@pytest.mark.parametrize("rescheduled", [False, True])
@pytest.mark.parametrize("step", ["list", "lock"])
def test_beat_sends_once_if_replicas_with_jitter_are_due_together(
    beat: Beat, monkeypatch: pytest.MonkeyPatch, rescheduled: bool, step: str
) -> None:
    """The second replica runs while the first is about to list the schedule locks, or to take the entry lock."""
    if rescheduled:
        apply(beat, beat.scheduler(86400, "job"))
        beat.advance(seconds=310)
    first = beat.scheduler(300, "job")
    waiting = [beat.scheduler(303, "job")]
    original = getattr(Client, step)

    def interleave(client: Client, name: str, **options: Any) -> Any:
        if name in ("beat/job", "beat/job/") and waiting:
            contextvars.Context().run(apply, beat, waiting.pop())
        return original(client, name, **options)

    monkeypatch.setattr(Client, step, interleave)
    assert apply(beat, first) == 1  # includes the sends of the second replica
    assert not waiting


def test_beat_skips_a_run_while_an_untagged_owner_holds_the_entry_lock(beat: Beat) -> None:
    with beat.fake.client().lock("beat/job", at_least=86400):
        pass
    beat.advance(seconds=600)
    assert apply(beat, beat.scheduler(300, "job")) == 0


@pytest.mark.parametrize(
    ("interval", "start", "sent"),
    [(86400, 600, 1), (86407, 600, 1), (86407, 0, 0), (86393, 0, 0), (86400, 7, 0), (86400, -7, 0), (86400, -9000, 0)],
)
def test_beat_sends_again_only_for_a_later_start_time(beat: Beat, interval: int, start: int, sent: int) -> None:
    origin = beat.now

    def send(interval: int, start: int) -> int:
        replica = beat.scheduler(interval, "job")
        replica.schedule["job"].model = SimpleNamespace(start_time=origin + timedelta(seconds=start))
        return apply(beat, replica)

    assert send(86400, 0) == 1
    beat.advance(seconds=610)
    assert [send(interval, start), send(interval + 3, start + 3)] == [sent, 0]


def test_beat_sends_again_only_for_a_later_solar_event(beat: Beat) -> None:
    from celery.schedules import BaseSchedule

    class Solar(BaseSchedule):
        """Has one event a day, like Celery's class, which needs the package ephem."""

        def __init__(self, delay: float) -> None:
            super().__init__()
            self.event = datetime(2030, 1, 1, tzinfo=UTC) + timedelta(seconds=delay)

        def is_due(self, last_run_at: datetime) -> tuple[bool, float]:
            return True, 86400

        def remaining_estimate(self, last_run_at: datetime) -> timedelta:
            following = self.event if self.event > last_run_at else self.event + timedelta(days=1)
            return following - beat.now

    sent = []
    for pause, delay in (0, 0), (7, 7), (3593, 3600), (7, 3607):
        beat.advance(seconds=pause)
        sent.append(apply(beat, beat.scheduler(Solar(delay))))
    assert sent == [1, 0, 1, 0]


def test_beat_sends_the_common_run_of_two_new_crontabs_once(beat: Beat) -> None:
    beat.advance(minutes=60)
    assert apply(beat, beat.scheduler(schedule_of("0,30 1"))) == 1
    beat.advance(minutes=5)
    assert [apply(beat, beat.scheduler(schedule_of(text))) for text in ("0,5,30 1", "5,30,45 1")] == [1, 0]


def test_beat_sends_the_common_run_of_two_crontabs_once(beat: Beat) -> None:
    replicas = [beat.scheduler(schedule_of(schedule)) for schedule in ("0 1,2", "0 1,2,3")]
    beat.advance(minutes=60)
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 1), (0, 1)]


@pytest.mark.parametrize(("second", "sent"), [(60, 2), (30, 3)])
def test_beat_keeps_the_schedule_lock_only_after_sending(beat: Beat, second: int, sent: int) -> None:
    old, new = beat.scheduler(3600), [beat.scheduler(second * 60) for _ in range(3)]
    for scheduler, minutes in zip([old, *new], (60, 40, 20, 15), strict=True):  # the old lock ends at 114
        beat.advance(minutes=minutes)
        assert scheduler.tick() == 0
    assert beat.sent == sent


@pytest.mark.parametrize("stem", ["x" * 506, "x" * 507, "é" * 600, "a\n\x85\ud800"], ids=len)
def test_beat_accepts_any_entry_name(beat: Beat, stem: str) -> None:
    replicas = [beat.scheduler(3600, stem + end) for end in "abab"]
    beat.advance(minutes=60)
    for replica in replicas:
        replica.tick()
    assert beat.sent == 2


def test_beat_sends_an_unchanged_custom_schedule_once(beat: Beat) -> None:
    from celery.schedules import schedule

    class PausesOvernight(schedule):
        def is_due(self, last_run_at: datetime) -> tuple[bool, float]:
            return super().is_due(last_run_at)[0], 12 * 3600

    replicas = [beat.scheduler(PausesOvernight(3600)) for _ in range(2)]
    beat.advance(minutes=60)
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 1), (0, 1)]


def test_unchanged_schedule_keeps_one_lock_and_works_without_read_permission(
    beat: Beat, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def deny(*_: object) -> None:
        raise Denied("no read permission")

    monkeypatch.setattr(Client, "get", deny)
    monkeypatch.setattr(Client, "list", deny)
    replicas = [beat.scheduler(3600, "job") for _ in range(2)]
    beat.advance(minutes=60)
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 1), (0, 1)]
    assert not caplog.records
    monkeypatch.undo()
    assert [state.name for state in beat.fake.client().list("beat/")] == ["beat/job"]


def test_mixin_rejects_redbeat() -> None:
    require(modules=["redbeat"])
    from redbeat import RedBeatScheduler

    with pytest.raises(TypeError, match="RedBeat bypasses"):
        type("Scheduler", (BeatMixin, RedBeatScheduler), {})


def test_beat_logs_an_unreachable_cluster_and_continues(
    beat: Beat, network: Network, client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    scheduler = beat.scheduler(60)
    scheduler.sema_client, healthy = client, network.before
    for network.before, sent in (cut("acquire"), 0), (healthy, 1):
        beat.advance(seconds=60)
        scheduler.tick()
        assert beat.sent == sent
    assert [(r.levelname, r.exc_info[0]) for r in caplog.records if r.exc_info] == [("ERROR", Unavailable)]


@pytest.mark.usefixtures("beat")
def test_mixin_after_the_scheduler_is_rejected() -> None:
    from celery.beat import PersistentScheduler

    with pytest.raises(TypeError, match="first base"):
        type("Scheduler", (PersistentScheduler, BeatMixin), {})


def test_mixin_does_not_import_celery() -> None:
    assert output_of("import semanode.celery; print('celery' in sys.modules)") == "False"
