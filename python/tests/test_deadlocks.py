"""A waiting acquire declares its enclosing locks, and is notified of a suspected deadlock."""

import asyncio
import contextvars
import pickle
import sys
import threading
from contextlib import ExitStack
from pathlib import Path

import pytest
from nodes import Nodes
from support import PATIENCE, Network, eventually, held_elsewhere, on_io_thread, started, wait_until

import semanode
from semanode import DeadlockWaiter
from semanode._backend import Request
from semanode._leases import _nesting, _queue
from semanode._transport import _wire
from semanode.testing import FakeCluster


class Recording(Network):
    """Records the acquire requests and counts the polls for deadlocks."""

    def __init__(self) -> None:
        super().__init__()
        self.requests: list[Request] = []
        self.polls = 0
        self.may_poll = True

    async def acquire(self, request, *args):
        self.requests.append(request)
        return await super().acquire(request, *args)

    async def deadlocks(self, prefix):
        self.polls += 1
        if not self.may_poll:
            raise semanode.Denied("no permission to read")
        return await super().deadlocks(prefix)


@pytest.fixture
def network(monkeypatch: pytest.MonkeyPatch) -> Recording:
    monkeypatch.setattr(_nesting, "CHECK_INTERVAL", 0.01)
    monkeypatch.setattr(_queue, "STALL_TIME", 0.01)
    return Recording()


class Tasks:
    """Starts tasks that inherit no locks, and cancels them at the end of its block."""

    def __init__(self, client: semanode.Client) -> None:
        self._client = client
        self._tasks: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Tasks:
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def nest(self, *names: str, **options) -> None:
        """Start a task that nests these locks and keeps them. Return when it is about to request the last one."""
        ready = asyncio.Event()

        async def nest(first: str, *rest: str) -> None:
            if not rest:
                ready.set()
            async with self._client.lock(first, owner="ben", **options):
                await (nest(*rest) if rest else asyncio.Event().wait())

        self._tasks.append(asyncio.create_task(nest(*names), context=contextvars.Context()))
        await ready.wait()


async def test_request_declares_the_locks_of_its_context(network: Recording, client: semanode.Client) -> None:
    def declared() -> tuple[tuple[str, int], ...]:
        with client.lock("inner"):
            return network.requests[-1].under

    async with FakeCluster().client().lock("other cluster"), client.lock("a", also=["b"]):
        async with semanode.Client(backend=network).lock("c"):
            assert declared() == await asyncio.to_thread(declared) == (("a", 1), ("b", 1), ("c", 2))
            assert await asyncio.get_running_loop().run_in_executor(None, declared) == ()
            assert contextvars.Context().run(declared) == declared()  # it blocks the event loop of the holder
        assert declared() == (("a", 1), ("b", 1))
    assert declared() == ()


async def test_permits_from_acquire_are_not_declared(network: Recording, client: semanode.Client) -> None:
    async def declared() -> tuple[tuple[str, int], ...]:
        with client.lock("inner"):
            return network.requests[-1].under

    permit, multi = client.lock("pool", permits=3), client.lock("a", also=[semanode.Part("pool", permits=3)])
    assert await permit.acquire_async() and await multi.acquire_async()
    async with client.lock("pool", permits=3):
        assert await declared() == await asyncio.create_task(declared()) == (("a", 2), ("pool", 3))
    permit.release()
    multi.release()


def test_read_lock_is_declared_but_permit_only_in_a_block(network: Recording, client) -> None:
    permit, reader = client.lock("permit", permits=3), client.lock("reader", shared=True)
    assert permit.acquire() and reader.acquire()
    with client.lock("block", permits=3), client.lock("inner"):
        assert network.requests[-1].under == (("reader", 2), ("block", 3))
    permit.release()
    reader.release()


@pytest.mark.parametrize("between", ["reentrant", "other cluster"])
def test_deep_nesting_hides_no_lock(network: Recording, client: semanode.Client, between: str) -> None:
    elsewhere = FakeCluster().client()
    with client.lock("outer", also=["part"]), ExitStack() as stack:
        for i in range(100):
            lock = client.lock("tree", reentrant=True) if between == "reentrant" else elsewhere.lock(f"item/{i}")
            stack.enter_context(lock)
        with client.lock("inner"):
            assert network.requests[-1].under[:2] == (("outer", 1), ("part", 1))
        for name in "outer", "part":
            with pytest.raises(semanode.SelfDeadlock):
                client.lock(name).acquire(timeout=PATIENCE)


def test_acquire_creates_no_parts_for_the_other_locks_of_its_thread(client: semanode.Client, monkeypatch) -> None:
    examined = set()
    thread = threading.get_ident()
    parts = Request.parts.fget

    def record(request: Request) -> tuple[semanode.Part, ...]:
        if threading.get_ident() == thread:
            examined.add(request.name)
        return parts(request)

    with client.lock("a"), client.lock("b"):
        monkeypatch.setattr(Request, "parts", property(record))
        with client.lock("inner"):
            assert examined <= {"inner"}


def test_command_is_declared_only_if_this_cluster_has_its_lock(network: Recording, client, monkeypatch) -> None:
    locks = [held_elsewhere(client, name, owner="cron") for name in ("jobs/a", "b")]
    monkeypatch.setenv("SEMA_HOLDS", "jobs%2Fa/1/cron b/2/elsewhere c/3/cron malformed")
    with client.lock("inner"):
        assert network.requests[-1].under == (("jobs/a", 1),)
    for lock in locks:
        lock.release()


def test_header_keeps_the_innermost_locks() -> None:
    assert _wire.from_under((("a/b, ü", 1), ("c", 2))) == "1:a%2Fb%2C%20%C3%BC,2:c"
    assert _wire.from_under(tuple(("a", n) for n in range(40))) == ",".join(f"{n}:a" for n in range(8, 40))
    assert [entry[0] for entry in _wire.from_under(tuple(("/" * 512, n) for n in range(5))).split(",")] == ["3", "4"]


async def test_waiters_are_warned_once(network: Recording, client: semanode.Client, caplog) -> None:
    async with Tasks(client) as tasks, client.lock("a", owner="anna"):
        await tasks.nest("b", "a")
        await tasks.nest("bystander", "a")
        waiter = asyncio.create_task(client.lock("b", owner="anna").acquire_async())
        await eventually(lambda: len(caplog.messages) == 2, "both waiters are warned")
        polls = network.polls
        await eventually(lambda: network.polls > polls + 3, "the client polls again")
        (deadlock,) = await client.deadlocks("a")
        assert deadlock.waiters == (DeadlockWaiter("ben", ("b",), "a"), DeadlockWaiter("anna", ("a",), "b"))
        assert (await client.get("b")).deadlocks == (deadlock,) and await client.deadlocks("c") == ()
        assert sorted(caplog.messages) == [f"still waiting for {name!r}: {deadlock}" for name in "ab"]
        waiter.cancel()
        await asyncio.wait({waiter})
        assert await client.deadlocks() == ()


@pytest.mark.parametrize("may_poll", [True, False])
async def test_timeout_error_describes_the_deadlock(network: Recording, client: semanode.Client, may_poll) -> None:
    network.may_poll = may_poll
    async with Tasks(client) as tasks, client.lock("a"):
        await tasks.nest("b", "a")
        await eventually(lambda: network.state("a").waiting, "ben waits")
        with pytest.raises(semanode.LockHeld, match="'ben' holds 'b' and waits for 'a'.*multi-lock") as held:
            async with client.lock("b", wait=1):
                pass
    assert len(pickle.loads(pickle.dumps(held.value)).deadlock.waiters) == 2
    assert may_poll or network.polls == 1


async def test_cycle_with_a_spare_permit_is_no_deadlock(network: Recording, client: semanode.Client) -> None:
    async with Tasks(client) as tasks, client.lock("a", permits=2):
        await tasks.nest("a", permits=2)  # this holder waits for nothing
        await tasks.nest("b", "a", permits=2)
        await eventually(lambda: network.state("a").waiting, "ben waits")
        with pytest.raises(semanode.LockHeld) as held:
            async with client.lock("b", wait=0.1):
                pass
    assert held.value.deadlock is None


def test_wait_without_nesting_does_not_poll(network: Recording, client: semanode.Client) -> None:
    holder = held_elsewhere(client, "a")
    assert not client.lock("a").acquire(timeout=0.1) and network.polls == 0
    holder.release()


async def test_nested_waiter_leaves_a_stalled_local_queue(network: Recording, client: semanode.Client, caplog) -> None:
    """Nested waiters leave a local queue that has stalled for 1 s.

    Motivation: the leader finds a deadlock only among the waiters that have joined.
    """
    on_io_thread(lambda: setattr(network.limits, "max_waits", 2))  # one waiter for each local queue
    async with Tasks(client) as tasks, client.lock("a"):
        for _ in range(3):
            await tasks.nest("a")
        await tasks.nest("b", "a")
        waiters = [asyncio.create_task(client.lock("b").acquire_async()) for _ in range(3)]
        await eventually(lambda: len(caplog.messages) == 2, "there is a warning for each name")
        assert (network.state("a").waiting, network.state("b").waiting) == (2, 1)  # the others add no information
        for waiter in waiters:
            waiter.cancel()
        await asyncio.wait(waiters)
    assert network.limits.waits == 0


OPPOSITE_ORDERS = """
with client.lock(name + {0!r}, owner={0!r}):
    while not client.lock(name + {1!r}).locked():
        time.sleep(0.01)
    client.lock(name + {1!r}, owner={0!r}).acquire()
"""


def test_two_processes_deadlock(cluster: Nodes, name: str) -> None:
    name += " ü,"
    with ExitStack() as stack, semanode.Client(cluster.endpoints) as client:
        scripts = OPPOSITE_ORDERS.format("a", "b"), OPPOSITE_ORDERS.format("b", "a")
        for child in [stack.enter_context(started(script, cluster.endpoints, name)) for script in scripts]:
            assert "suspected deadlock" in child.stdout.readline()
        (deadlock,) = client.deadlocks(name).result()
        expected = {DeadlockWaiter(own, (name + own,), name + other) for own, other in ("ab", "ba")}
        assert set(deadlock.waiters) == expected
        assert client.get(name + "a").result().deadlocks == (deadlock,)


async def test_leader_finds_a_waiter_without_a_connection(cluster: Nodes, name: str, caplog, monkeypatch) -> None:
    async with semanode.Client(cluster.endpoints) as client, Tasks(client) as tasks:
        on_io_thread(lambda: monkeypatch.setattr(client._session().backend.limits, "max_waits", 0))
        async with client.lock(name + "a"):
            await tasks.nest(name + "a")
            await tasks.nest(name + "b", name + "a")
            waiter = asyncio.create_task(client.lock(name + "b").acquire_async())
            await eventually(lambda: caplog.text.count("suspected deadlock") == 2, "both waiters are warned")
            waiter.cancel()
            await asyncio.wait({waiter})


def test_program_under_a_cli_command_deadlocks(cluster: Nodes, name: str) -> None:
    script = f"""
import sys
sys.path.insert(0, {str(Path(__file__).parents[1])!r})
import time, semanode
semanode._runtime._timeouts.RESPONSE_TIME = semanode._blocks._deadlock.CHECK_TIME = {PATIENCE}  # the machine may be busy
client = semanode.Client({cluster.endpoints})
while not client.get({name + "a"!r}).result().waiting:
    time.sleep(0.01)
try:
    with client.lock({name + "b"!r}, wait=10):  # the leader needs about two seconds to find the cycle
        pass
except semanode.LockHeld as held:
    print("the error has", len(held.deadlock.waiters), "waiters")
"""
    other = OPPOSITE_ORDERS.format("b", "a")
    with started(other, cluster.endpoints, name, patience=300), semanode.Client(cluster.endpoints) as client:
        wait_until(client.lock(name + "b").locked, "the other process holds its lock")
        endpoints = ("--endpoints", ",".join(cluster.addresses.values()), "--quiet", "--")
        done = cluster.run("lock", name + "a", *endpoints, sys.executable, "-c", script)
        assert "the error has 2 waiters" in done.stdout
