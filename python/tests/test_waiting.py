"""Waiters are served in order, use a bounded number of connections, and give up on time."""

import asyncio
import json
import random
import socket
import sys
from collections.abc import Callable
from datetime import timedelta

import pytest
from nodes import Nodes
from scripted import FULL, ScriptedNode, Server, error
from support import PATIENCE, Network, eventually, held_elsewhere, long, no_fault, on_io_thread, output_of
from virtual import NEVER, FakeNode, connected, in_virtual_time, success

import semanode
from semanode import _settings
from semanode._backend import Attempt, Outcome, Request
from semanode._leases import _queue
from semanode._transport._cluster import Cluster
from semanode.testing import FakeCluster

FILE_LIMIT = "import resource; resource.setrlimit(resource.RLIMIT_NOFILE, (%d, %d))"
REFUSED = 409, {"status": "OWNED_BY_SOMEONE_ELSE", "name": "a", "holder": "other"}
GRANTED = 200, {"status": "ACQUIRED", "name": "a", "token": "7", "timeout": "30s", "weight": 1}

linux = pytest.mark.skipif(sys.platform != "linux", reason="counts the files in /proc")


@linux
@pytest.mark.parametrize(("tasks", "files"), [(500, 256), pytest.param(10_000, 1024, marks=long)])
def test_more_tasks_than_files_are_served_in_order(cluster: Nodes, name: str, tasks: int, files: int) -> None:
    """Half of the waiters' connections are reserved for the first waiter of each name.

    Motivation: thousands of tasks wait for one name.

    No lock can expire, and the only time limit is on the progress of a hundred tasks.
    """
    script = f"""
        import faulthandler, logging
        from semanode._runtime import _clock
        logging.disable(logging.WARNING)  # the warnings about slow responses
        ttl, real_now = 86_400, _clock.now
        def progress():
            faulthandler.dump_traceback_later(180, exit=True)
        async def main():
            progress()
            served, files = [], 0
            async def work(number):
                nonlocal files
                async with client.lock(name, ttl=ttl) as lock:
                    served.append((lock.token, number))
                    if number % 100 == 0:
                        progress()
                        files = max(files, len(os.listdir("/proc/self/fd")))
            async with client.lock(name, ttl=ttl) as first:
                tasks = [asyncio.create_task(work(number)) for number in range({tasks})]
                while (await client.get(name)).waiting < 2:
                    await asyncio.sleep(0.1)
                before, _clock.now = first.hold, lambda: real_now() + ttl / 2
                while first.hold == before:  # it is renewed while the others wait
                    await asyncio.sleep(0.1)
                async with client.lock(name + "/other", ttl=ttl):
                    pass
            await asyncio.gather(*tasks)
            print([number for _, number in sorted(served)] == list(range({tasks})), files < {files // 2})
        asyncio.run(main())
        """
    assert output_of(script, cluster.endpoints, name, prelude=FILE_LIMIT % (files, files), patience=3600) == "True True"


@linux
def test_busy_names_do_not_block_other_names(cluster: Nodes, name: str) -> None:
    """There are more busy names than files, and each task has a client of its own."""
    script = f"""
        import logging
        logging.disable(logging.WARNING)  # the warnings about slow responses
        async def main():
            async def enter(name):
                async with semanode.Client({cluster.endpoints}).lock(name, ttl=86_400):
                    pass
            held = [client.lock(f"{{name}}/{{number}}", ttl=86_400) for number in range(70)]
            for lock in held:
                await lock.acquire_async()
            waiters = [asyncio.create_task(enter(lock.name)) for lock in held]
            while not (await client.get(held[-1].name)).waiting:
                await asyncio.sleep(0.1)
            await enter(name + "/free")
            await held.pop().release_async()
            await waiters.pop()  # it has no connection of its own
            print(len(os.listdir("/proc/self/fd")) < 48, any(waiter.done() for waiter in waiters))
            await asyncio.gather(*(lock.release_async() for lock in held), *waiters)
        asyncio.run(main())
        """
    assert output_of(script, cluster.endpoints, name, prelude=FILE_LIMIT % (64, 64), patience=300) == "True False"


async def test_waiters_join_the_queue_in_order(network: Network, client: semanode.Client) -> None:
    """A waiter sends a short wait when another arrives behind it.

    Motivation: only a response proves a queue position, and the next waiter must not overtake.
    """
    delays = [0.05, 0.02]

    async def slow_at_first(_):
        await asyncio.sleep(delays.pop(0) if delays else 0)

    async def enter(owner):
        async with semanode.Client(backend=network).lock("a", owner=owner):
            pass

    async with client.lock("a"):
        network.before = slow_at_first
        waiters = [asyncio.create_task(enter(owner)) for owner in "abcde"]
        await eventually(lambda: network.state("a").waiting == 5, "all have joined")
        assert "".join(waiter.owner for waiter in network.state("a").line) == "abcde"
    await asyncio.gather(*waiters)


@pytest.mark.parametrize("ignores_header", [False, True])
@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_waiters_join_in_order_at_one_per_round_trip(seed: int, ignores_header: bool) -> None:
    draw, owners = random.Random(seed), list(map(str, range(30)))

    class Node(Network):
        short_wait = Cluster.short_wait

        async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = 0) -> Outcome:
            return await super().acquire(
                request, attempt, 1e-6 if attempt.until_queued and not ignores_header else wait
            )

    async def enter(owner: str) -> None:
        async with client.lock("a", owner=owner):
            pass

    client = semanode.Client(backend=(node := Node()))
    node.before = node.after = lambda _: asyncio.sleep(draw.uniform(0, 0.005))
    async with client.lock("a"):
        waiters = [asyncio.create_task(enter(owner)) for owner in owners]
        await asyncio.sleep(0.06 + len(owners) * (0.06 if ignores_header else 0.01))
        assert [waiter.owner for waiter in (await node.get("a", 100)).line] == owners
    await asyncio.gather(*waiters)


@pytest.mark.parametrize("until_queued", [False, True])
async def test_wait_until_queued_is_sent_as_a_header(until_queued: bool) -> None:
    async with ScriptedNode(REFUSED) as node:
        backend = Cluster(_settings.read(node.address))
        request = Request("a", "me", timedelta(seconds=30), under=(("outer", 1),))
        await backend.acquire(request, Attempt("c", 1, 1, until_queued=until_queued), backend.short_wait)
        head = node.requests[0]["head"]
        assert ("Sema-Wait-Until: queued" in head) == until_queued and "Sema-Under" in head
        await backend.close()


class Batches:
    """Holds back acquires, and lets all that have arrived through together, so that a batch is one round trip."""

    def __init__(self, network: Network) -> None:
        self.sizes: list[int] = []
        self._waiting: list[asyncio.Future[None]] = []
        network.before = self._hold

    async def _hold(self, call: str) -> None:
        if call == "acquire":
            self._waiting.append(arrived := asyncio.get_running_loop().create_future())
            await arrived

    @property
    def pending(self) -> int:
        return sum(not arrived.done() for arrived in list(self._waiting))

    def deliver(self) -> None:
        """Deliver the requests in reverse order."""

        def deliver() -> None:
            waiting, self._waiting = [arrived for arrived in self._waiting if not arrived.done()], []
            self.sizes += [len(waiting)] if waiting else []
            for arrived in reversed(waiting):
                arrived.set_result(None)

        on_io_thread(deliver)

    async def deliver_until(self, condition: Callable[[], object], what: str) -> None:
        await eventually(lambda: self.deliver() or condition(), what)


async def test_requests_for_free_permits_are_sent_concurrently(network: Network, client: semanode.Client) -> None:
    """Waiters for free permits try concurrently, until one is refused.

    Motivation: joining in order would take one round trip for each permit.
    """
    batches, locks = Batches(network), [client.lock("a", permits=200) for _ in range(201)]
    acquires = [asyncio.create_task(lock.acquire_async()) for lock in locks]
    await eventually(lambda: batches.pending == 200, "all requests that fit are in transit")
    await batches.deliver_until(lambda: network.state("a").waiting == 1, "the last one waits")
    assert all(await asyncio.gather(*acquires[:200])) and not acquires[200].done()
    network.before = no_fault
    batches.deliver()
    for lock, acquire in zip(locks, acquires, strict=True):
        await acquire
        await lock.release_async()
    assert on_io_thread(lambda: (network.limits, None, ("a",)) not in _queue._queues)


async def test_refused_requests_for_permits_join_in_order(network: Network, client: semanode.Client) -> None:
    holder = held_elsewhere(client, "a")
    batches, locks = Batches(network), [client.lock("a", permits=8, owner=owner) for owner in "abcdefgh"]
    acquires = [asyncio.create_task(lock.acquire_async()) for lock in locks]
    await eventually(lambda: batches.pending == 8, "all requests are in transit")
    await batches.deliver_until(lambda: network.state("a").waiting == 8, "all have joined")
    assert "".join(waiter.owner for waiter in network.state("a").line) == "abcdefgh"
    holder.release()
    await batches.deliver_until(lambda: all(acquire.done() for acquire in acquires), "all hold a permit")
    for lock in locks:
        await lock.release_async()


async def test_concurrent_requests_resume_after_a_refusal(network: Network, client: semanode.Client) -> None:
    """After a refusal, each immediate grant allows one more concurrent try.

    Motivation: other processes have stopped using the permits.
    """
    holder = held_elsewhere(client, "a")
    batches, locks = Batches(network), [client.lock("a", permits=100) for _ in range(100)]
    acquires = [asyncio.create_task(lock.acquire_async()) for lock in locks]
    await eventually(lambda: batches.pending == 100, "all requests are in transit")
    await batches.deliver_until(lambda: network.state("a").waiting, "the first one has joined")
    holder.release()
    batches.sizes.clear()
    await batches.deliver_until(lambda: all(acquire.done() for acquire in acquires), "all hold a permit")
    assert max(batches.sizes) > 8
    for lock in locks:
        await lock.release_async()


async def test_later_waiters_do_not_compete_for_a_released_permit(network: Network, client: semanode.Client) -> None:
    holders = [client.lock("a", permits=4) for _ in range(4)]
    for lock in holders:
        await lock.acquire_async()
    batches, locks = Batches(network), [client.lock("a", permits=4) for _ in range(8)]
    acquires = [asyncio.create_task(lock.acquire_async()) for lock in locks]
    await eventually(lambda: batches.pending, "the first request is in transit")
    for number, lock in enumerate(holders + locks):
        await lock.release_async()
        if number < len(locks):
            await batches.deliver_until(acquires[number].done, "the next waiter has the permit")
            assert not any(acquire.done() for acquire in acquires[number + 1 :])


async def test_wait_that_ends_in_the_local_queue_names_the_holder(client: semanode.Client) -> None:
    async def give_up():
        with pytest.raises(semanode.LockHeld, match="'other'"):
            async with client.lock("a", wait=0.2):
                pass

    async with client.lock("a", owner="other"):
        await asyncio.gather(*(give_up() for _ in range(200)))


@pytest.mark.parametrize("listens", [False, True])
@in_virtual_time
async def test_unreachable_cluster_is_never_reported_as_held(listens: bool) -> None:
    """The waits end before an ordinary call, which started earlier and has a longer time limit."""

    async def give_up():
        with pytest.raises((semanode.Unavailable, semanode.OutcomeUnknown)):
            await client.lock("a", ttl=0.1).acquire_async(timeout=0.3)

    async with connected(FakeNode(lambda *_: success(NEVER), handshake=0 if listens else NEVER, ping=NEVER)) as backend:
        client = semanode.Client(backend=backend)
        ordinary = asyncio.ensure_future(client.lock("b", ttl=0.1).acquire_async(blocking=False))
        await asyncio.gather(*(give_up() for _ in range(20)))
        assert not ordinary.done()
        with pytest.raises((semanode.Unavailable, semanode.OutcomeUnknown)):
            await ordinary


@pytest.mark.parametrize("body", [b"", b'{"error": {"code": "HTTP1_REQUIRED", "message": ""}}'])
@pytest.mark.parametrize("wait", [0, None])
@in_virtual_time
async def test_415_is_final_only_if_every_endpoint_returns_it(body: bytes, wait: float | None) -> None:
    """Status 415 is final only if every endpoint returns it.

    Motivation: only one of several proxies may be misconfigured.
    """
    first, second = (FakeNode(lambda *_: (0, 415, body)) for _ in range(2))
    async with connected(first, second) as backend:
        with pytest.raises(semanode.InvalidRequest, match="HTTP/2"):
            await semanode.Client(backend=backend).lock("a", wait=wait).acquire_async()
    assert first.times("acquire") and second.times("acquire")


async def test_waiter_keeps_its_position_at_a_full_node() -> None:
    """A waiter that a full node rejects repeats its request as a retry.

    Motivation: the node keeps spare memory for waiters that have a position.
    """
    responses = REFUSED, FULL, GRANTED, (200, {"released": True})
    async with ScriptedNode(*responses) as node, semanode.Client(node.address) as client, client.lock("a"):
        assert [sent.get("retry") for sent in node.requests] == [None, None, True]
        assert len({sent["attempt"] for sent in node.requests}) == 1


async def test_new_waiter_at_a_full_node_is_rejected_and_undone() -> None:
    """A node may have queued the request that it rejects."""
    async with (
        ScriptedNode(FULL, (200, {"released": True})) as node,
        semanode.Client(node.address) as client,
    ):
        with pytest.raises(semanode.LimitReached):
            await client.lock("a").acquire_async()
        await eventually(lambda: not semanode._runtime._io_thread.loop().cleanups, "the undo has finished")
        assert [sent["head"].split()[1] for sent in node.requests] == ["/v1/acquire", "/v1/release"]


async def test_wait_that_exceeds_the_rate_limit_is_not_undone(monkeypatch: pytest.MonkeyPatch) -> None:
    """An undo counts toward the rate and is never rejected, so callers that retry could exceed the rate forever."""
    monkeypatch.setattr(semanode._runtime._timeouts, "SWITCH_TIME", PATIENCE)  # a slow rejection is undone
    async with ScriptedNode(error(429, "LIMIT")) as node, semanode.Client(node.address) as client:
        with pytest.raises(semanode.LimitReached):
            await client.lock("a").acquire_async()
        await eventually(lambda: not semanode._runtime._io_thread.loop().cleanups, "no undo is pending")
        assert [sent["head"].split()[1] for sent in node.requests] == ["/v1/acquire"]


async def test_wait_until_free(client: semanode.Client) -> None:
    await client.wait_until_free("a")
    holder = held_elsewhere(client, "a", owner="other")
    with pytest.raises(semanode.LockHeld, match="other"):
        await client.wait_until_free("a", wait=0.05)
    free = client.wait_until_free("a", wait=PATIENCE)
    holder.release()
    await free


async def test_wait_until_free_follows_expiry_and_minimum_hold_time() -> None:
    fake = FakeCluster()
    client = fake.client()
    await fake.service().acquire_semaphore_async("dead", "dead", 60)
    with client.lock("minimum", ttl=1, at_least=3600), client.lock("renewed", ttl=60):
        pass
    with client.lock("renewed", ttl=60):
        waits = {name: asyncio.ensure_future(client.wait_until_free(name)) for name in ("dead", "minimum", "renewed")}
        await client.get("dead")
        fake.advance(61)
        await asyncio.wait_for(waits["dead"], PATIENCE)
        await client.get("dead")
        assert not waits["minimum"].done() and not waits["renewed"].done()
    fake.advance(3600)
    await asyncio.wait_for(asyncio.gather(*waits.values()), PATIENCE)


async def test_wait_until_free_returns_at_once_for_an_expired_lock() -> None:
    fake = FakeCluster()
    await fake.service().acquire_semaphore_async("dead", "dead", 3600)
    fake.advance(3601)
    await fake.client().wait_until_free("dead", wait=0)


def _held(timeout: str, **fields: object) -> tuple[int, object]:
    """Return the response to a get of a lock with one holder."""
    holders = [{"owner": "other", "holderToken": "7", "timeout": timeout}]
    return 200, {"name": "a", "holders": holders, "holding": 1, "waiting": 0, **fields}


@pytest.mark.parametrize(
    ("response", "locked", "becomes_free"),
    [
        (_held("1h", free=True, expiresIn="0s"), False, True),
        (_held("1ms", free=False, expiresIn="1h"), True, False),
    ],
)
async def test_expiry_reported_by_the_node_takes_precedence(
    response: tuple[int, object], locked: bool, becomes_free: bool
) -> None:
    async with ScriptedNode(response) as node:
        client = semanode.Client(node.address)
        assert await client.lock("a").locked_async() == locked
        if becomes_free:
            await client.wait_until_free("a", wait=PATIENCE)
        else:
            with pytest.raises(semanode.LockHeld):
                await client.wait_until_free("a", wait=0.1)
        await client.close()


async def test_lock_is_not_reported_as_free_if_the_node_omits_expiry() -> None:
    async with ScriptedNode(_held("1ms")) as node, semanode.Client(node.address) as client:
        with pytest.raises(semanode.Upgrading, match="whether a lock is free"):
            await client.lock("a").locked_async()
        with pytest.raises(semanode.Upgrading, match="whether a lock is free"):
            await client.wait_until_free("a", wait=PATIENCE)


async def test_list_continues_after_a_short_page() -> None:
    pages = [{"semaphores": [_held("1s")[1]], "next": "a"}, {"semaphores": [_held("1s", name="b")[1]]}]
    async with ScriptedNode(*((200, page) for page in pages)) as node:
        client = semanode.Client(node.address)
        assert [semaphore.name async for semaphore in client.list()] == ["a", "b"]
        await client.close()


@pytest.mark.parametrize("wait", [0.4, 1])
async def test_short_wait_fails_over_from_an_unresponsive_node(wait: float) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        async with ScriptedNode(GRANTED) as node:
            backend = Cluster(_settings.read([f"127.0.0.1:{silent.getsockname()[1]}", node.address]))
            # The time limit is shorter than that of a try, and long enough for a busy machine.
            outcome = await backend.acquire(Request("a", "me", timedelta(seconds=30)), Attempt("c", 1, 1), wait, 1.9)
            assert outcome.status is semanode.Status.ACQUIRED
            await backend.close()


async def test_waiter_is_served_by_a_cluster_that_is_slower_than_the_first_probe() -> None:
    async def slow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while head := await reader.readuntil(b"\r\n\r\n"):
            await reader.readexactly(int(head.partition(b"Content-Length: ")[2] or 0))
            await asyncio.sleep(1.8 if head.startswith(b"POST") else 1.2)
            body = json.dumps(GRANTED[1]).encode()
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    async with Server(slow) as node, asyncio.timeout(PATIENCE):
        backend = Cluster(_settings.read(f"127.0.0.1:{node.port}"))
        outcome = await backend.acquire(Request("a", "me", timedelta(seconds=30)), Attempt("c", 1, 1), 3600)
        assert outcome.status is semanode.Status.ACQUIRED
        await backend.close()
