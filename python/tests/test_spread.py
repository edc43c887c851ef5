"""Client.spread. Most tests use virtual time and therefore async work. The others run both forms of work."""

import asyncio
import itertools
import json
import logging
import os
import socket
import statistics
import sys
import threading
from collections import Counter
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from support import PATIENCE, eventually, output_of
from test_environments import PATCHES
from virtual import NEVER, FakeNode, connected, in_virtual_time, now, success

import semanode
from semanode import _assignment, _group, _process_tag
from semanode._blocked_loop import warn_while_blocked
from semanode._fake._memory import Memory
from semanode._process_tag import ProcessTag
from semanode._runtime import _log, _timeouts
from semanode.testing import FakeCluster

VECTOR = json.loads((Path(__file__).parents[2] / "tests/conformance" / "spread.json").read_text("utf-8"))
SHARDS = [str(number) for number in range(12)]
TTL = 10
SETTLE = 5
"""Seconds after which a join or a close has taken effect."""
NO_PROCESS = 999_999_999
"""A process ID above the limit of every system."""


@pytest.mark.parametrize("case", VECTOR["assignments"], ids=lambda case: case["name"])
def test_assignment_matches_shared_cases(client, case):
    worker = client.spread("a", case["shards"], print)
    worker.close()
    assert _assignment.group_name("a", worker._shards) == "a/groups/" + case["group"]
    expected = {member: set(share) for member, share in case["shares"].items()}
    assert _assignment.assign(worker._shards, set(expected)) == expected


def test_member_owners_match_shared_cases():
    for case in VECTOR["members"]:
        assert _assignment.member_owner(case["owner"], case["key"]) == case["member"]


@pytest.mark.parametrize("case", VECTOR["processes"], ids=lambda case: case["owner"])
def test_process_tags_match_shared_cases(case):
    tag = _process_tag.parse(case["owner"])
    if case["host"] is None:
        assert tag is None
    else:
        assert tag == ProcessTag(int(case["host"], 16), case["pid"], int(case["nonce"], 16))
        assert case["owner"].endswith(str(tag))


@pytest.mark.parametrize("case", VECTOR["hosts"], ids=lambda case: case["name"])
def test_host_checksums_match_shared_cases(case, monkeypatch):
    monkeypatch.setattr(socket, "gethostname", lambda: case["name"])
    monkeypatch.setattr(_process_tag, "_own", {})
    assert str(_process_tag.own()).startswith(f"@{case['checksum']}.{os.getpid()}.")


@pytest.mark.parametrize("error", [PermissionError(), RuntimeError("rejected by an audit hook")])
def test_process_exists_if_the_check_fails(error, monkeypatch):
    monkeypatch.setattr(os, "kill", Mock(side_effect=error))
    assert not ProcessTag(1, 2, 3).has_outlived(ProcessTag(1, NO_PROCESS, 3))


@pytest.mark.parametrize(("platform", "calls"), [("linux", [((NO_PROCESS, 0),)]), ("win32", [])])
def test_check_of_a_process_delivers_no_signal(platform, calls, monkeypatch):
    monkeypatch.setattr(_process_tag, "sys", SimpleNamespace(platform=platform))
    monkeypatch.setattr(os, "kill", Mock())
    assert not ProcessTag(1, 2, 3).has_outlived(ProcessTag(1, NO_PROCESS, 3))
    assert ProcessTag(1, 2, 3).has_outlived(ProcessTag(1, 2, 4))
    assert os.kill.call_args_list == calls


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"shards": []}, "1 to 1000"),
        ({"shards": map(str, range(1001))}, "1 to 1000"),
        ({"shards": "abc"}, "list of names"),
        ({"shards": None}, "list of names"),
        ({"shards": ["a", 7]}, "the shard 7 must be a str"),
        ({"shards": ["a", ""]}, "shard ''"),
        ({"shards": ["a", "b\n"], "name": "n" * 100}, r"shard 'b\\n'"),
        ({"shards": ["\ud800"]}, r"shard '\\ud800'"),
        ({"shards": ["é" * 252]}, "shard 'éé"),
        ({"name": ""}, "invalid name"),
        ({"name": "n" * 488}, "too long"),
        ({"owner": "o" * 257}, "invalid owner"),
        ({"ttl": 0.01}, "TTL"),
        ({"at_least": -1}, "at_least"),
        ({"wind_down": 16}, "wind_down"),
        ({"work": lambda shard, lock: (yield)}, "work must be"),
        *[({key: 2}, f"remove {key}") for key in ("wait", "permits", "weight", "shared", "one_of", "also")],
    ],
)
def test_invalid_argument_is_rejected_before_the_start(client, network, arguments, message):
    with pytest.raises(semanode.InvalidRequest, match=message):
        client.spread(**{"name": "a", "shards": SHARDS, "work": print, **arguments})
    assert not network.attempts


def test_worker_only_starts_closes_and_waits():
    public = {name for name in dir(semanode.ShardWorker) if not name.startswith("_")}
    assert public == {"start", "close", "wait", "wait_async"}
    assert not issubclass(semanode.ShardWorker, semanode.Election)


# In virtual time.


class Link:
    """One worker's connection to a cluster in memory. `fault` runs before each call, and may return its result."""

    def __init__(self, memory):
        self._memory = memory
        self.fault = lambda operation, name: None
        self.calls = []

    def __getattr__(self, attribute):
        method = getattr(self._memory, attribute)
        if attribute not in ("acquire", "undo", "renew", "release", "get"):
            return method

        async def call(target, *args, **options):
            operation = "stale" if options.get("stale") else attribute
            name = getattr(target, "name", target)
            self.calls.append((now(), operation, name))
            await asyncio.sleep(WRITE_TIME if operation in ("acquire", "renew") else 0.001)
            result = self.fault(operation, name)
            if result is FROZEN:
                await asyncio.Event().wait()
            return result or await method(target, *args, **options)

        return call

    def times(self, operation, part):
        return [at for at, called, name in self.calls if called == operation and part in name]


FROZEN = object()
WRITE_TIME = 0.1
"""The seconds that an acquire or renewal takes. The client repeats a failed one without a pause."""


def failing(*operations, part="", kind=semanode.Unavailable):
    def fault(operation, name):
        if operation in operations and part in name:
            raise kind("injected")

    return fault


class Replica:
    """A worker whose work runs until it is notified, and then until `may_return` is set."""

    def __init__(self, memory, shards=SHARDS, ttl=TTL, **options):
        self.link = Link(memory)
        self.running = Counter()
        self.starts = []
        self.may_return = asyncio.Event()
        self.may_return.set()
        self.worker = semanode.Client(backend=self.link).spread("a", shards, self.work, ttl=ttl, **options).start()

    async def work(self, shard, lock):
        self.starts.append((now(), shard))
        self.running[shard] += 1
        try:
            await asyncio.Event().wait()
        finally:
            await self.may_return.wait()
            self.running -= Counter([shard])


@pytest.fixture
def memory(monkeypatch):
    """Also computes assignments without a thread, for which the virtual clock would not wait."""
    monkeypatch.setattr(_group, "_native", SimpleNamespace(start_thread=lambda function: function()))
    return Memory


def sizes(*replicas):
    """Return the number of shards of each replica, after checking that each shard runs exactly once."""
    assert sum((replica.running for replica in replicas), Counter()) == Counter(SHARDS)
    return sorted(len(replica.running) for replica in replicas)


async def settled(cluster, count, **options):
    replicas = [Replica(cluster, **options) for _ in range(count)]
    await asyncio.sleep(SETTLE)
    return replicas


def times_of(warnings, text):
    return [at for at, message in warnings if text in message]


def gaps(times):
    return {round(later - earlier) for earlier, later in itertools.pairwise(times)}


@in_virtual_time
async def test_workers_that_start_together_take_even_shares_and_keep_them(memory, warnings):
    cluster = memory()
    replicas = []
    for _ in range(5):
        replicas.append(Replica(cluster, SHARDS * 2, owner="é" * 128))
        await asyncio.sleep(0.2)
    await asyncio.sleep(5 * TTL)
    assert sizes(*replicas) == [2, 2, 2, 3, 3]
    assert sum(len(replica.starts) for replica in replicas) == len(SHARDS)
    assert (await cluster.get("a/shards/7", 0)).holders[0].owner == "é" * 128
    assert not warnings


@in_virtual_time
async def test_shards_move_after_a_join_and_a_close(memory, warnings):
    cluster = memory()
    first, second = await settled(cluster, 2)
    [third] = await settled(cluster, 1)
    assert sizes(first, second, third) == [4, 4, 4]
    await first.worker.close()
    assert not first.running
    await asyncio.sleep(2.5)
    assert sizes(second, third) == [6, 6]
    assert not warnings


@in_virtual_time
async def test_shards_move_after_a_crash_and_return_after_the_rejoin(memory):
    survivor, victim = await settled(memory(), 2)
    victim.link.fault = failing("acquire", "undo", "renew", "release", "get", "stale")
    await asyncio.sleep(TTL + 2)
    assert sizes(survivor, victim) == [0, 12]
    victim.link.fault = failing()
    await asyncio.sleep(3 * TTL)
    assert sizes(survivor, victim) == [6, 6]


@in_virtual_time
async def test_shard_that_only_a_canary_knows_gets_a_worker(memory):
    cluster = memory()
    old = await settled(cluster, 2)
    shards = [*SHARDS, "new/1"]
    canary = Replica(cluster, shards)
    shards.clear()  # the worker has a copy
    await asyncio.sleep(SETTLE)
    assert canary.running == Counter(["new/1"])
    assert sizes(*old) == [6, 6]


@in_virtual_time
async def test_work_continues_until_a_successor_waits(memory):
    cluster = memory()
    [first] = await settled(cluster, 1)
    second = Replica(cluster)
    second.link.fault = failing("acquire", part="/shards/")
    await asyncio.sleep(2 * TTL)
    assert len(first.starts) == 12 and sizes(first, second) == [0, 12]
    second.link.fault = failing()
    await asyncio.sleep(2 * TTL)
    assert sizes(first, second) == [6, 6]


@in_virtual_time
async def test_worker_without_membership_starts_no_work(memory):
    cluster = memory()
    [replica] = await settled(cluster, 1, shards=["x"])
    replica.link.fault = failing("acquire", "renew", part="/workers/")
    await asyncio.sleep(2 * TTL)
    assert replica.running
    replica.may_return.clear()
    cluster.lose("a/shards/x")
    await asyncio.sleep(TTL)
    replica.may_return.set()
    await asyncio.sleep(TTL)
    assert not replica.running and len(replica.starts) == 1


@pytest.mark.parametrize("loses_membership", [False, True])
@pytest.mark.parametrize("cause", ["lost", "revoked", "at_most"])
@in_virtual_time
async def test_hung_work_is_never_called_twice_and_causes_a_warning_per_ttl(memory, warnings, cause, loses_membership):
    cluster = memory()
    [replica] = await settled(cluster, 1, shards=["x"], at_most=TTL if cause == "at_most" else None)
    replica.may_return.clear()
    if cause == "lost":
        cluster.lose("a/shards/x")
    elif cause == "revoked":
        await semanode.Client(backend=cluster).revoke(
            "a/shards/x", (await cluster.get("a/shards/x", 0)).holders[0].token
        )
    if loses_membership:
        replica.link.fault = failing("acquire", "renew", part="/workers/")
    await asyncio.sleep(3 * TTL)
    replica.link.fault = failing()
    await asyncio.sleep(3 * TTL)
    replica.may_return.set()
    assert len(replica.starts) == 1
    await asyncio.sleep(2 * TTL)
    assert len(replica.starts) > 1
    times = times_of(warnings, "shard 'a/shards/x': the work has not stopped")
    assert len(times) == 5 and gaps(times) == {TTL}


@in_virtual_time
async def test_warning_of_hung_work_continues_during_a_blocked_read_and_after_close(memory, warnings):
    cluster = memory()
    [replica] = await settled(cluster, 1, shards=["x"])
    replica.may_return.clear()
    replica.link.fault = lambda operation, name: FROZEN if operation in ("get", "stale") else None
    cluster.lose("a/shards/x")
    await asyncio.sleep(3 * TTL)
    await replica.worker.close()
    await asyncio.sleep(TTL)
    replica.may_return.set()
    await replica.worker.wait_async()
    assert len(times_of(warnings, "the work has not stopped")) == 5
    assert len(times_of(warnings, "worker 'a': work has not stopped after close")) == 1


@in_virtual_time
async def test_closed_worker_leaves_at_once_and_keeps_each_lock_until_its_work_returns(memory):
    cluster = memory()
    leaving, staying = await settled(cluster, 2)
    leaving.may_return.clear()
    start = now()
    await leaving.worker.close()
    assert round(now() - start) == _timeouts.RESIGN_PATIENCE
    assert sizes(leaving, staying) == [6, 6]
    for shard in leaving.running:
        assert (await cluster.get(f"a/shards/{shard}", 0)).waiting == 1
    leaving.may_return.set()
    await leaving.worker.wait_async()
    await asyncio.sleep(0.5)
    assert sizes(leaving, staying) == [0, 12]


@pytest.mark.parametrize("error", [None, OSError("the work failed"), semanode.Denied("not the worker's own error")])
@in_virtual_time
async def test_work_that_ends_is_repeated_once_per_second(memory, warnings, error):
    starts = []

    async def work(shard, lock):
        starts.append(now())
        if error:
            raise error

    async with semanode.Client(backend=memory()).spread("a", ["x"], work):
        await asyncio.sleep(5.5)
    assert len(starts) == 5 and gaps(starts) == {1}
    assert [text for _, text in warnings] == ["shard 'a/shards/x': work has failed"] * (5 if error else 0)


@in_virtual_time
async def test_wind_down_and_on_lost_apply_to_the_shards_only(memory, warnings):
    losses = []
    [replica] = await settled(memory(), 1, shards=["x"], wind_down=4, on_lost=losses.append)
    await asyncio.sleep(TTL)
    replica.link.fault = failing("renew", "acquire")
    last_renewal = {part: replica.link.times("renew", part)[-1] for part in ("/shards/", "/workers/")}
    await asyncio.sleep(TTL)
    [shard_lost] = times_of(warnings, "shard 'a/shards/x': lock lost: ")
    [membership_lost] = times_of(warnings, "its membership in the group was lost")
    assert 5 < shard_lost - last_renewal["/shards/"] <= TTL - 4
    assert 9 < membership_lost - last_renewal["/workers/"] <= TTL
    assert all(loss.name == "a/shards/x" for loss in losses)


@in_virtual_time
async def test_idle_worker_makes_one_linearizable_read_per_ttl(memory):
    [replica] = await settled(memory(), 1)
    await asyncio.sleep(5 * TTL)
    _before_join, *linearizable = replica.link.times("get", "")
    stale = replica.link.times("stale", "")
    joined = replica.link.times("acquire", "/workers/")[-1] + WRITE_TIME
    assert round(linearizable[0] - joined, 3) == 1 and linearizable[0] < stale[0]
    assert len(linearizable) == 6 and gaps(linearizable) == {TTL}
    assert gaps(sorted(linearizable + stale)) == {1}


@in_virtual_time
async def test_wrong_stale_read_moves_nothing(memory):
    cluster = memory()
    first, second = await settled(cluster, 2)
    empty = await cluster.get("unused", 0)
    first.link.fault = lambda operation, name: empty if operation == "stale" else None
    await asyncio.sleep(2 * TTL)
    assert sizes(first, second) == [6, 6]
    assert len({name for _, operation, name in first.link.calls if operation == "acquire"}) == 1 + 6


@in_virtual_time
async def test_lagging_node_delays_a_change_by_at_most_one_ttl(memory):
    cluster = memory()
    first, second = await settled(cluster, 2)
    old = await cluster.get(_assignment.group_name("a", SHARDS), 0)
    first.link.fault = lambda operation, name: old if operation == "stale" else None
    await second.worker.close()
    await asyncio.sleep(TTL)
    assert sizes(first) == [12]


@pytest.mark.parametrize("kind", [semanode.Unavailable, semanode.Unauthenticated])
@in_virtual_time
async def test_failed_reads_keep_the_share_and_cause_a_warning_per_ttl(memory, warnings, kind):
    first, second = await settled(memory(), 2)
    first.link.fault = failing("get", "stale", kind=kind)
    await asyncio.sleep(3 * TTL)
    assert sizes(first, second) == [6, 6] and len(first.starts) == 6
    times = times_of(warnings, "worker 'a': a read failed")
    assert len(times) == 3 and gaps(times) == {TTL}


@in_virtual_time
async def test_rejected_credentials_end_only_a_worker_that_has_not_joined(memory):
    cluster = memory()
    member, newcomer = Replica(cluster), Replica(cluster)
    member.link.fault = failing("acquire", part="/shards/", kind=semanode.Unauthenticated)
    newcomer.link.fault = failing("acquire", kind=semanode.Unauthenticated)
    with pytest.raises(semanode.Unauthenticated):
        await newcomer.worker.wait_async()
    await asyncio.sleep(SETTLE)
    member.link.fault = failing()
    await asyncio.sleep(SETTLE)
    assert sizes(member) == [12]


# Restarts after a crash.

CRASHED = "worker 'a': a worker on this host seems to have crashed soon after its start, joining after its TTL: "
needs_signal_0 = pytest.mark.skipif(sys.platform == "win32", reason="Windows detects only a repeated process ID")


def earlier_process(**changes):
    """Return the tag of an earlier process with this one's host and ID, as in a container."""
    own = _process_tag.own()
    return replace(own, nonce=own.nonce ^ 1, **changes)


class SilentMember:
    """A member of the group that renews only when the test does so."""

    def __init__(self, cluster, tag, ttl=TTL):
        self.owner = f"old#key{tag}"
        self._client = semanode.Client(backend=cluster)
        self._lock = self._client.lock(_assignment.group_name("a", SHARDS), owner=self.owner, ttl=ttl, permits=100)

    async def join(self):
        await self._lock.acquire_async()
        self._token = (await self._lock.detach_async()).token
        return self

    async def renew_after(self, seconds):
        await asyncio.sleep(seconds)
        await self._client.touch_token(self._lock.name, self._token)


async def join_delay(replica):
    """Return the rounded seconds from now until the replica's first request to join."""
    start = now()
    while not (times := replica.link.times("acquire", "/workers/")):
        await asyncio.sleep(0.1)
    return round(times[0] - start)


@pytest.mark.parametrize(
    ("tag", "waits"),
    [
        pytest.param(earlier_process, True, id="same PID"),
        pytest.param(lambda: earlier_process(pid=NO_PROCESS), True, id="ended process", marks=needs_signal_0),
        pytest.param(lambda: earlier_process(pid=os.getppid()), False, id="running process"),
        pytest.param(lambda: earlier_process(host=_process_tag.own().host ^ 1), False, id="other host"),
        pytest.param(_process_tag.own, False, id="this process"),
        pytest.param(lambda: "", False, id="no tag"),
    ],
)
@in_virtual_time
async def test_restart_waits_only_for_a_member_that_crashed_on_its_host(memory, warnings, tag, waits):
    cluster = memory()
    await settled(cluster, 1)
    member = await SilentMember(cluster, tag()).join()
    await asyncio.sleep(3.5)
    assert await join_delay(Replica(cluster)) == (7 if waits else 0)
    assert [text for _, text in warnings] == ([CRASHED + member.owner] if waits else [])


@pytest.mark.parametrize("reason", ["long life", "expired", "no other member", "no host name"])
@in_virtual_time
async def test_restart_joins_at_once(memory, warnings, monkeypatch, reason):
    cluster = memory()
    if reason != "no other member":
        await settled(cluster, 1)
    member = await SilentMember(cluster, earlier_process()).join()
    if reason == "long life":
        await member.renew_after(0.6 * TTL)
        await member.renew_after(0.6 * TTL)
    elif reason == "expired":
        await asyncio.sleep(TTL + 1)
    elif reason == "no host name":
        monkeypatch.setattr(socket, "gethostname", lambda: "")
        monkeypatch.setattr(_process_tag, "_own", {})
    assert await join_delay(Replica(cluster)) == 0
    assert not warnings


@pytest.mark.parametrize(
    ("event", "delay"), [("none", TTL - 2), ("renewal", 1), ("last other leaves", 1), ("failed read", 1)]
)
@in_virtual_time
async def test_wait_for_a_crashed_member_ends(memory, event, delay):
    cluster = memory()
    [healthy] = await settled(cluster, 1)
    member = await SilentMember(cluster, earlier_process(), ttl=10 * TTL).join()
    replica = Replica(cluster)
    await asyncio.sleep(2.25)
    if event == "renewal":
        await member.renew_after(0)
    elif event == "last other leaves":
        await healthy.worker.close()
    elif event == "failed read":
        replica.link.fault = failing("get")
    assert await join_delay(replica) == delay


@in_virtual_time
async def test_close_ends_the_wait_for_a_crashed_member_at_once(memory):
    cluster = memory()
    await settled(cluster, 1)
    await SilentMember(cluster, earlier_process()).join()
    replica = Replica(cluster)
    await asyncio.sleep(2.5)
    start = now()
    await replica.worker.close()
    await replica.worker.wait_async()
    assert now() == start and not replica.link.times("acquire", "")


@in_virtual_time
async def test_crash_loop_costs_about_one_share(memory):
    cluster = memory()
    healthy = await settled(cluster, 3)
    served = []
    end = now() + 5 * TTL
    while now() < end:
        _process_tag._own.clear()  # the next worker gets another nonce, as in a new process
        replica = Replica(cluster)
        while not replica.running:
            await asyncio.sleep(0.5)
            served.append(sum(len(other.running) for other in healthy))
        replica.link.fault = failing("acquire", "undo", "renew", "release", "get", "stale")
    assert statistics.mean(served) >= 0.7 * len(SHARDS)


@in_virtual_time
async def test_blocked_read_delays_the_join_only_briefly(memory):
    replica = Replica(memory())
    replica.link.fault = lambda operation, name: FROZEN if operation == "get" else None
    assert await join_delay(replica) == _timeouts.RESTART_READ_TIME


@in_virtual_time
async def test_outage_at_the_start_is_reported_in_time(warnings):
    async def work(shard, lock):
        pass

    async with connected(FakeNode(lambda *_: success(0), handshake=NEVER)) as backend:
        async with semanode.Client(backend=backend).spread("a", SHARDS, work):
            await asyncio.sleep(SETTLE)
            assert [round(at) for at, _ in warnings] == [_timeouts.FIRST_CONTACT_TIME]


@in_virtual_time
async def test_member_names_its_process_even_with_the_longest_owner(memory):
    cluster = memory()
    await settled(cluster, 1, owner="o" * 256)
    [member] = (await cluster.get(_assignment.group_name("a", SHARDS), 0)).holders
    assert _process_tag.parse(member.owner) == _process_tag.own()


# Warnings of shards that do no work.


@pytest.mark.parametrize(("ttl", "at_least", "patience"), [(TTL, 0, 3 * TTL), (TTL, 20, 50), (0.5, 0, 3)])
@in_virtual_time
async def test_long_wait_for_a_shard_names_its_holder(memory, warnings, ttl, at_least, patience):
    cluster = memory()
    await settled(cluster, 1, shards=["x", "y"], owner="old")
    replica = Replica(cluster, ["x", "y", "z"], ttl=ttl, at_least=at_least)
    await asyncio.sleep(3 * patience + 2.5)
    text = "worker 'a': still waiting for 2 of its shards, such as 'a/shards/x', whose holder old has another list or hangs"
    times = times_of(warnings, text)
    assert len(times) == len(warnings) == 3 and gaps(times) == {patience}
    assert round(times[0] - replica.link.times("acquire", "/shards/x")[0]) == patience


@in_virtual_time
async def test_long_wait_for_a_free_shard_blames_no_holder(memory, warnings):
    replica = Replica(memory())
    replica.link.fault = lambda operation, name: FROZEN if operation == "acquire" and "/shards/" in name else None
    await asyncio.sleep(5 * TTL)
    assert replica.link.times("get", "/shards/") and not warnings


class BlockableLoop:
    """Stands for the program's event loop, which in virtual time is also the I/O thread."""

    def __init__(self):
        self.may_run = asyncio.Event()
        self.closed = False
        self._tasks = []

    def is_closed(self):
        return self.closed

    def call_soon_threadsafe(self, callback, *args):
        async def call():
            await self.may_run.wait()
            callback(*args)

        if self.closed:
            raise RuntimeError("Event loop is closed")
        self._tasks.append(asyncio.create_task(call()))


@in_virtual_time
async def test_blocked_loop_causes_a_warning_per_ttl_until_it_runs_or_closes(warnings):
    loop = BlockableLoop()
    watcher = asyncio.create_task(warn_while_blocked(loop, "a", TTL))
    for blocked, running in [(0.9, 2.6), (3.7, 2.5)]:
        loop.may_run.clear()
        await asyncio.sleep(blocked * TTL)
        loop.may_run.set()
        await asyncio.sleep(running * TTL)
    loop.may_run.clear()
    await asyncio.sleep(0.5 * TTL)
    loop.closed = True
    await watcher
    assert [round(at / TTL) for at, _ in warnings] == [5, 6, 7]


# In real time, with threads and tasks.


@pytest.fixture
def short_intervals(monkeypatch):
    monkeypatch.setattr(_timeouts, "CAMPAIGN_INTERVAL", 0.02)
    monkeypatch.setattr(_timeouts, "SPREAD_INTERVAL", 0.02)


class Work:
    """Runs until it is notified."""

    def __init__(self, form):
        self.form = form
        self.run = getattr(self, form)
        self.on_start = lambda shard: None
        self.locks = {}

    def thread(self, shard, lock):
        self.locks[shard] = lock
        try:
            self.on_start(shard)
            lock.lost.wait()
        finally:
            del self.locks[shard]

    async def task(self, shard, lock):
        self.locks[shard] = lock
        try:
            self.on_start(shard)
            await asyncio.Event().wait()
        finally:
            del self.locks[shard]

    async def has(self, count):
        await eventually(lambda: len(self.locks) == count, f"{count} shards run")


@pytest.fixture(params=["thread", "task"])
def work(request, short_intervals):
    return Work(request.param)


@pytest.fixture
def errors(monkeypatch):
    """The text of each error about a worker. Unlike `caplog`, it has them without delay."""
    texts = []

    def log(level, message, *args, **_):
        if level == logging.ERROR and message.startswith(("worker", "shard")):
            texts.append(message % args)

    monkeypatch.setattr(_log, "log", log)
    return texts


async def ended(worker):
    async with asyncio.timeout(PATIENCE):
        await worker.wait_async()


async def held_names(client, prefix=""):
    return [lock.name async for lock in client.list(prefix)]


async def test_fake_cluster_spreads_shards_and_ends_their_locks(work):
    fake = FakeCluster()
    other = Work(work.form)
    async with fake.client().spread("a", SHARDS, work.run):
        await work.has(12)
        async with fake.client().spread("a", SHARDS, other.run):
            await other.has(6)
            fake.advance(3600)
            assert {*work.locks, *other.locks} == set(SHARDS)
        await work.has(12)
        for end in fake.lose, fake.revoke:
            lock = work.locks["7"]
            end("a/shards/7")
            await eventually(lambda lock=lock: work.locks.get("7", lock) is not lock, "the shard restarts")
    assert not work.locks and not await held_names(fake.client())


@pytest.mark.parametrize("closes", ["worker", "client"])
async def test_close_inside_work_does_not_wait(client, work, closes, monkeypatch):
    monkeypatch.setattr(_timeouts, "RESIGN_PATIENCE", 3600)
    worker = client.spread("a", SHARDS, work.run)
    close = worker.close if closes == "worker" else partial(client.close, wait=None)
    work.on_start = lambda shard: shard == "7" and close().result()
    await ended(worker.start())
    assert not work.locks and not await held_names(client)


async def test_closing_client_closes_its_workers(client, work):
    worker = client.spread("a", SHARDS, work.run).start()
    await work.has(12)
    await client.close(wait=PATIENCE)
    assert not work.locks and not await held_names(client)
    await ended(worker)


async def test_close_at_any_moment_leaves_nothing_held(client, work, monkeypatch):
    monkeypatch.setattr(_timeouts, "SPREAD_INTERVAL", 0)
    for steps in range(15):
        async with client.spread("a", SHARDS, work.run) as worker:
            for _ in range(steps):
                await client.get("a")
        await ended(worker)
        assert not work.locks and not await held_names(client)


def test_end_of_event_loop_stops_work_and_leaves(client, short_intervals):
    work = Work("task")

    async def main():
        client.spread("a", SHARDS, work.run).start()
        await work.has(12)

    asyncio.run(main())
    assert not work.locks and not list(client.list())


async def test_worker_warns_while_its_loop_is_blocked_and_stays_in_its_group(client, short_intervals, monkeypatch):
    warned = threading.Event()
    monkeypatch.setattr(_log, "log", lambda level, text, *args, **_: "event loop is blocked" in text and warned.set())
    work = Work("task")
    async with client.spread("a", ["x"], work.run, ttl=1):
        await work.has(1)
        assert warned.wait(PATIENCE)
        assert len(list(client.list("a/workers/"))) == 1


async def test_restart_waits_until_the_crashed_member_is_gone(client, work, caplog):
    group = partial(client.lock, _assignment.group_name("a", SHARDS), permits=100)
    async with group(owner="healthy"):
        async with group(owner=f"old#key{earlier_process()}"):
            worker = client.spread("a", SHARDS, work.run).start()
            await eventually(lambda: CRASHED in caplog.text, "the worker warns")
            assert not work.locks
        async with worker:
            await work.has(6)


async def test_sys_exit_in_work_ends_the_worker(client, short_intervals, errors):
    work = Work("thread")
    work.on_start = lambda shard: sys.exit(3)
    with pytest.raises(SystemExit, match="3"):
        await ended(client.spread("a", SHARDS, work.run).start())
    assert errors == ["worker 'a': the worker has ended: 3"]
    assert not await held_names(client)


def test_misuse_is_reported(client, short_intervals):
    task = Work("task").run
    with pytest.raises(semanode.InvalidRequest, match="work is a coroutine function: start the worker in an event"):
        with client.spread("a", SHARDS, task):
            pass
    worker = client.spread("a", SHARDS, lambda shard, lock: task(shard, lock))
    with pytest.raises(semanode.InvalidRequest, match="the worker was not started"):
        worker.wait()
    with pytest.raises(semanode.InvalidRequest, match="work returned a coroutine"):
        worker.start().wait()
    with pytest.raises(semanode.InvalidRequest, match=r"call spread\(\) again"):
        worker.start()


async def test_renewals_proceed_while_the_assignment_is_computed(client, network, work, monkeypatch):
    computing, may_finish = threading.Event(), threading.Event()
    assign = _assignment.assign
    renewals = []

    def blocked_assign(shards, workers):
        computing.set()
        may_finish.wait(PATIENCE)
        computing.clear()
        return assign(shards, workers)

    async def count(call):
        if call == "renew" and computing.is_set():
            renewals.append(call)

    monkeypatch.setattr(_assignment, "assign", blocked_assign)
    network.after = count
    async with client.spread("a", SHARDS, work.run, ttl=0.5):
        await eventually(lambda: renewals and computing.is_set(), "a renewal succeeds during the assignment")
        may_finish.set()
        await work.has(12)


# With real nodes.


def restricted(cluster, identity):
    return semanode.Client(cluster.endpoints, ca=cluster.tls["ca"], token_file=cluster.directory / f"{identity}.token")


@pytest.mark.parametrize("identity", ["no-read", "no-shards"])
async def test_missing_permission_ends_the_worker(tls_cluster, work, identity, errors):
    async with restricted(tls_cluster, identity) as client:
        with pytest.raises(semanode.Denied):
            await ended(client.spread(identity, SHARDS, work.run).start())
    assert len(errors) == 1
    async with semanode.Client(tls_cluster.endpoints, **tls_cluster.tls) as operator:
        assert not await held_names(operator, identity)


async def test_shares_become_even_under_a_rate_limit(tls_cluster, monkeypatch):
    monkeypatch.setattr(_timeouts, "SPREAD_INTERVAL", 0.3)
    first, second = Work("thread"), Work("task")
    async with restricted(tls_cluster, "slow") as client:
        async with client.spread("slow", SHARDS[:8], first.run), client.spread("slow", SHARDS[:8], second.run):
            await eventually(lambda: len(first.locks) == len(second.locks) == 4, "the shares are even")


async def test_shard_over_the_quota_starts_when_there_is_capacity(tls_cluster, short_intervals, caplog):
    work = Work("thread")
    async with restricted(tls_cluster, "small") as client, client.lock("small/other") as other:
        async with client.spread("small", ["x", "y"], work.run):  # the membership counts twice
            await eventually(lambda: "shard 'small/shards/" in caplog.text, "the rejection is logged")
            await work.has(1)
            await client.release_token(other.name, other.token)
            await work.has(2)
        other.mark_done()


async def test_real_node_gets_stale_reads(cluster, name, short_intervals, monkeypatch):
    client = semanode.Client(cluster.endpoints)
    backend = client._session().backend
    send, answered = backend._send, set()

    async def record(call):
        result = await send(call)
        answered.add(call.fields.get("stale"))
        return result

    monkeypatch.setattr(backend, "_send", record)
    async with client, client.spread(name, ["x"], Work("task").run):
        await eventually(lambda: "true" in answered, "a stale read succeeds")


# In other processes.

SCRIPT = """
    semanode._runtime._timeouts.SPREAD_INTERVAL = 0.02
    running = []

    def work(shard, lock):
        running.append(lock)
        lock.lost.wait()
        for _ in range(5):
            client.get(name).result()
        running.remove(lock)

    def wait_for(count):
        while len(running) != count:
            time.sleep(0.01)

    worker = client.spread(name, ["x", "y"], work, ttl=600).start()
    wait_for(2)
"""


def test_exit_waits_for_cleanup_and_release(cluster, name):
    script = """
    semanode._runtime._io_thread.EXIT_PATIENCE = 30
    worker.close()
    """
    assert output_of(SCRIPT + script, cluster.endpoints, name) == ""
    assert not list(semanode.Client(cluster.endpoints).list(name))


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
def test_forked_child_does_not_close_the_worker_of_its_parent(cluster, name):
    script = """
    if not os.fork():
        worker.close().result()
        os._exit(0)
    os.wait()
    print(len(list(client.list(name + "/shards/"))), len(running))
    worker.close().result()
    """
    assert output_of(SCRIPT + script, cluster.endpoints, name) == "2 2"


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
def test_forked_child_has_its_own_process_tag():
    script = """
    from semanode._process_tag import own
    parent = own()
    if not os.fork():
        print(own().pid == os.getpid(), own().nonce != parent.nonce, own().has_outlived(parent), flush=True)
        os._exit(0)
    os.wait()
    print(own() == parent)
    """
    assert output_of(script).split() == ["True", "True", "False", "True"]


@pytest.mark.parametrize("library", PATCHES)
def test_shards_move_under_monkey_patching(library):
    pytest.importorskip(library)
    script = """
    moved = []
    with client.spread(name, ["x", "y"], lambda shard, lock: (moved.append(shard), lock.lost.wait())):
        while not moved:
            time.sleep(0.01)
        print(len(running))
    wait_for(2)
    worker.close().result()
    print(len(running))
    """
    assert output_of(SCRIPT + script, name="a", prelude=PATCHES[library]).split() == ["1", "0"]
