"""Client.campaign, in threads and tasks."""

import asyncio
import contextvars
import itertools
import logging
import sys
import threading
from functools import partial
from types import SimpleNamespace

import pytest
from support import PATIENCE, eventually, no_fault, once, output_of

import semanode
from semanode._leases import _deadline
from semanode._runtime import _clock, _log, _timeouts
from semanode.testing import FakeCluster


@pytest.fixture(autouse=True)
def short_interval(monkeypatch):
    monkeypatch.setattr(_timeouts, "CAMPAIGN_INTERVAL", 0.01)


class Work:
    """Leads until it is notified, and then cleans up until `may_finish` is set."""

    def __init__(self, form):
        self.lead = getattr(self, form)
        self.on_start = lambda lock: None
        self.on_finish = lambda: None
        self.locks = []
        self.notified = 0
        self.finished = 0
        self.may_finish = threading.Event()
        self.may_finish.set()

    def thread(self, lock):
        self.locks.append(lock)
        self.on_start(lock)
        try:
            lock.lost.wait()
            lock.check()
        except semanode.LockLost:
            self.notified += 1
            self.may_finish.wait()
            self.finished += 1
            self.on_finish()
            raise

    async def task(self, lock):
        self.locks.append(lock)
        self.on_start(lock)
        try:
            await asyncio.Event().wait()
        finally:
            self.notified += 1
            await eventually(self.may_finish.is_set, "the cleanup may finish")
            self.finished += 1
            self.on_finish()

    async def term(self, number):
        await eventually(lambda: len(self.locks) >= number, f"term {number} begins")


@pytest.fixture(params=["thread", "task"])
def work(request):
    return Work(request.param)


@pytest.fixture
def logged(monkeypatch, name):
    """The level and text of each message about the election `name`. Unlike `caplog`, it has them without delay."""
    messages = []

    def log(level, message, *args, **_):
        if args[:1] == (name,):
            messages.append((level, message % args))

    monkeypatch.setattr(_log, "log", log)
    return messages


def fail(error, *_):
    raise error


async def ended(election):
    async with asyncio.timeout(PATIENCE):
        await election.wait_async()


@pytest.mark.parametrize("end", [FakeCluster.lose, FakeCluster.revoke])
async def test_candidate_is_elected_again_after_its_work_has_stopped(work, end):
    fake = FakeCluster()
    work.may_finish.clear()
    work.on_finish = partial(fail, ExceptionGroup("a loss in disguise", [OSError()]))
    async with fake.client().campaign("a", work.lead) as election:
        await work.term(1)
        fake.advance(3600)
        assert await asyncio.to_thread(election.is_leader)
        end(fake, "a")
        assert not election.is_leader()
        await eventually(lambda: work.notified, "lead is notified")
        assert len(work.locks) == 1
        work.may_finish.set()
        await work.term(2)
        assert election.is_leader()
        with pytest.raises(semanode.NotHeld):
            work.locks[0].check()
    assert not election.is_leader()
    assert (await fake.client().get("a")).free


@pytest.mark.parametrize("end", [FakeCluster.lose, FakeCluster.revoke])
async def test_task_is_cancelled_when_its_term_ends(end):
    fake = FakeCluster()
    work = Work("task")
    tasks = []
    work.on_start = lambda lock: tasks.append(asyncio.current_task())
    election = fake.client().campaign("a", work.lead).start()
    await work.term(1)
    end(fake, "a")
    assert not election.is_leader()
    await asyncio.sleep(0)
    assert tasks[0].cancelling() == 1
    await election.close()


@pytest.mark.parametrize("end", [FakeCluster.lose, FakeCluster.revoke])
async def test_loss_is_logged_once_while_lead_still_runs(work, end, name, logged):
    fake = FakeCluster()
    work.may_finish.clear()
    async with fake.client().campaign(name, work.lead):
        await work.term(1)
        end(fake, name)
        before_return = list(logged)
        work.may_finish.set()
        await work.term(2)
    [(level, text)] = before_return
    assert level == logging.WARNING
    assert text.startswith(f"election {name!r}: the term has ended: leadership was lost: ")
    assert logged == before_return


async def test_close_and_stepping_down_log_nothing(client, work, name, logged):
    async with client.campaign(name, work.lead):
        await work.term(1)
    terms = []
    async with client.campaign(name, terms.append):
        await eventually(lambda: len(terms) >= 2, "the candidate is elected again")
    assert not logged


@pytest.mark.parametrize("kind", [ConnectionError, semanode.Denied, semanode.LockLost, asyncio.CancelledError])
async def test_error_of_lead_is_logged_and_campaign_continues(client, work, kind, caplog, name):
    work.on_start = partial(fail, kind("the work failed"))
    async with client.campaign(name, work.lead):
        await work.term(2)
    await eventually(lambda: f"{name!r}: lead has failed" in caplog.text, "the error is logged")


async def test_candidate_pauses_between_terms_until_it_is_closed(client, network, work, monkeypatch):
    monkeypatch.setattr(_timeouts, "CAMPAIGN_INTERVAL", 3600)
    work.on_start = partial(fail, OSError())
    async with client.campaign("a", work.lead) as election:
        await work.term(1)
        for _ in range(5):
            async with client.lock("a"):
                assert len(work.locks) == 1
    await ended(election)


@pytest.mark.parametrize("kind", [semanode.InvalidRequest, semanode.Denied, semanode.Unauthenticated])
async def test_permanent_failure_ends_campaign(client, network, work, kind, caplog, name):
    network.before = once(kind("rejected"))
    election = client.campaign(name, work.lead).start()
    with pytest.raises(kind):
        await ended(election)
    with pytest.raises(kind):
        election.wait()
    await eventually(lambda: f"{name!r}: the campaign has ended" in caplog.text, "the failure is logged")


@pytest.mark.parametrize("kind", [semanode.Unauthenticated, semanode.Upgrading, semanode.LimitReached])
async def test_temporary_failure_is_retried(client, network, work, kind):
    def step_down(lock):
        network.before = once(kind("rejected"))
        raise OSError

    work.on_start = step_down
    async with client.campaign("a", work.lead):
        await work.term(2)


@pytest.fixture
def skip_time(monkeypatch):
    """Advances the clock of an election's deadlines, and no other clock."""
    skipped = []
    monkeypatch.setattr(_deadline, "_clock", SimpleNamespace(monotonic=lambda: _clock.monotonic() + sum(skipped)))
    return skipped.append


async def test_standby_outlasts_rejected_credentials_after_its_first_15_seconds(client, network, work, skip_time):
    async def reject(call):
        network.before = no_fault
        skip_time(15)
        raise semanode.Unauthenticated("rejected")

    network.before = reject
    async with client.campaign("a", work.lead):
        await work.term(1)


async def test_time_before_start_does_not_excuse_rejected_credentials(client, network, work, skip_time):
    network.before = once(semanode.Unauthenticated("rejected"))
    election = client.campaign("a", work.lead)
    skip_time(3600)
    with pytest.raises(semanode.Unauthenticated):
        await ended(election.start())


async def test_close_without_waiting_leaves_queue(client, network, work):
    async with client.lock("a"):
        election = client.campaign("a", work.lead).start()
        await eventually(lambda: network.state("a").waiting, "the candidate queues")
        assert not election.is_leader()
        election.close()
        await eventually(lambda: not network.state("a").waiting, "the candidate leaves")
    await ended(election)
    assert not work.locks


async def test_close_at_any_moment_leaves_nothing_held(client, network, work):
    for steps in range(12):
        async with client.campaign("a", work.lead) as election:
            for _ in range(steps):
                await asyncio.sleep(0)
        await ended(election)
        await eventually(lambda: network.free("a"), "the lock is free")


async def test_closed_leader_keeps_lock_until_lead_ends(work, monkeypatch, caplog):
    monkeypatch.setattr(_timeouts, "RESIGN_PATIENCE", 0.01)
    fake = FakeCluster()
    work.may_finish.clear()
    async with fake.client().campaign("a", work.lead) as election:
        await work.term(1)
    fake.advance(3600)
    was_free = (await fake.client().get("a")).free
    work.may_finish.set()
    assert not was_free
    await ended(election)
    assert (await fake.client().get("a")).free
    await eventually(lambda: "lead has not stopped" in caplog.text, "the delay is logged")


@pytest.mark.parametrize("order", list(itertools.permutations(["lose", "close"])), ids="-".join)
async def test_loss_and_close_do_not_interrupt_cleanup(work, order):
    fake = FakeCluster()
    work.may_finish.clear()
    work.on_finish = partial(fail, OSError("the cleanup replaces the cancellation"))
    election = fake.client().campaign("a", work.lead).start()
    events = {"lose": partial(fake.lose, "a"), "close": election.close}
    await work.term(1)
    for event in order:
        events[event]()
        await eventually(lambda: work.notified, "lead is notified")
        await fake.client().get("a")  # lets a second cancellation arrive
    work.may_finish.set()
    await ended(election)
    assert (len(work.locks), work.finished) == (1, 1)


def test_end_of_event_loop_cancels_lead_once_and_releases(client, network):
    cleaned = []

    async def lead(lock):
        try:
            await asyncio.Event().wait()
        finally:
            await client.get("a")
            await client.get("a")
            cleaned.append(True)

    async def main():
        await eventually(client.campaign("a", lead).start().is_leader, "the candidate leads")

    asyncio.run(main())
    assert cleaned and network.free("a")


@pytest.mark.parametrize("closes", ["election", "client"])
async def test_close_inside_lead_does_not_wait(client, work, closes, monkeypatch):
    monkeypatch.setattr(_timeouts, "RESIGN_PATIENCE", 3600)
    election = client.campaign("a", work.lead)
    close = election.close if closes == "election" else partial(client.close, wait=None)
    work.on_start = lambda lock: close().result()
    await ended(election.start())
    assert work.finished == 1


async def test_blocking_calls_do_not_wait_for_their_own_event_loop(client, monkeypatch):
    monkeypatch.setattr(_timeouts, "RESIGN_PATIENCE", 3600)
    with client.campaign("a", Work("task").lead) as election:
        with pytest.raises(semanode.InvalidRequest, match="wait_async"):
            election.wait()
    await ended(election)


async def test_closing_client_closes_its_elections(client, network, work):
    for term in 1, 2:  # the client stays usable
        election = client.campaign("a", work.lead).start()
        await work.term(term)
        await client.close(wait=PATIENCE)
        assert network.free("a")
        await ended(election)


async def test_lead_starts_in_empty_context(client, work):
    variable = contextvars.ContextVar("request", default=None)
    variable.set("the creator's")
    seen = []
    work.on_start = lambda lock: seen.extend([variable.get(), lock.owned(), semanode.current_lock() is lock])
    async with client.campaign("a", work.lead):
        await work.term(1)
    assert seen == [None, True, True]


async def test_is_leader_reads_the_clock(client, work, monkeypatch):
    real_now = _clock.now
    thread = threading.get_ident()
    async with client.campaign("a", work.lead) as election:
        await work.term(1)
        with monkeypatch.context() as patch:
            patch.setattr(_clock, "now", lambda: real_now() + (60 if threading.get_ident() == thread else 0))
            assert not election.is_leader()


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
def test_forked_child_is_not_the_leader_and_warns_once():
    script = """
        with client.campaign("a", lambda lock: lock.lost.wait()) as election:
            while not election.is_leader():
                time.sleep(0.01)
            if os.fork():
                os.wait()
            print(election.is_leader(), election.is_leader(), flush=True)
    """
    warning, child, parent = output_of(script).splitlines()
    assert warning.startswith("election 'a' was started before a fork")
    assert (child, parent) == ("False False", "True True")


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
def test_forked_child_warns_under_gevent_without_waiting():
    pytest.importorskip("gevent")
    script = """
        election = client.campaign("a", id).start()
        if not os.fork():
            election.is_leader()
            os._exit(0)
        os.wait()
        os._exit(0)
    """
    assert "before a fork" in output_of(script, prelude="from gevent import monkey; monkey.patch_all()")


@pytest.mark.parametrize("last_line", ["election.close()", "atexit.register(election.close)"])
def test_exit_waits_for_cleanup_and_release(cluster, name, last_line):
    script = f"""
        import atexit
        semanode._runtime._io_thread.EXIT_PATIENCE = 30

        def lead(lock):
            lock.lost.wait()
            for _ in range(20):
                client.get(name).result()
            print("cleaned up", flush=True)

        election = client.campaign(name, lead, ttl=600).start()
        while not election.is_leader():
            time.sleep(0.01)
        {last_line}
    """
    assert output_of(script, cluster.endpoints, name) == "cleaned up"
    assert not semanode.Client(cluster.endpoints).lock(name).locked()


@pytest.mark.parametrize("option", ["wait", "permits", "weight", "shared", "one_of"])
def test_unsuitable_option_is_rejected(client, option):
    with pytest.raises(semanode.InvalidRequest, match=f"remove {option}"):
        client.campaign("a", print, **{option: 2})


def test_misuse_is_reported(client):
    lead = Work("task").lead
    with pytest.raises(semanode.InvalidRequest, match="lead must be"):
        client.campaign("a", lambda lock: (yield))
    with pytest.raises(semanode.InvalidRequest, match="in an event loop"):
        client.campaign("a", partial(lead)).start()
    election = client.campaign("a", lambda lock: lead(lock))
    with pytest.raises(semanode.InvalidRequest, match="not started"):
        election.wait()
    with pytest.raises(semanode.InvalidRequest, match="returned a coroutine"):
        election.start().wait()
    with pytest.raises(semanode.InvalidRequest, match="is closed"):
        election.start()
