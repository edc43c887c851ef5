"""The end of the work in locks, elections and shards: one notification, and a cleanup that keeps its lock."""

import asyncio
import inspect
import logging
import re
import sqlite3
import threading
from contextlib import closing, nullcontext, suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from support import PATIENCE, cut, eventually, output_of, wait_until

import semanode
from semanode import _assignment, _process_tag, _spread, fence
from semanode._blocks._caller import running_loop
from semanode._runtime import _clock, _log, _timeouts
from semanode.testing import FakeCluster

TTL = 3600
CLOSES = ["election close", "election client", "shard close", "shard client"]
ORDERLY = [*CLOSES, "shard move"]
REVOCATIONS = ["lock revocation", "election revocation", "shard revocation"]
LOSSES = ["lock loss", "election loss", "shard loss"]
ALL = [*ORDERLY, *REVOCATIONS, *LOSSES]
"""Each case is a kind of holder and the cause of its stop."""


def cases(names):
    return pytest.mark.parametrize("holder", names, indirect=True)


async def forever(*_):
    await asyncio.Event().wait()


async def run_ready_callbacks():
    for _ in range(20):
        await asyncio.sleep(0)


class Holder:
    """Runs a function once, under a lock, as a leader or as a shard's work, and stops it for the case's cause."""

    def __init__(self, case, name):
        self.kind, self.cause = case.split()
        self.fake = FakeCluster()
        self.lock = None
        self.ended = False
        self.campaigns = []
        self._client = self.fake.client()
        self._name = name
        self._task = None

    async def start(self, function):
        async def in_task(*arguments):
            if self.lock:
                await forever()
            self.lock = arguments[-1]
            try:
                await function(self.lock)
            finally:
                self.ended = True

        def in_thread(*arguments):
            if self.lock:
                arguments[-1].lost.wait()
                return
            self.lock = arguments[-1]
            try:
                function(self.lock)
            finally:
                self.ended = True

        is_async = inspect.iscoroutinefunction(function)
        work = in_task if is_async else in_thread
        if self.kind == "lock":
            self._task = asyncio.create_task(self._hold(work))
        elif self.kind == "election":
            self.campaigns.append(self._client.campaign(self._name, work, ttl=TTL).start())
        else:
            self._spread(self._client, work)
        await eventually(lambda: self.lock, "the work starts")
        await run_ready_callbacks()

    def _spread(self, client, work):
        self.campaigns.append(client.spread(self._name, ["0"], work, ttl=TTL, owner="worker").start())

    async def _hold(self, work):
        with suppress(semanode.LockLost):
            async with self._client.lock(self._name, ttl=TTL, reentrant=True) as lock:
                await work(lock)

    async def stop(self, successor=forever):
        """Return when the work has been notified. `successor` is the work of the worker to which a shard moves."""
        lease = self.lock._entry().lease
        match self.cause:
            case "close":
                self.campaigns[0].close()
            case "client":
                self._client.close()
            case "move":
                self._spread(self.fake.client(), successor)
            case "revocation":
                await asyncio.to_thread(self.fake.revoke, self.lock.name, grace=10 * TTL)
            case "loss":
                await asyncio.to_thread(self.fake.lose, self.lock.name)
        await eventually(lambda: lease.ended.done, "the work is notified")
        await self.fake.client().get(self.lock.name)  # the I/O thread has called all subscribers
        await run_ready_callbacks()

    async def finish(self):
        await eventually(lambda: self.ended, "the work ends")
        await run_ready_callbacks()

    async def close(self):
        for campaign in self.campaigns:
            await campaign.close()
        if self._task:
            self._task.cancel()
            await asyncio.wait([self._task])


@pytest.fixture
async def holder(request, name, monkeypatch):
    monkeypatch.setattr(_timeouts, "SPREAD_INTERVAL", 0.01)
    keys = ["0" * 16, "1" * 16]
    members = {key: _assignment.member_owner("worker", key + str(_process_tag.own() or "")) for key in keys}
    shares = _assignment.assign(["0"], set(members.values()))
    keys.sort(key=lambda key: len(shares[members[key]]))  # the second worker gets the shard
    holder = Holder(request.param, name)
    monkeypatch.setattr(_spread, "_new_key", lambda: keys[-1] if holder.lock else keys[0])
    yield holder
    await holder.close()


@pytest.fixture
def logged(monkeypatch, name):
    """The test's warnings and errors, except the one about a lost lock, which is not about the cleanup."""
    messages = []

    def log(level, message, *args, error=None):
        text = message % args
        is_loss = level == logging.WARNING and text.startswith(("election", "shard"))
        if level >= logging.WARNING and any(name in str(arg) for arg in args) and not is_loss:
            messages.append(error or text)

    monkeypatch.setattr(_log, "log", log)
    return messages


class Cleanup:
    """An asynchronous cleanup that lasts until `may_end` is set."""

    def __init__(self):
        self.began = threading.Event()
        self.may_end = asyncio.Event()
        self.completed = False

    async def __call__(self):
        self.began.set()
        await self.may_end.wait()
        self.completed = True

    def delay_cancellation(self, lock):
        """Pause the I/O thread after it has woken the waiters and before it schedules the cancellation."""
        loop = running_loop()

        def pause():
            if running_loop() is not loop:
                self.began.wait(PATIENCE)

        lock._entry().lease.ended.subscribe(pause)

    async def check_completes(self, holder):
        await holder.stop()
        await eventually(self.began.is_set, "the cleanup begins")
        await run_ready_callbacks()
        self.may_end.set()
        await holder.finish()
        assert self.completed


# The ways in which work notices that it must stop.


async def wait(lock):
    await lock.lost.wait_async()


async def wait_for(lock):
    await asyncio.wait_for(lock.lost.wait_async(), TTL)


async def wait_in_task(lock):
    await asyncio.wait([asyncio.create_task(lock.lost.wait_async())])


async def wait_in_gather(lock):
    await asyncio.gather(lock.lost.wait_async())


async def wait_in_anyio(lock):
    import anyio

    with anyio.move_on_after(TTL):
        await lock.lost.wait_async()


async def wait_in_thread(lock):
    await lock.to_thread(lock.lost.wait, PATIENCE)


async def poll_lost(lock):
    while not lock.lost:
        await asyncio.sleep(0)


async def poll_check(lock):
    while True:
        lock.check()
        await asyncio.sleep(0)


async def poll_beside_watcher(lock):
    watcher = asyncio.create_task(lock.lost.wait_async())
    await poll_lost(lock)
    assert watcher


WAITS = [wait, wait_for, wait_in_task, wait_in_gather, wait_in_anyio, wait_in_thread]
POLLS = [poll_lost, poll_check, poll_beside_watcher]


@pytest.mark.parametrize("in_child", [False, True], ids=["own task", "child task"])
@pytest.mark.parametrize(
    ("holder", "notice"),
    [(case, notice) for case in ALL for notice in WAITS] + [(case, notice) for case in ORDERLY for notice in POLLS],
    indirect=["holder"],
)
async def test_cleanup_is_not_cancelled(holder, notice, in_child, logged):
    if notice is wait_in_anyio:
        pytest.importorskip("anyio")
    cleanup = Cleanup()

    async def consume(lock):
        cleanup.delay_cancellation(lock)
        try:
            await notice(lock)
        finally:
            await cleanup()

    async def parent(lock):
        await asyncio.gather(consume(lock))

    await holder.start(parent if in_child else consume)
    await cleanup.check_completes(holder)
    assert not logged


def revoke_unnoticed(holder):
    """Revoke the lock while the event loop is blocked, so that the work reads the loss before it is cancelled."""
    lease = holder.lock._entry().lease
    holder.fake.revoke(holder.lock.name, grace=10 * TTL)
    wait_until(lambda: lease.lost, "the client learns of the revocation")


@pytest.mark.parametrize("notice", POLLS)
@cases(REVOCATIONS)
async def test_cleanup_after_polling_is_not_cancelled(holder, notice, logged):
    steps = []

    async def work(lock):
        revoke_unnoticed(holder)
        try:
            await notice(lock)
        finally:
            await run_ready_callbacks()
            await lock.to_thread(steps.append, "saved")

    await holder.start(work)
    await holder.finish()
    assert steps == ["saved"]
    assert not logged


@cases(["lock revocation"])
async def test_cleanup_after_polling_is_skipped_after_a_stale_token(holder):
    steps = []

    async def work(lock):
        revoke_unnoticed(holder)
        assert lock.lost
        try:
            raise semanode.StaleToken("stale", token=1, stored_token=2)
        finally:
            await lock.to_thread(steps.append, "saved")

    await holder.start(work)
    await holder.finish()
    assert not steps


@pytest.mark.parametrize("nested", [False, True])
@cases(["lock revocation"])
async def test_work_that_ignores_a_polled_loss_is_cancelled_when_its_lease_ends(holder, nested, monkeypatch):
    loop = asyncio.get_running_loop()
    cleanup = Cleanup()

    async def work(lock):
        async with lock if nested else nullcontext():
            revoke_unnoticed(holder)
            assert lock.lost
            try:
                await forever()
            finally:
                await cleanup()

    await holder.start(work)
    assert not cleanup.began.is_set()
    monkeypatch.setattr(loop, "time", lambda time=loop.time: time() + TTL * 0.99)
    await run_ready_callbacks()
    assert cleanup.began.is_set()
    cleanup.may_end.set()
    await holder.finish()
    assert cleanup.completed


@pytest.mark.parametrize(
    ("holder", "nested"), [(case, False) for case in REVOCATIONS] + [("lock revocation", True)], indirect=["holder"]
)
async def test_forced_release_ends_a_postponed_cancellation(holder, nested):
    cleanup = Cleanup()

    async def work(lock):
        async with lock if nested else nullcontext():
            revoke_unnoticed(holder)
            assert lock.lost
            try:
                await forever()
            finally:
                await cleanup()

    await holder.start(work)
    await holder.fake.client().get(holder.lock.name)  # the I/O thread has called all subscribers
    await run_ready_callbacks()
    assert not cleanup.began.is_set()
    holder.fake.lose(holder.lock.name)
    await holder.fake.client().get(holder.lock.name)
    await run_ready_callbacks()
    was_cancelled = cleanup.began.is_set()
    cleanup.may_end.set()
    assert was_cancelled
    await holder.finish()
    assert cleanup.completed


@cases(["lock revocation", "lock loss"])
async def test_nested_blocks_are_cancelled_together(holder):
    cleanup = Cleanup()

    async def work(lock):
        async with lock:
            cleanup.delay_cancellation(lock)
            try:
                await wait(lock)
            finally:
                await cleanup()

    await holder.start(work)
    await cleanup.check_completes(holder)


@cases(["election revocation", "election loss", "shard move", "shard revocation"])
async def test_close_does_not_cancel_a_running_cleanup(holder):
    cleanup = Cleanup()

    async def work(lock):
        try:
            await forever()
        finally:
            holder.campaigns[0].close()
            await wait(lock)
            await cleanup()

    await holder.start(work)
    await cleanup.check_completes(holder)


@cases(ORDERLY)
async def test_loss_does_not_cancel_a_running_cleanup(holder):
    cleanup = Cleanup()

    async def work(lock):
        try:
            await forever()
        finally:
            holder.fake.lose(lock.name)
            await cleanup()

    await holder.start(work)
    await cleanup.check_completes(holder)


@cases(ALL)
async def test_documented_remedies_protect_the_cleanup(holder):
    page = (Path(__file__).parents[2] / "docs/reference/python-runtimes.md").read_text("utf-8")
    program = re.findall(r"^## Cleanup in asyncio\n.*?^```python\n(.*?)^```", page, re.M | re.S)[0]
    cleanup = Cleanup()

    async def watch():
        cleanup.delay_cancellation(holder.lock)
        await wait(holder.lock)

    consumer = SimpleNamespace(send_heartbeats=watch, process_next=partial(asyncio.sleep, 0), stop=cleanup)
    names = {"asyncio": asyncio, "semanode": semanode, "consumer": consumer}
    exec(program, names)
    await holder.start(names["lead"])
    await cleanup.check_completes(holder)


@cases(ALL)
async def test_watcher_in_a_task_group_acts_before_it_is_cancelled(holder):
    results = []

    async def watch(lock):
        results.append(await lock.lost.wait_async())

    async def work(lock):
        async with asyncio.TaskGroup() as group:
            group.create_task(watch(lock))
            await forever()

    await holder.start(work)
    await holder.stop()
    await holder.finish()
    assert results == [True]


async def test_block_that_waits_for_its_loss_raises_lock_lost():
    fake = FakeCluster()
    with pytest.raises(semanode.LockRevoked):
        async with fake.client().lock("a") as lock:
            bystander = asyncio.create_task(lock.lost.wait_async())
            fake.revoke("a", grace=TTL)
            await wait(lock)
            pytest.fail("the block was not cancelled")
    assert await bystander
    assert asyncio.current_task().cancelling() == 0


async def test_cancelling_all_tasks_cancels_each_cleanup_once(client, monkeypatch):
    monkeypatch.setattr(_timeouts, "SPREAD_INTERVAL", 0.01)
    shards = [str(number) for number in range(30)]
    began, completed = [], []

    async def work(shard, lock):
        began.append(shard)
        try:
            await wait(lock)
        finally:
            await run_ready_callbacks()
            completed.append(shard)

    async def serve():
        async with client.spread("a", shards, work) as worker:
            await worker.wait_async()

    earlier_tasks = asyncio.all_tasks()
    server = asyncio.create_task(serve())
    await eventually(lambda: len(began) == len(shards), "all work starts")
    tasks = [server, *(asyncio.all_tasks() - earlier_tasks - {server})]
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    assert sorted(completed) == sorted(shards)


# The last checkpoint.


@pytest.fixture
def write(tmp_path):
    """Return a function that commits a fenced transaction."""
    path = tmp_path / "checkpoints.db"
    with closing(sqlite3.connect(path)) as database:
        database.execute(fence.SQLITE_SCHEMA)

    def write(lock):
        with closing(sqlite3.connect(path, timeout=PATIENCE)) as database, database:
            fence.advance(database, lock)

    return write


def cleaning_up_with(function, form):
    """Return work that calls a blocking function with its lock after the notification."""

    def in_thread(lock):
        try:
            lock.lost.wait(PATIENCE)
            lock.check()
        finally:
            function(lock)

    async def in_task(lock):
        to_thread = lock.to_thread if form == "lock.to_thread" else asyncio.to_thread
        try:
            await forever()
        finally:
            await to_thread(function, lock)

    return in_thread if form == "thread" else in_task


FORMS = ["thread", "asyncio.to_thread", "lock.to_thread"]


@pytest.mark.parametrize("form", FORMS)
@cases(ORDERLY)
async def test_slow_checkpoint_commits_before_the_successor_starts(holder, form, write, logged):
    events = []
    began, may_save = threading.Event(), threading.Event()

    def save(lock):
        began.set()
        may_save.wait(PATIENCE)
        write(lock)
        events.append("saved")

    async def succeed(*arguments):
        write(arguments[-1])
        events.append("succeeded")
        await forever()

    await holder.start(cleaning_up_with(save, form))
    await holder.stop(succeed)
    rival = holder.fake.client()
    if holder.cause != "move":
        holder.campaigns.append(rival.campaign(holder.lock.name, succeed, ttl=TTL).start())
    await eventually(began.is_set, "the cleanup begins")
    await eventually(lambda: rival.get(holder.lock.name).result().waiting, "the successor waits")
    holder.fake.advance(3 * TTL)
    [hold] = (await rival.get(holder.lock.name)).holders
    assert hold.token == holder.lock.token and not hold.expired
    may_save.set()
    await eventually(lambda: "succeeded" in events, "the successor starts")
    assert events == ["saved", "succeeded"]
    assert not logged


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("error", [OSError("disk full"), semanode.StaleToken("stale", token=1, stored_token=2)])
@cases([*ORDERLY, "election revocation", "shard revocation"])
async def test_failed_cleanup_is_logged(holder, form, error, logged):
    def fail(lock):
        raise error

    await holder.start(cleaning_up_with(fail, form))
    await holder.stop()
    await eventually(lambda: logged, "the failure is logged")
    assert logged == [error]


# Lock.to_thread.


def is_skip_warning(logged):
    return len(logged) == 1 and "lock.to_thread could not complete a cleanup" in logged[0]


@cases(ALL)
async def test_to_thread_cleans_up_only_while_the_lock_is_held(holder, logged):
    calls = []
    await holder.start(cleaning_up_with(calls.append, "lock.to_thread"))
    await holder.stop()
    await holder.finish()
    if holder.cause == "loss":
        assert not calls and is_skip_warning(logged)
    else:
        assert calls and not logged


@cases(["shard move", "lock revocation"])
async def test_to_thread_cleans_up_after_a_failed_step(holder):
    results = []

    async def work(lock):
        try:
            await forever()
        finally:
            try:
                await lock.to_thread(divmod, 1, 0)
            except ZeroDivisionError:
                results.append(await lock.to_thread(divmod, 7, 2))

    await holder.start(work)
    await holder.stop()
    await holder.finish()
    assert results == [(3, 1)]


@cases(["shard move", "election close", "lock revocation"])
async def test_to_thread_cleans_up_in_a_coroutine_that_has_stopped_a_task(holder, logged):
    calls = []

    async def shut_down(lock, consumer):
        consumer.cancel()
        with suppress(asyncio.CancelledError):
            await consumer
        await lock.to_thread(calls.append, "saved")

    async def work(lock):
        consumer = asyncio.create_task(forever())
        try:
            await forever()
        finally:
            await shut_down(lock, consumer)

    await holder.start(work)
    await holder.stop()
    await holder.finish()
    assert calls == ["saved"]
    assert not logged


async def test_to_thread_does_not_take_a_retry_for_a_cleanup(name, logged):
    fake = FakeCluster()
    lock = fake.client().lock(name)
    try:
        raise semanode.LockLost("the first try")
    except semanode.LockLost:
        assert await lock.acquire_async()
        fake.revoke(name, grace=TTL)
        with pytest.raises(semanode.LockRevoked):
            await lock.to_thread(pytest.fail, "a step has started after the revocation")
        try:
            lock.check()
        except semanode.LockLost:
            assert await lock.to_thread(int) == 0
        with pytest.raises(semanode.LockRevoked):
            await lock.release_async()
    assert not logged


@pytest.mark.parametrize("grouped", [False, True])
async def test_to_thread_cleans_up_after_lock_lost(grouped):
    fake = FakeCluster()
    lock = fake.client().lock("a")
    assert await lock.acquire_async()
    fake.revoke("a", grace=TTL)
    try:
        async with asyncio.TaskGroup() as group:
            if grouped:
                group.create_task(poll_check(lock))
        lock.check()
    except semanode.LockLost, ExceptionGroup:
        assert await lock.to_thread(int) == 0
    try:
        raise semanode.StaleToken("stale", token=1, stored_token=2)
    except semanode.StaleToken:
        with pytest.raises(semanode.LockRevoked):
            await lock.to_thread(pytest.fail)
    with pytest.raises(semanode.LockRevoked):
        await lock.release_async()


@pytest.mark.parametrize("obstacle", ["check", "lost", "shield"])
@cases(["shard move", "election close", "lock revocation"])
async def test_to_thread_warns_of_an_incomplete_cleanup(holder, obstacle, logged):
    async def work(lock):
        try:
            await forever()
        finally:
            if obstacle == "shield":
                await asyncio.shield(lock.to_thread(pytest.fail))
            else:
                await lock.to_thread(lock.check if obstacle == "check" else lock.lost.is_set)

    await holder.start(work)
    await holder.stop()
    await holder.finish()
    assert is_skip_warning(logged)


async def test_to_thread_warns_if_the_cancellation_interrupts_a_cleanup(name, logged):
    fake = FakeCluster()
    with pytest.raises(semanode.LockRevoked):
        async with fake.client().lock(name) as lock:
            try:
                fake.revoke(name, grace=TTL)
                assert not lock.owned()  # unlike check, this does not postpone the cancellation
                raise lock._entry().lease.loss()
            finally:
                await lock.to_thread(lock.check)
    assert is_skip_warning(logged)


@cases(ALL)
async def test_loop_over_to_thread_ends_silently(holder, logged):
    async def work(lock):
        while True:
            await lock.to_thread(int)

    await holder.start(work)
    await holder.stop()
    await holder.finish()
    assert not logged


@pytest.mark.parametrize("after_timeout", [False, True])
@cases(["shard move", "election close", "lock revocation", "lock loss"])
async def test_to_thread_starts_no_step_after_a_swallowed_cancellation(holder, after_timeout):
    steps = []

    async def work(lock):
        with suppress(asyncio.CancelledError):
            await forever()
        if not after_timeout:
            await lock.to_thread(steps.append, "step")
        try:
            async with asyncio.timeout(0):
                await forever()
        except TimeoutError:
            await lock.to_thread(steps.append, "step")

    await holder.start(work)
    await holder.stop()
    await holder.finish()
    assert not steps


async def test_to_thread_cleans_up_in_the_wind_down_but_not_after_it(network, client, name, monkeypatch, logged):
    now = [0.0]
    monkeypatch.setattr(_clock, "now", lambda: now[0])
    network.before = cut("renew")
    calls = []
    with pytest.raises(semanode.LockLost):
        async with client.lock(name, ttl=1000, wind_down=300) as lock:
            try:
                now[0] = 989.98  # the lease ends at 989.99
                await wait(lock)
            finally:
                await lock.to_thread(calls.append, "in the wind-down")
                now[0] = 990
                await lock.to_thread(calls.append, "after the lease")
    assert calls == ["in the wind-down"]
    assert is_skip_warning([text for text in logged if "lock.to_thread" in text])  # the clock's jump logs a stall


@pytest.mark.parametrize("start", ["campaign(name, {})", "spread(name, ['0'], {})"])
@pytest.mark.parametrize("function", ["work", "work_async"])
def test_failed_cleanup_is_logged_before_the_close_returns(start, function):
    """A child of multiprocessing can exit like this, without atexit."""
    script = f"""
        import logging, threading
        semanode._runtime._timeouts.SPREAD_INTERVAL = 0.01
        semanode._runtime._timeouts.EXIT_PATIENCE = 30
        started = threading.Event()

        def slow_filter(record):
            time.sleep(0.2)
            return True

        def work(*arguments):
            started.set()
            arguments[-1].lost.wait()
            raise OSError("the checkpoint is lost")

        async def work_async(*arguments):
            started.set()
            try:
                await asyncio.Event().wait()
            finally:
                raise OSError("the checkpoint is lost")

        async def main():
            async with client.{start.format(function)}:
                await asyncio.to_thread(started.wait)
            os._exit(0)

        logging.getLogger("semanode").addFilter(slow_filter)
        asyncio.run(main())
    """
    assert "OSError: the checkpoint is lost" in output_of(script, name="job")


@pytest.mark.parametrize("block", ["election", "worker", "client"])
async def test_block_in_a_cancelled_anyio_scope_waits_for_the_checkpoint(block, name, monkeypatch):
    anyio = pytest.importorskip("anyio")
    monkeypatch.setattr(_timeouts, "SPREAD_INTERVAL", 0.01)
    client = FakeCluster().client()
    started = asyncio.Event()
    events = []

    async def work(*_):
        started.set()
        try:
            await forever()
        finally:
            await run_ready_callbacks()
            events.append("checkpoint")

    campaign = client.spread(name, ["0"], work) if block == "worker" else client.campaign(name, work)
    with anyio.CancelScope() as scope:
        async with client if block == "client" else campaign:
            campaign.start()
            await started.wait()
            scope.cancel()
            await forever()
    events.append("end of the block")

    await campaign.close()
    assert events == ["checkpoint", "end of the block"]
    assert scope.cancelled_caught


@pytest.mark.parametrize("block", ["client", "client.campaign(name, work)", "client.spread(name, ['0'], work)"])
def test_collected_block_does_not_shield_another_task(block):
    pytest.importorskip("anyio")
    script = f"""
        import anyio, gc, logging
        logging.disable()
        sys.unraisablehook = lambda _: None  # Python reports the forgotten task
        gc.disable()

        async def work(*_):
            await asyncio.sleep(3600)

        async def forgotten():
            async with {block}:
                await asyncio.Event().wait()

        async def main():
            asyncio.create_task(forgotten())
            await asyncio.sleep(0)
            with anyio.CancelScope() as scope:
                gc.collect()
                scope.cancel()
                await anyio.sleep(5)
            print(scope.cancelled_caught)

        asyncio.run(main())
    """
    assert output_of(script, name="job") == "True"


async def test_worker_waits_for_the_log_handlers_once(name, monkeypatch):
    """Each wait can block the event loop for seconds."""
    monkeypatch.setattr(_timeouts, "SPREAD_INTERVAL", 0.01)
    flushes = []
    monkeypatch.setattr(_log, "finish", lambda: flushes.append(len(running)))
    shards = [str(shard) for shard in range(16)]
    running = set()

    async def work(shard, _lock):
        running.add(shard)
        try:
            await forever()
        finally:
            running.remove(shard)

    async with FakeCluster().client().spread(name, shards, work):
        await eventually(lambda: len(running) == len(shards), "all shards run")
    assert flushes == [0]
