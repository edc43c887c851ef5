"""Lock.detach and Client.resume, which keep one lock across the steps of a workflow."""

import asyncio
import gc
import pickle
import sqlite3
import sys
from contextlib import closing, suppress
from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest
from scripted import ScriptedNode
from support import cut, eventually, held_elsewhere, no_fault, on_io_thread, output_of, wait_until

import semanode
from semanode import Client, InvalidRequest, LockLost, LockRevoked, Terms, fence
from semanode._backend import Renewal
from semanode._leases._lease import renewing
from semanode._runtime import _timeouts
from semanode.testing import FakeCluster


def detached(client, name="a", **options):
    lock = client.lock(name, **options)
    assert lock.acquire()
    return lock.detach().token


def is_free(client, name="a"):
    return client.get(name).result().free


async def detach(lock, form):
    return lock.detach() if form == "detach" else await lock.detach_async()


both_forms = pytest.mark.parametrize("form", ["detach", "detach_async"])


def advance_fence(lock):
    with closing(sqlite3.connect(":memory:")) as db:
        db.executescript(fence.SQLITE_SCHEMA + "; BEGIN IMMEDIATE")
        fence.advance(db, lock)


@pytest.fixture
def endings(network, monkeypatch):
    """The releases and undos that the client has sent."""
    calls = []

    async def record(*arguments):
        calls.append(arguments)

    monkeypatch.setattr(network, "release", record)
    monkeypatch.setattr(network, "undo", record)
    return calls


async def test_lock_is_renewed_only_during_steps():
    fake = FakeCluster()
    client = fake.client()
    lock = client.lock("a", owner="run 7", ttl=300)
    await lock.acquire_async()
    hold = await lock.detach_async()
    with pytest.raises(semanode.NotHeld):
        lock.release()
    assert not is_free(client)
    fake.advance(301)
    assert is_free(client)
    async with fake.client().resume("a", hold.token) as step:  # expired, but not reclaimed
        with client.resume("a", hold.token):
            pass
        fake.advance(3600)
        assert not is_free(client)
        assert (step.hold.owner, step.hold.timeout) == ("run 7", timedelta(minutes=5))
    fake.advance(301)
    assert is_free(client)


@pytest.mark.parametrize("fails", [False, True])
def test_end_of_step_leaves_full_ttl(client, network, fails):
    pass_time = partial(network.advance, timedelta(seconds=200))
    with suppress(KeyError), client.resume("a", detached(client, ttl=300)):
        on_io_thread(pass_time)
        client.close().result()
        if fails:
            raise KeyError
    on_io_thread(pass_time)
    assert not is_free(client)


@pytest.mark.parametrize("end", ["release", "reclaim", "revoke", "grace", "maximum"])
def test_step_does_not_start_after_lock_has_ended(end):
    fake = FakeCluster()
    client = fake.client()
    token = detached(client, at_least=20, at_most=100)
    {
        "release": lambda: client.release_token("a", token).result(),
        "reclaim": lambda: (fake.advance(31), detached(client)),
        "revoke": lambda: fake.revoke("a"),
        "grace": lambda: fake.revoke("a", grace=60),
        "maximum": lambda: fake.advance(101),
    }[end]()
    with pytest.raises(LockLost), client.resume("a", token):
        pytest.fail("the step ran")


@pytest.mark.parametrize(("end", "error"), [(FakeCluster.lose, LockLost), (FakeCluster.revoke, LockRevoked)])
async def test_every_resumer_is_notified(end, error):
    fake = FakeCluster()
    client = fake.client()
    token = detached(client)
    reported = []
    first = client.resume("a", token, on_lost=reported.append)
    first.acquire()
    with pytest.raises(error):
        async with client.resume("a", token) as second:
            end(fake, "a")
            assert first.lost and second.lost
            await asyncio.Event().wait()
    with pytest.raises(error):
        first.detach()
    await eventually(lambda: reported, "on_lost is called")
    assert is_free(client) == (error is LockLost)


def test_release_does_not_wait_for_other_resumer(client):
    token = detached(client)
    with pytest.raises(LockLost), client.resume("a", token):
        other = client.resume("a", token)
        other.acquire()
        other.release()
        assert is_free(client)


async def test_cancelled_step_ends_nothing(client, endings):
    lock = client.resume("a", detached(client))

    async def step():
        async with lock:
            await lock.to_thread(lambda: lock.lost.wait())

    for iterations in range(10):
        task = asyncio.create_task(step())
        for _ in range(iterations):
            is_free(client)  # lets the I/O thread advance while the task does not
            await asyncio.sleep(0)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
    assert not endings


def test_failed_start_ends_nothing(client, network, endings):
    token = detached(client, ttl=300)
    with pytest.raises(InvalidRequest, match="half the TTL"):
        client.resume("a", token, wind_down=151).acquire()
    client.revoke("a", token, grace=60).result()
    with pytest.raises(LockRevoked):
        client.resume("a", token, wind_down=150).acquire()
    network.before = cut("renew")
    with pytest.raises(semanode.Unavailable):
        client.resume("a", token).acquire()
    assert not endings


def test_collected_step_ends_nothing(client, endings):
    def step():
        with client.resume("a", detached(client)):
            yield

    cycle = [step()]
    cycle.append(cycle)
    next(cycle[0])
    del cycle
    gc.collect()
    client.close().result()
    assert not endings


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
def test_fork_and_exit_leave_lock_held(cluster, name):
    client = Client(cluster.endpoints)
    token = detached(client, name, ttl=600)
    script = f"""
        def step():
            with client.resume(name, {token}):
                yield
        unfinished = step()
        next(unfinished)
        with client.resume(name, {token}):
            if os.fork():
                os.wait()
            sys.exit()
    """
    assert output_of(script, cluster.endpoints, name) == ""
    assert client.release_token(name, token).result()


def test_slow_first_renewal_is_repeated(client, network, monkeypatch):
    token = detached(client, ttl=300)
    renew = semanode._resume.ResumedLock._renew

    async def slow_renew(*arguments):
        grant = await renew(*arguments)
        return replace(grant, since=grant.since - 400)

    monkeypatch.setattr(semanode._resume.ResumedLock, "_renew", slow_renew)
    with client.resume("a", token) as lock:
        lock.check()


@pytest.mark.parametrize("grace", [0, 60])
def test_revocation_at_last_renewal_is_a_warning(client, name, grace, caplog):
    with client.resume(name, detached(client, name, ttl=600)) as lock:
        client.revoke(name, lock.token, grace=grace).result()
    wait_until(lambda: f"{name!r} may not last" in caplog.text, "the warning")


def test_last_renewal_detects_recreated_cluster(client, network):
    with pytest.raises(LockLost, match="another grant"), client.resume("a", detached(client)):
        on_io_thread(network.__init__)
        on_io_thread(lambda: network.advance(timedelta(seconds=1)))
        detached(client, wait=0)


@both_forms
@pytest.mark.parametrize(("end", "error"), [(FakeCluster.lose, LockLost), (FakeCluster.revoke, LockRevoked)])
async def test_mark_done_does_not_hide_failed_detach(form, end, error):
    fake = FakeCluster()
    lock = fake.client().lock("a")
    await lock.acquire_async()
    lock.mark_done()
    end(fake, "a")
    with pytest.raises(error):
        await detach(lock, form)


@both_forms
async def test_detach_after_mark_done_does_not_return_token_of_recreated_cluster(client, network, form):
    lock = client.lock("a", ttl=600)
    await lock.acquire_async()
    lock.mark_done()
    on_io_thread(network.__init__)
    on_io_thread(lambda: network.advance(timedelta(seconds=1)))
    other = held_elsewhere(Client(backend=network), "a", ttl=600)
    assert other.token == lock.token
    with pytest.raises(LockLost, match="another grant"):
        await detach(lock, form)
    other.release()  # raises if the detach has ended the other grant


@both_forms
async def test_detach_during_outage_warns_and_leaves_lock_to_next_step(client, network, name, form, endings, caplog):
    lock = client.lock(name, ttl=600)
    await lock.acquire_async()
    lock.mark_done()
    lease = lock._entry().lease
    network.before = cut("renew")
    hold = await detach(lock, form)
    await eventually(lambda: f"{name!r} may not last" in caplog.text, "the warning")
    assert on_io_thread(lambda: lease not in renewing)
    network.before = no_fault
    async with client.resume(name, hold.token) as step:
        step.check()
    assert not endings


def test_lock_in_use_cannot_be_detached(client):
    lock = client.lock("a", reentrant=True)
    with lock:
        with pytest.raises(InvalidRequest):
            lock.detach()
        lock.acquire()
        with pytest.raises(InvalidRequest):
            lock.detach()
        lock.release()
    assert is_free(client)


@pytest.mark.parametrize("error", [semanode.Denied, semanode.Unavailable])
def test_nested_resumes_count_once_in_deadlock_check(client, network, monkeypatch, error):
    async def get(*_):
        raise error("no read")

    token = detached(client, permits=2)
    detached(client, permits=2)
    monkeypatch.setattr(network, "get", get)
    with client.resume("a", token), client.resume("a", token):
        with pytest.raises(semanode.LockHeld) as held, client.lock("a", permits=2, wait=0):
            pass
        assert not isinstance(held.value, semanode.SelfDeadlock)
        with pytest.raises(semanode.SelfDeadlock):
            client.lock("a").acquire()


def test_pickled_lock_resumes_multi_lock_by_any_name(cluster, name):
    client = Client(cluster.endpoints)
    other = name + "/other"
    token = detached(client, name, also=[other])
    with pickle.loads(pickle.dumps(client.resume(other, token))) as lock:
        assert (lock.token, [part.name for part in lock.parts]) == (token, [other, name])
        advance_fence(lock)


@pytest.mark.parametrize("mode", [{"permits": 4, "weight": 2}, {"shared": True}], ids=["semaphore", "shared"])
def test_first_of_several_holders_is_not_exclusive(cluster, name, mode):
    client = Client(cluster.endpoints)
    token = detached(client, name, **mode)
    assert client.touch_token(name, token).result().terms == Terms(**mode)
    with client.resume(name, token) as lock, pytest.raises(InvalidRequest, match="can have several holders"):
        advance_fence(lock)


GRANT_WITHOUT_MODE = 200, {"status": "ACQUIRED", "name": "a", "token": "7", "timeout": "3s", "slots": [0], "fence": "7"}


async def test_lock_of_unknown_mode_is_neither_resumed_nor_reported():
    async with ScriptedNode(GRANT_WITHOUT_MODE) as node, Client(node.address) as client:
        with pytest.raises(semanode.Upgrading, match="too old"):
            await client.touch_token("a", 7)
        with pytest.raises(semanode.Upgrading, match="too old"):
            await client.resume("a", 7).acquire_async()


async def test_renewal_of_a_lease_needs_no_mode():
    async with ScriptedNode(GRANT_WITHOUT_MODE) as node, Client(node.address) as client:
        hold = await client._session().backend.renew("a", 7, renewal=Renewal())
        assert hold.token == 7


def test_step_survives_failover(cluster, name):
    client = Client(cluster.endpoints)
    token = detached(client, name, ttl=15)
    with client.resume(name, token) as lock:
        cluster.kill(cluster.leader())
        before = lock.hold.expires_at
        wait_until(lambda: lock.hold.expires_at != before, "the new leader renews the lock")
        lock.check()
    assert client.release_token(name, token).result()


@pytest.mark.parametrize("end", ["release", "detach"])
def test_warning_names_frozen_node(cluster, name, end, monkeypatch, caplog):
    monkeypatch.setattr(_timeouts, "LAST_RENEWAL_TIME", 1)
    monkeypatch.setattr(_timeouts, "MAX_RELEASE_TIME", 1)
    leader = cluster.leader()
    follower = next(id for id in cluster.addresses if id != leader)
    address = cluster.addresses[follower]
    lock = Client(address).lock(name)
    lock.acquire()
    cluster.pause(follower)
    getattr(lock, end)()
    wait_until(lambda: f"{address}: no response in time" in caplog.text, "the warning names the node")
