"""`Client.once` and `BeatMixin` skip a run only if another caller has it."""

from __future__ import annotations

import asyncio
import functools
import inspect
import logging
import random
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from nodes import Nodes
from servers.harness import require
from support import Network, cut, output_of

from semanode import Client, Denied, InvalidRequest, LockHeld, SelfDeadlock, Unavailable, current_lock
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
        self.fake._memory._epoch += self.now - self.fake._memory.now()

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


class ReleasedMixin:
    """Takes the lock that the BeatMixin of 94fc6ebe takes."""

    def apply_entry(self: Any, entry: Any, producer: Any = None) -> None:
        schedule, name = entry.schedule, f"beat/{entry.name}"
        if hasattr(schedule, "remaining_delta"):
            now, delta, _ = schedule.remaining_delta(schedule.now())
            end = (now + delta).astimezone(UTC)
            name, hold = f"{name}/until-{end:%Y-%m-%dT%H:%MZ}", end - now + timedelta(minutes=1)
        else:
            hold = timedelta(seconds=0.9 * schedule.is_due(entry.last_run_at)[1])
        self.sema_client.once(lambda _: name, at_least=min(hold, timedelta(days=7)))(super().apply_entry)(entry)


def schedule_of(text: str) -> Any:
    """Parse "every MINUTES", "at MINUTES" after the start of the test, or the arguments of a crontab."""
    from celery.schedules import crontab

    kind, *fields = text.split()
    if kind == "at":
        require(modules=["django_celery_beat"])
        from django_celery_beat.clockedschedule import clocked

        return clocked(datetime(2030, 1, 1, tzinfo=UTC) + timedelta(minutes=float(fields[0])))
    return timedelta(minutes=float(fields[0])) if kind == "every" else crontab(kind, *fields)


@pytest.mark.parametrize("first", [BeatMixin, ReleasedMixin])
@pytest.mark.parametrize(
    ("before", "after"),
    [
        *((before, after) for before in ("every 60", "at 60") for after in ("every 5", "at 65", "5 1")),
        ("0 1", "0,5 1"),
        ("0 1 tue", "0,5 1 tue"),
        ("0 1", "every 5"),
    ],
)
def test_beat_sends_a_rescheduled_task_once(beat: Beat, first: type, before: str, after: str) -> None:
    scheduler = beat.scheduler(schedule_of(before), mixin=first)
    beat.advance(minutes=60)
    scheduler.tick()
    replicas = [beat.scheduler(schedule_of(after)) for _ in range(2)]
    beat.advance(minutes=5)
    assert beat.sent == 1
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 2), (0, 2)]


@pytest.mark.parametrize("mixins", [(BeatMixin, ReleasedMixin), (ReleasedMixin, BeatMixin), (BeatMixin, BeatMixin)])
@pytest.mark.parametrize("schedule", ["every 59.99999", "at 60", "0 *", "0 1", "0 1 tue", "0 1 * 1"])
def test_beat_sends_an_unchanged_task_once_during_an_upgrade(
    beat: Beat, caplog: pytest.LogCaptureFixture, mixins: tuple[type, type], schedule: str
) -> None:
    caplog.set_level(logging.INFO, "semanode.celery")
    replicas, delays = [beat.scheduler(schedule_of(schedule), mixin=m) for m in mixins * 3], random.Random(schedule)
    beat.advance(minutes=60)
    for replica in replicas:
        assert (replica.tick(), beat.sent) == (0, 1)
        beat.advance(minutes=delays.uniform(0, 5))
    assert caplog.text.count("skipped {job}, which") == (mixins * 3)[1:].count(BeatMixin)


@pytest.mark.parametrize(
    ("first", "schedules"),
    [(ReleasedMixin, ("every 1440", "every 60")), (ReleasedMixin, ("0 0", "0 0,1")), (BeatMixin, ("at 1", "at 2"))],
)
def test_beat_detects_rescheduling_on_real_nodes(
    beat: Beat, cluster: Nodes, name: str, first: type, schedules: tuple[str, str]
) -> None:
    client = Client(cluster.endpoints)
    for sent, schedule, mixin, hours in (1, schedules[0], first, 24), (2, schedules[1], BeatMixin, 1):
        replicas = [beat.scheduler(schedule_of(schedule), name, m) for m in (mixin, BeatMixin)]
        beat.advance(hours=hours)
        for replica in replicas:
            replica.sema_client = client
            assert (replica.tick(), beat.sent) == (0, sent)


def test_beat_sends_the_common_run_of_two_crontabs_once(beat: Beat) -> None:
    replicas = [beat.scheduler(schedule_of(schedule)) for schedule in ("0 1,2", "0 1,2,3")]
    beat.advance(minutes=60)
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 1), (0, 1)]


@pytest.mark.parametrize(("second", "sent"), [(60, 2), (30, 3)])
def test_beat_keeps_the_schedule_lock_only_after_sending(beat: Beat, second: int, sent: int) -> None:
    old, new = beat.scheduler(3600, mixin=ReleasedMixin), [beat.scheduler(second * 60) for _ in range(3)]
    for scheduler, minutes in zip([old, *new], (60, 40, 20, 15), strict=True):  # the old lock ends at 114
        beat.advance(minutes=minutes)
        assert scheduler.tick() == 0
    assert beat.sent == sent


@pytest.mark.parametrize("stem", ["x" * 506, "x" * 507, "é" * 600, "a\n\x85\ud800"], ids=len)
def test_beat_accepts_any_entry_name(beat: Beat, stem: str) -> None:
    replicas = [beat.scheduler(3600, stem + end) for end in "abab"] + [beat.scheduler(3600, stem + "a", ReleasedMixin)]
    beat.advance(minutes=60)
    for replica in replicas[: 5 if len(stem) == 506 else 4]:  # the longest name that the released mixin accepts
        replica.tick()
    assert beat.sent == 2


def test_beat_sends_an_unchanged_custom_schedule_once(beat: Beat) -> None:
    from celery.schedules import schedule

    class PausesOvernight(schedule):
        def is_due(self, last_run_at: datetime) -> tuple[bool, float]:
            return super().is_due(last_run_at)[0], 12 * 3600

    replicas = [beat.scheduler(PausesOvernight(3600), mixin=mixin) for mixin in (ReleasedMixin, BeatMixin)]
    beat.advance(minutes=60)
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 1), (0, 1)]


@pytest.mark.parametrize("first", [BeatMixin, ReleasedMixin])
def test_unchanged_schedule_keeps_one_lock_and_works_without_read_permission(
    beat: Beat, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch, first: type
) -> None:
    def deny(*_: object) -> None:
        raise Denied("no read permission")

    monkeypatch.setattr(Client, "get", deny)
    replicas = [beat.scheduler(3600, "job", mixin) for mixin in (first, BeatMixin)]
    beat.advance(minutes=60)
    assert [(replica.tick(), beat.sent) for replica in replicas] == [(0, 1), (0, 1)]
    assert [record.levelname for record in caplog.records] == ([] if first is BeatMixin else ["WARNING"])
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
