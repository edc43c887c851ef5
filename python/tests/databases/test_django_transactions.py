"""An exclusive lock that is released in a Django transaction stays held until that transaction ends.

The cases for SQLite also run without the servers, so that mutations can name these tests.
"""

import asyncio
import gc
import math
import multiprocessing
import os
import threading
import unittest
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, nullcontext, suppress
from typing import Any
from unittest import mock

import pytest
from databases.drivers import django_database
from databases.harness import MYSQL, POSTGRES, SQLITE, Database
from databases.models import django_model
from nodes import Nodes
from support import PATIENCE, Network, cut, eventually, held_elsewhere, no_fault, wait_until

from semanode import (
    Client,
    Lock,
    LockHeld,
    LockLost,
    LockRevoked,
    NotHeld,
    OutcomeUnknown,
    Part,
    SelfDeadlock,
    Unavailable,
    current_lock,
)
from semanode._blocks import _kept
from semanode._runtime import _clock, _timeouts
from semanode.testing import FakeCluster

pytest.importorskip("django")

from asgiref.sync import sync_to_async
from django import db
from django.core.handlers.base import BaseHandler
from django.db import connections, transaction
from django.db.transaction import atomic
from django.test import TestCase as DjangoTestCase

from semanode.django import fenced_atomic

pytestmark = pytest.mark.parametrize("server", [POSTGRES, MYSQL, SQLITE])

Work = Callable[[], object]


@pytest.fixture(autouse=True)
def database(_database_on: Callable[[str], Database], server: str) -> Iterator[Database]:
    """An empty database, to which the aliases "default" and "other" both lead. No lock stays kept after a test."""
    database = _database_on(server)
    database.reset()
    with django_database(database), django_database(database, "other"):
        yield database
    assert (_kept._by_lease, _kept._by_caller, _kept._by_transaction) == ({}, {}, {})


@pytest.fixture
def start(database: Database) -> Iterator[Callable[[Work], Future[object]]]:
    """Runs a function in another thread, with a connection of its own."""

    def run(work: Work) -> object:
        with django_database(database):
            return work()

    with ThreadPoolExecutor() as threads:
        yield lambda work: threads.submit(run, work)


@pytest.fixture
def short_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_timeouts, "WAIT_IN_TRANSACTION", 0.05)


@pytest.fixture
def skip_time(monkeypatch: pytest.MonkeyPatch) -> Callable[[float], None]:
    """Moves the clock of leases forward, as a pause of the process does."""

    def skip(seconds: float) -> None:
        now = _clock.now
        monkeypatch.setattr(_clock, "now", lambda: now() + seconds)

    return skip


def deposit(amount: int = 1, account_id: int = 1) -> None:
    account = django_model().objects.get(id=account_id)
    account.balance += amount
    account.save()


def run_block(lock: Lock, work: Work = lambda: None) -> int:
    """Do work under a lock, and return its token."""
    with lock:
        work()
        return lock.token


def run_fenced(lock: Lock) -> int:
    with lock, fenced_atomic(lock):
        deposit()
        return lock.token


def is_free(client: Client, name: str = "a") -> bool:
    return client.get(name).result().free


def need_server(database: Database) -> None:
    if database.server == SQLITE:
        pytest.skip("SQLite has neither row locks nor sessions")


# The lock stays held.


def with_acquire(client: Client, work: Work) -> None:
    lock = client.lock("a")
    lock.acquire()
    work()
    lock.release()


def with_exit_stack(client: Client, work: Work) -> None:
    with ExitStack() as stack:
        stack.enter_context(client.lock("a"))
        work()


def with_resume(client: Client, work: Work, **options: Any) -> None:
    token = held_elsewhere(client, "a").detach().token
    lock = client.resume("a", token, **options)
    lock.acquire()
    work()
    lock.release()


def with_caught_error(client: Client, work: Work) -> None:
    with suppress(KeyError), client.lock("a"):
        work()
        raise KeyError


def with_reentrant_blocks(client: Client, work: Work) -> None:
    lock = client.lock("a", reentrant=True)
    run_block(lock, lambda: run_block(lock, work))


def with_mark_done(client: Client, work: Work) -> None:
    with client.lock("a") as lock:
        work()
        lock.mark_done()


def with_token_check(client: Client, work: Work) -> None:
    with client.lock("a") as lock, fenced_atomic(lock):
        work()


def with_inner_transaction(client: Client, work: Work) -> None:
    with client.lock("a"), atomic():
        work()


FORMS: dict[str, Callable[[Client, Work], object]] = {
    "block": lambda client, work: run_block(client.lock("a"), work),
    "acquire": with_acquire,
    "exit-stack": with_exit_stack,
    "decorator": lambda client, work: client.lock("a")(work)(),
    "synchronized": lambda client, work: client.synchronized(lambda: "a")(work)(),
    "once": lambda client, work: client.once("a", at_least=0.001)(work)(),
    "multi-lock": lambda client, work: run_block(client.lock("b", shared=True, also=["a"]), work),
    "pool": lambda client, work: run_block(client.lock("queue", one_of=["a"]), work),
    "all-permits": lambda client, work: run_block(client.lock("a", permits=3, weight=3), work),
    "resume": with_resume,
    "reentrant": with_reentrant_blocks,
    "caught-error": with_caught_error,
    "mark-done": with_mark_done,
    "token-check": with_token_check,
    "inner-transaction": with_inner_transaction,
}


@pytest.mark.parametrize("form", FORMS)
def test_next_holder_reads_the_commit(database: Database, fake: FakeCluster, start: Any, form: str) -> None:
    client = fake.client()
    with atomic():
        FORMS[form](client, deposit)
        second = start(lambda: run_block(client.lock("a"), lambda: deposit(10)))
        wait_until(lambda: second.done() or client.get("a").result().waiting, "the second deposit waits")
        [holder] = client.get("a").result().holders
        assert not second.done() and not holder.finished
    second.result(PATIENCE)
    assert database.balances() == [11, 0]


def test_atomic_requests_keep_the_lock_of_a_real_cluster(
    database: Database, cluster: Nodes, name: str, start: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(connections.settings["default"], "ATOMIC_REQUESTS", True)
    with Client(cluster.endpoints) as client:

        @BaseHandler().make_view_atomic
        def first_view() -> Future[object]:
            assert len({run_block(client.lock(name, at_most=600), deposit) for _ in range(2)}) == 1
            second = start(lambda: run_block(client.lock(name), lambda: deposit(10)))
            wait_until(lambda: client.get(name).result().waiting, "the second deposit waits")
            return second

        first_view().result(PATIENCE)
        assert is_free(client, name)
    assert database.balances() == [12, 0]


def test_lock_from_before_the_transaction_is_kept(client: Client) -> None:
    lock = held_elsewhere(client, "a")
    with atomic():
        lock.release()
        assert not is_free(client)
    assert is_free(client)


def test_kept_lock_is_renewed(client: Client, network: Network, skip_time: Any) -> None:
    calls: list[str] = []

    async def record(call: str) -> None:
        calls.append(call)

    with atomic():
        run_block(client.lock("a", ttl=600))
        network.before = record
        skip_time(200)
        wait_until(lambda: "renew" in calls, "the lock is renewed")


def test_lock_is_kept_until_the_last_of_two_transactions_ends(client: Client) -> None:
    with atomic("other"):
        with atomic():
            run_block(client.lock("a"))
        assert not is_free(client)
    assert is_free(client)


def test_atomic_block_without_autocommit_keeps_the_lock_until_the_commit(client: Client) -> None:
    transaction.set_autocommit(False)
    with atomic():
        run_block(client.lock("a"))
    assert not is_free(client)
    transaction.commit()
    assert is_free(client)


def test_rejected_commit_and_savepoint_rollback_release_nothing(client: Client) -> None:
    with atomic():
        with suppress(KeyError), atomic():
            run_block(client.lock("a"))
            raise KeyError
        with pytest.raises(transaction.TransactionManagementError):
            transaction.commit()
        assert not is_free(client)
    assert is_free(client)


def test_close_counts_a_kept_lock_as_a_running_block(client: Client) -> None:
    with atomic():
        run_block(client.lock("a"))
        assert client._session().blocks
        client.close(wait=None).result()  # its own thread's transaction cannot end
    assert not client._session().blocks


# The lock is released at once.


@pytest.mark.parametrize("options", [{"ignore_transaction": True}, {"shared": True}, {"permits": 2}], ids=str)
def test_ignoring_and_shared_locks_are_released_at_once(client: Client, options: dict[str, Any]) -> None:
    with atomic():
        run_block(client.lock("a", **options))
        client.synchronized("a", **options)(lambda: None)()
        assert is_free(client)


def test_resumed_lock_may_ignore_the_transaction(client: Client) -> None:
    with atomic():
        with_resume(client, deposit, ignore_transaction=True)
        assert is_free(client)


def test_ignoring_block_leaves_a_kept_lock_held(client: Client) -> None:
    with atomic():
        assert run_block(client.lock("a")) == run_block(client.lock("a", ignore_transaction=True))
        assert not is_free(client)
    assert is_free(client)


@pytest.mark.parametrize("fixtures", [0, 1, 2])
def test_test_case_keeps_nothing(client: Client, fixtures: int) -> None:
    class Case(DjangoTestCase):
        def runTest(self) -> None:
            with self.captureOnCommitCallbacks() as callbacks, atomic():
                run_block(client.lock("a"))
                assert is_free(client)
            assert callbacks == []

    with ExitStack() as blocks:
        for _ in range(fixtures):
            blocks.enter_context(atomic())
        result = unittest.TestSuite([Case()]).run(unittest.TestResult())
    assert (result.testsRun, result.errors, result.failures) == (1, [], [])


# The transaction ends.


def test_lock_is_released_before_on_commit_callbacks(client: Client) -> None:
    seen = []
    with atomic():
        transaction.on_commit(lambda: seen.append(is_free(client)))
        run_block(client.lock("a"))
    assert seen == [True]


def test_rollback_releases(client: Client) -> None:
    with suppress(KeyError), atomic():
        for name in "ab":
            run_block(client.lock(name))
        raise KeyError
    assert is_free(client, "a") and is_free(client, "b")


def test_closed_connection_releases(client: Client) -> None:
    with atomic():
        run_block(client.lock("a"))
        connections["default"].close()
        assert is_free(client)
        run_block(client.lock("a"))
        assert is_free(client)


def test_interrupted_commit_releases(client: Client) -> None:
    connection = connections["default"]
    with mock.patch.object(connection, "_commit", side_effect=KeyboardInterrupt):
        with pytest.raises(KeyboardInterrupt), atomic():
            run_block(client.lock("a"))
    assert is_free(client)


def test_killed_connection_releases(database: Database, client: Client) -> None:
    need_server(database)
    with pytest.raises(db.Error), atomic():
        run_block(client.lock("a"), deposit)
        driver = connections["default"].connection
        if database.is_postgres:
            database.execute("SELECT pg_terminate_backend(%s, 30000)", driver.info.backend_pid)
        else:
            database.execute("KILL %s", driver.thread_id())
    assert is_free(client)


@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_thread_that_ends_in_its_transaction_releases(client: Client) -> None:
    settings, kind = connections["default"].settings_dict, type(connections["default"])

    def abandon() -> None:
        connections["default"] = kind(settings)
        atomic().__enter__()
        run_block(client.lock("a"))

    def is_collected() -> bool:
        gc.collect()
        return is_free(client)

    thread = threading.Thread(target=abandon)
    thread.start()
    thread.join()
    wait_until(is_collected, "the lock is released")


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forked_child_keeps_nothing_for_the_transaction_of_its_parent() -> None:
    def child() -> None:
        client = FakeCluster().client()
        run_block(client.lock("a"))
        os._exit(0 if is_free(client) else 1)

    process = multiprocessing.get_context("fork").Process(target=child)
    with atomic():
        process.start()
        process.join(PATIENCE)
    process.kill()
    assert process.exitcode == 0


def test_connection_gets_its_methods_back(client: Client) -> None:
    connection = connections["default"]
    with mock.patch.object(connection, "commit", wraps=connection.commit) as commit:
        with atomic():
            run_block(client.lock("a"))
        assert connection.commit is commit and commit.call_count == 1
    assert not vars(connection).keys() & {
        "commit",
        "rollback",
        "close",
        "savepoint",
        "savepoint_commit",
        "savepoint_rollback",
    }
    with atomic():
        run_block(client.lock("a"))
    assert is_free(client)


def test_commit_leaves_a_lock_that_was_acquired_again(client: Client) -> None:
    lock = client.lock("a")
    with atomic():
        run_block(lock)
        lock.acquire()
    assert not is_free(client)
    lock.check()
    lock.release()
    assert is_free(client)


@pytest.mark.parametrize("was_kept", [False, True])
def test_commit_leaves_a_detached_lock(client: Client, was_kept: bool, short_limit: None) -> None:
    lock = client.lock("a")
    with atomic():
        if was_kept:
            run_block(lock)
        lock.acquire()
        token = lock.detach().token
        with pytest.raises(LockHeld):  # it belongs to the next step now
            run_block(lock)
    assert client.release_token("a", token).result()


# Losses.


def test_loss_after_the_block_is_only_logged(
    database: Database, fake: FakeCluster, caplog: pytest.LogCaptureFixture
) -> None:
    with mock.patch("semanode._runtime._spare_thread.reserve") as reserve, atomic():
        with fake.client().lock("a", on_lost=print) as lock:
            lost = lock.lost
            deposit()
        fake.lose("a")
        assert not lost.is_set()
    reserve.return_value.run.assert_not_called()  # it would start on_lost
    assert database.balances() == [1, 0]
    assert "lost before the end of its transaction" in caplog.text


def test_holder_sees_an_ordinary_release(client: Client, start: Any) -> None:
    with atomic():
        with client.lock("a") as lock:
            lost = lock.lost
            helper = start(lost.wait)
        assert helper.result(PATIENCE) is False
        assert start(lost.wait).result(PATIENCE) is False
        assert not lock.owned()
        with pytest.raises(NotHeld):
            lock.check()


def test_later_block_is_notified_of_its_loss(fake: FakeCluster) -> None:
    client, notified = fake.client(), threading.Event()
    with atomic():
        run_block(client.lock("a"))
        with pytest.raises(LockLost), client.lock("a", on_lost=lambda _: notified.set()) as lock:
            fake.lose("a")
            assert lock.lost.wait(PATIENCE) and notified.wait(PATIENCE)


def test_forced_release_in_an_unfenced_block_rolls_back(database: Database, client: Client, network: Network) -> None:
    with pytest.raises(LockLost), atomic(), client.lock("a"):
        deposit()
        network.expire("a")
    assert database.balances() == [0, 0]


def test_forced_release_in_a_fenced_block_commits(database: Database, client: Client, network: Network) -> None:
    with atomic(), client.lock("a") as lock, fenced_atomic(lock):
        deposit()
        network.expire("a")
    assert database.balances() == [1, 0]


def test_outage_at_the_end_of_the_block_commits(
    database: Database, client: Client, network: Network, skip_time: Any
) -> None:
    async def outlast_the_lease(call: str) -> None:
        network.before = no_fault
        skip_time(60)
        raise Unavailable("no leader")

    with atomic(), client.lock("a"):
        deposit()
        network.before = outlast_the_lease
    assert database.balances() == [1, 0]


def test_lapsed_lock_that_the_cluster_confirms_is_kept(client: Client, skip_time: Any) -> None:
    with atomic():
        with client.lock("a") as lock:
            skip_time(60)
            assert lock.lost.is_set()
        assert not is_free(client)
    assert is_free(client)


def test_lapsed_lock_without_a_confirmation_is_lost(client: Client, network: Network, skip_time: Any) -> None:
    with pytest.raises(LockLost), atomic(), client.lock("a"):
        network.before = cut("renew")
        skip_time(60)


@pytest.mark.parametrize("is_done", [False, True])
def test_revoked_lock_is_reported_and_kept(fake: FakeCluster, is_done: bool) -> None:
    client = fake.client()
    with atomic():
        with nullcontext() if is_done else pytest.raises(LockRevoked), client.lock("a") as lock:
            fake.revoke("a")
            if is_done:
                lock.mark_done()
        assert not is_free(client)
    assert is_free(client)


# The transaction takes the lock again.


def test_transaction_takes_the_lock_again(database: Database, client: Client) -> None:
    with atomic():
        tokens = {run_block(client.lock("a", wait=0), deposit) for _ in range(3)}
        assert len(tokens) == 1 and not is_free(client)
    assert database.balances() == [3, 0] and is_free(client)


def test_kept_lock_does_not_become_reentrant(client: Client) -> None:
    with atomic():
        run_block(client.lock("a"))
        with client.lock("a"), pytest.raises(SelfDeadlock):
            run_block(client.lock("a"))
        assert not is_free(client)


def test_other_thread_cannot_take_a_kept_lock(client: Client, start: Any) -> None:
    with atomic():
        run_block(client.lock("a"))
        assert start(atomic(lambda: client.lock("a").acquire(blocking=False))).result(PATIENCE) is False


def test_block_sees_only_its_own_names(client: Client) -> None:
    with atomic():
        with client.lock("a", also=[Part("runners", permits=4), "b"]) as lock:
            token, runner = lock.token, lock.part("runners")
        with client.lock("b", reentrant=True) as b, client.lock("a", shared=True), client.lock("a", shared=True):
            assert (b.name, b.hold.name, b.token, [part.name for part in b.parts]) == ("b", "b", token, ["b"])
            run_fenced(b)  # the check would reject the semaphore
        with client.lock("runners", permits=4, also=["a"]) as lock:
            assert (lock.parts[0], lock.slots, lock.hold.terms.also) == (runner, runner.slots, (Part("a"),))
        with client.lock("queue", one_of=["c", "b"]) as member:
            assert (member.name, member.token) == ("b", token)


def test_shared_name_of_a_kept_lock_serves_no_writer(client: Client) -> None:
    with atomic():
        run_block(client.lock("a", also=[Part("settings", shared=True)]))
        with pytest.raises(SelfDeadlock):
            run_block(client.lock("settings"))


def test_failed_entry_leaves_the_lock_kept(client: Client) -> None:
    with atomic():
        run_block(client.lock("a"))
        with client.lock("a"):
            current_lock()._entry().unused = True  # as when a signal interrupts the entry
        assert not is_free(client)


def test_throttle_admits_one_run(client: Client) -> None:
    job = client.once("a", at_least=60)(lambda: "ran")
    with atomic():
        assert [job(), job()] == ["ran", None]
        run_block(client.lock("b"))
        run_block(client.lock("b", at_least=60))
    assert not is_free(client, "a") and not is_free(client, "b")


def test_lock_with_less_than_half_of_at_most_is_acquired_again(client: Client, skip_time: Any) -> None:
    lock = client.lock("a", ttl=600, at_most=60)
    with atomic():
        first = run_block(lock)
        skip_time(5)
        assert run_block(lock) == first
        skip_time(26)
        second = run_block(lock)
        assert second > first
        assert run_block(client.lock("a", shared=True)) == second  # without a maximum, that of the kept lock counts
        assert not is_free(client)
        skip_time(31)
        assert run_block(client.lock("a")) > second


def test_pool_releases_a_kept_member_only_if_it_has_no_other(client: Client, skip_time: Any) -> None:
    def take(members: list[str]) -> str:
        with client.lock("pool", one_of=members, ttl=600, at_most=60) as lock:
            return lock.name

    with atomic():
        tokens = [run_block(client.lock(name, ttl=600, at_most=60)) for name in "ab"]
        skip_time(31)
        assert take(["a", "b", "c"]) == "c"
        assert [client.get(name).result().holders[0].token for name in "ab"] == tokens
        assert take(["a", "b"]) == "a"
        assert client.get("b").result().holders[0].token == tokens[1]


def test_lost_lock_is_acquired_again(fake: FakeCluster) -> None:
    lock = fake.client().lock("a")
    with atomic():
        first = run_block(lock)
        fake.lose("a")
        assert run_block(lock) > first


def test_overlapping_multi_lock_fails_before_its_block(client: Client) -> None:
    with atomic():
        run_block(client.lock("a", also=["b"]))
        with pytest.raises(SelfDeadlock, match="Django transaction keeps the lock.*same names"):
            run_block(client.lock("b", also=["c"]), pytest.fail)
        assert not is_free(client, "a") and is_free(client, "c")


def test_fenced_lock_gives_way_to_an_overlapping_one(database: Database, client: Client) -> None:
    with atomic():
        assert run_fenced(client.lock("a", also=["b"])) < run_fenced(client.lock("b", also=["c"]))
    assert database.balances() == [2, 0]


def test_undone_check_does_not_let_a_lock_give_way(client: Client) -> None:
    with atomic():
        with client.lock("a", also=["b"]) as lock, suppress(KeyError), fenced_atomic(lock):
            raise KeyError
        with pytest.raises(SelfDeadlock):
            run_block(client.lock("b", also=["c"]))


@pytest.mark.parametrize("earlier_check", [False, True])
def test_explicit_savepoint_undoes_only_later_checks(client: Client, earlier_check: bool) -> None:
    with atomic():
        if earlier_check:
            run_fenced(client.lock("earlier"))
        savepoint = connections["default"].savepoint()
        assert savepoint
        run_fenced(client.lock("a"))
        transaction.savepoint_rollback(savepoint)
        with pytest.raises(SelfDeadlock):
            run_block(client.lock("a", also=["b"]))
        run_block(client.lock("earlier", also=["c"]))


def test_released_savepoints_are_forgotten(client: Client) -> None:
    with atomic():
        run_fenced(client.lock("a"))
        with atomic():
            pass
        with suppress(KeyError), atomic():
            raise KeyError
        assert not vars(connections["default"])["_semanode_transaction"]._checks_before


def test_check_of_an_earlier_transaction_does_not_let_a_lock_give_way(client: Client) -> None:
    lock = client.lock("a", also=["b"])
    lock.acquire()
    with fenced_atomic(lock):
        pass
    with atomic():
        lock.release()
        with pytest.raises(SelfDeadlock):
            run_block(client.lock("b", also=["c"]))


def test_rollback_of_a_later_savepoint_leaves_the_check(client: Client) -> None:
    with atomic():
        run_fenced(client.lock("a", also=["b"]))
        with suppress(KeyError), atomic():
            raise KeyError
        run_fenced(client.lock("b", also=["c"]))


def test_locks_with_a_common_shared_name_are_all_kept(client: Client) -> None:
    with atomic():
        for name in "ab":
            run_block(client.lock(name, also=[Part("settings", shared=True)], at_least=0.001))
        assert [holder.finished for holder in client.get("settings").result().holders] == [False, False]


def test_other_client_and_event_loop_do_not_wait_for_their_own_thread(fake: FakeCluster) -> None:
    client = fake.client()

    async def take_async() -> None:
        async with client.lock("a", wait=PATIENCE):
            pass

    with atomic():
        run_block(client.lock("a"))
        with pytest.raises(SelfDeadlock, match="same client"):
            run_block(fake.client().lock("a", wait=PATIENCE))
        with pytest.raises(SelfDeadlock):
            asyncio.run(take_async())
        run_block(FakeCluster().client().lock("a"))  # the same name in another cluster


# Threads that a block has abandoned.


@pytest.mark.parametrize("first_to_end", ["thread", "transaction"])
def test_lock_is_kept_for_both_a_transaction_and_an_abandoned_thread(
    client: Client, database: Database, monkeypatch: pytest.MonkeyPatch, first_to_end: str
) -> None:
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # otherwise a task cannot have a transaction
    started, finish = threading.Event(), threading.Event()

    def step() -> None:
        started.set()
        finish.wait(PATIENCE)

    def end_thread(executor: ThreadPoolExecutor) -> None:
        finish.set()
        executor.shutdown()

    async def work(executor: ThreadPoolExecutor) -> None:
        with django_database(database), atomic():
            async with client.lock("a"):
                await asyncio.wait([asyncio.get_running_loop().run_in_executor(executor, step)], timeout=0.01)
            assert started.wait(PATIENCE)
            if first_to_end == "thread":
                end_thread(executor)
            assert not is_free(client)
        assert is_free(client) == (first_to_end == "thread")
        end_thread(executor)
        await client.wait_until_free("a", wait=PATIENCE)

    asyncio.run(work(ThreadPoolExecutor(1)))


def test_lock_of_a_cancelled_view_outlasts_the_transaction_of_its_thread(client: Client, database: Database) -> None:
    has_written, may_commit = threading.Event(), threading.Event()

    def write() -> None:
        with django_database(database), atomic():
            run_block(client.lock("b"), deposit)
            has_written.set()
            may_commit.wait(PATIENCE)

    async def view() -> None:
        async with client.lock("a"):
            task = asyncio.create_task(sync_to_async(write)())
            await eventually(has_written.is_set, "the thread has written")
            task.cancel()
        assert not is_free(client, "a") and not is_free(client, "b")
        may_commit.set()
        await client.wait_until_free("a", wait=PATIENCE)
        assert is_free(client, "b")

    asyncio.run(view())
    assert database.balances() == [1, 0]


# Waits.


@pytest.mark.parametrize("form", ["block", "acquire", "decorator", "synchronized", "multi-lock", "pool"])
def test_wait_in_a_transaction_is_limited(client: Client, short_limit: None, start: Any, form: str) -> None:
    holder = held_elsewhere(client, "a")
    waiter = start(atomic(lambda: FORMS[form](client, pytest.fail)))
    try:
        with pytest.raises(LockHeld, match=r"In a Django transaction, a wait ends after 0.05 s by default.*set wait"):
            waiter.result(PATIENCE)
    finally:
        holder.release()


def test_limit_is_50_seconds(client: Client) -> None:
    with mock.patch("semanode._blocks._pending.Deadline.after", side_effect=KeyError) as after:
        with suppress(KeyError), atomic():
            run_block(client.lock("a"))
    after.assert_called_once_with(50)


def test_outage_error_gives_the_reason_for_the_limit(client: Client, network: Network, short_limit: None) -> None:
    network.before = cut("acquire")
    with pytest.raises((Unavailable, OutcomeUnknown), match="In a Django transaction"), atomic():
        run_block(client.lock("a"))


def test_own_limit_is_not_attributed_to_the_transaction(client: Client) -> None:
    holder = held_elsewhere(client, "a")
    with pytest.raises(LockHeld) as raised, atomic():
        run_block(client.lock("a", wait=0.01))
    assert "Django" not in str(raised.value)
    holder.release()


def acquire_without_limit(client: Client) -> None:
    lock = client.lock("a")
    assert lock.acquire(timeout=-1)
    lock.release()


WAITS: dict[str, Callable[[Client], object]] = {
    "wait": atomic(lambda client: run_block(client.lock("a", wait=math.inf))),
    "timeout": atomic(acquire_without_limit),
    "no-transaction": lambda client: run_block(client.lock("a")),
}


@pytest.mark.parametrize("wait", WAITS)
def test_other_waits_outlast_the_limit(client: Client, short_limit: None, start: Any, wait: str) -> None:
    holder = held_elsewhere(client, "a")
    patient = start(lambda: WAITS[wait](client))
    try:
        wait_until(lambda: patient.done() or client.get("a").result().waiting, "the request waits")
        with pytest.raises(LockHeld):
            run_block(client.lock("a", wait=0.1))  # it began later, and lasts longer than the limit
        assert not patient.done()
    finally:
        holder.release()
    patient.result(PATIENCE)


def test_deadlock_with_a_row_ends(database: Database, client: Client, short_limit: None, start: Any) -> None:
    need_server(database)
    both = threading.Barrier(2, timeout=PATIENCE)

    @atomic
    def row_first() -> None:
        deposit(10)
        both.wait()
        run_block(client.lock("a"), pytest.fail)

    with atomic():
        run_block(client.lock("a"))
        other = start(row_first)
        both.wait()
        deposit()
    assert isinstance(other.exception(PATIENCE), LockHeld)
    assert database.balances() == [1, 0]


def test_deadlock_of_kept_locks_is_reported(client: Client, start: Any) -> None:
    both = threading.Barrier(2, timeout=PATIENCE)

    @atomic
    def take(first: str, second: str) -> None:
        run_block(client.lock(first))
        both.wait()
        run_block(client.lock(second))

    calls = [start(lambda: take("a", "b")), start(lambda: take("b", "a"))]
    try:
        wait_until(lambda: client.deadlocks().result(), "the deadlock is reported")
    finally:
        client.force_release("a", client.get("a").result().holders[0].token).result()
    assert [call.exception(PATIENCE) for call in calls] == [None, None]
