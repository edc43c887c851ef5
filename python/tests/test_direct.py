"""Blocking locks use the caller's thread, and hand the same request to the I/O thread if anything is unusual."""

import asyncio
import errno
import json
import signal
import sys
import threading
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from typing import Any

import pytest
from nodes import Nodes
from scripted import Server, error
from support import PATIENCE, eventually, wait_until

import semanode
from semanode._attempts import Attempts
from semanode._runtime import _clock, _io_thread, _timeouts
from semanode._transport import _direct
from semanode._transport._failover import Failover

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no fast path")


def http(status: int, body: object, headers: str = "") -> bytes:
    text = json.dumps(body)
    return f"HTTP/1.1 {status} X\r\n{headers}Content-Length: {len(text)}\r\n\r\n{text}".encode()


def granted(token: int = 7, **fields: object) -> bytes:
    return http(200, {"status": "ACQUIRED", "name": "a", "token": str(token), "timeout": "30s", "weight": 1, **fields})


def released(token: int, name: str = "a") -> bytes:
    return http(200, {"name": name, "token": str(token), "released": True})


REFUSED = http(409, {"status": "OWNED_BY_SOMEONE_ELSE", "name": "a", "holder": "other"})
RELEASED, NOT_HELD = released(7), http(*error(409, "NOT_HELD"))
UNDONE = http(200, {"name": "a", "released": True})
CLOSE, SILENCE = b"close", b""
FAILURES = {
    "closed": CLOSE,
    "proxy error": http(502, "bad gateway"),
    "no leader": http(*error(503, "NO_LEADER")),
    "chunked": b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    "not HTTP": b"hello\r\n\r\n",
    "two responses": granted(1) + granted(2),
    "grant of another lock": granted(name="b"),
    "grant to another owner": granted(owner="other"),
    "release of another token": released(8),
}


class Node(Server):
    """Sends scripted bytes, or the result of a scripted function, in response to each request."""

    def __init__(self, *responses: Any) -> None:
        super().__init__(self._respond)
        self._responses = list(responses)
        self.requests: list[dict[str, Any]] = []
        self.writers: list[asyncio.StreamWriter] = []

    async def _respond(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writers.append(writer)
        while True:
            head = await reader.readuntil(b"\r\n\r\n")
            fields = json.loads(await reader.readexactly(int(head.partition(b"Content-Length: ")[2] or 0)) or b"{}")
            self.requests.append({"path": head.split()[1].decode(), **fields})
            response = self._responses.pop(0)
            if (response := response() if callable(response) else response) == CLOSE:
                return
            writer.write(response)

    def sent(self, *fields: str) -> list[tuple[object, ...]]:
        return [(request["path"].rpartition("/")[2], *map(request.get, fields)) for request in self.requests]


@asynccontextmanager
async def scripted(*responses: Any) -> AsyncIterator[tuple[Node, semanode.Client]]:
    async with Node(*responses) as node, semanode.Client(f"127.0.0.1:{node.port}") as client:
        yield node, client


def cycle(client: semanode.Client, name: str = "a", **options: Any) -> int:
    with client.lock(name, ttl=3600, **options) as lock:
        return lock.token


@pytest.fixture(autouse=True)
def general(monkeypatch: pytest.MonkeyPatch, fixed_order: None) -> list[str]:
    """The operations that the I/O thread has sent. No time limit sends one there on a busy machine."""
    operations: list[str] = []
    send = Failover.send

    def record(self: Failover, call: Any) -> Any:
        operations.append(call.path.removeprefix("/v1/"))
        return send(self, call)

    monkeypatch.setattr(Failover, "send", record)
    monkeypatch.setattr(_direct, "DIRECT_TRY_TIME", 10 * PATIENCE)
    monkeypatch.setattr(_direct, "ROUTE_LIFETIME", 3600)
    monkeypatch.setattr(_timeouts, "MAX_DIRECT_TIME", 3600)
    return operations


@pytest.mark.parametrize("kind", ["plain", "certificate", "token"])
def test_default_lock_does_not_use_the_io_thread(
    kind: str, name: str, general: list[str], request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster: Nodes = request.getfixturevalue("cluster" if kind == "plain" else "tls_cluster")
    credentials: Any = {"ca": cluster.tls["ca"], "token_file": cluster.token_file} if kind == "token" else cluster.tls
    name = f"billing/{name}"
    monkeypatch.setattr(_clock, "now", lambda: 0.0)
    with semanode.Client(cluster.endpoints, **credentials) as client:
        client.get(name).result()  # waits for a leader
        with client.lock(name) as lock:
            tokens = [lock.token]
        with monkeypatch.context() as patch:
            patch.setattr(_io_thread.Job, "start", lambda _: pytest.fail("the I/O thread was used"))
            tokens += [cycle(client, name) for _ in range(5)]
        assert tokens == sorted(set(tokens)) and general == ["get"]
        assert not client.lock(name).locked()


async def test_connection_is_reused_until_the_peer_closes_it(general: list[str]) -> None:
    async with scripted(granted(1), released(1), granted(2), released(2), granted(3), released(3)) as (node, client):
        assert [await asyncio.to_thread(cycle, client) for _ in range(2)] == [1, 2]
        assert node.connections == 1
        node.writers[0].write(granted(99))
        await eventually(lambda: not direct_of(client)._route.idle[0].usable(), "it arrived")
        assert await asyncio.to_thread(cycle, client) == 3
        assert node.connections == 2 and not general


@pytest.mark.parametrize("failure", FAILURES.values(), ids=FAILURES)
async def test_failed_acquire_is_repeated_with_the_same_key(failure: bytes, general: list[str]) -> None:
    async with scripted(failure, granted(), RELEASED) as (node, client):
        assert await asyncio.to_thread(cycle, client) == 7
        key = node.requests[0]["client"], node.requests[0]["attempt"]
        assert node.sent("client", "attempt", "retry")[:2] == [("acquire", *key, None), ("acquire", *key, True)]
        assert general == ["acquire", "release"]


async def test_silent_node_is_left_to_the_io_thread(monkeypatch: pytest.MonkeyPatch, general: list[str]) -> None:
    async with scripted(granted(1), released(1), SILENCE, granted(2), released(2)) as (node, client):
        await asyncio.to_thread(cycle, client)
        receive = _direct.BlockingConnection._receive

        def expire(self: Any, deadline: float) -> bytes:
            wait_until(lambda: len(node.requests) == 3, "the request has arrived")
            return receive(self, _clock.monotonic() + 0.01)

        monkeypatch.setattr(_direct.BlockingConnection, "_receive", expire)
        assert await asyncio.to_thread(cycle, client) == 2
        number = node.requests[2]["attempt"]
        assert node.sent("attempt", "retry")[2:4] == [("acquire", number, None), ("acquire", number, True)]
        assert direct_of(client)._route is None, "the other connections are closed too"


async def test_repeated_response_is_not_taken_for_a_grant() -> None:
    """A direct try rejects a copy of the previous response.

    Motivation: a proxy repeats a grant with the same name and owner.
    """
    async with scripted(granted(1), granted(1), granted(2), released(2), released(1)) as (_, client):

        def take_two_permits() -> list[int]:
            locks = [client.lock("a", ttl=3600, permits=2) for _ in range(2)]
            assert all(lock.acquire() for lock in locks)
            tokens = [lock.token for lock in locks]
            for lock in reversed(locks):
                lock.release()
            return tokens

        assert await asyncio.to_thread(take_two_permits) == [1, 2]


def direct_of(client: semanode.Client) -> _direct.Direct:
    return client._session().backend._failover.direct


@pytest.mark.parametrize(("failure", "pause"), [("closed", 1), ("chunked", 60)])
async def test_failure_pauses_direct_tries(failure: str, pause: float) -> None:
    """Direct tries pause for 1 s after a failure, and for 60 s after a response without a length.

    Motivation: the node is down, or a proxy sends chunked responses.
    """
    async with scripted(FAILURES[failure], granted(), RELEASED) as (_, client):
        before = _clock.monotonic()
        await asyncio.to_thread(cycle, client)
        assert before + pause <= direct_of(client)._paused_until <= _clock.monotonic() + pause


async def test_slow_node_gets_no_direct_tries(general: list[str]) -> None:
    """Direct tries stop while the node needs over 125 ms.

    Motivation: each of them would time out and be repeated.
    """
    async with scripted(granted(1), released(1), granted(2), released(2)) as (_, client):
        await asyncio.to_thread(cycle, client)
        direct_of(client)._route.node.latency.peak = _direct.DIRECT_TRY_TIME / 2
        await asyncio.to_thread(cycle, client)
        assert general == ["acquire", "release"]


@pytest.mark.parametrize("failure", [SILENCE, CLOSE], ids=["overdue", "closed"])
async def test_failure_on_the_io_thread_closes_idle_direct_connections(failure: bytes, general: list[str]) -> None:
    """A failed or overdue try of the I/O thread also closes the idle direct connections to its address.

    Motivation: behind a load balancer, they lead to the node that the client has just left.
    """
    async with scripted(granted(1), released(1), failure, REFUSED, granted(2), released(2)) as (node, client):
        await asyncio.to_thread(cycle, client)
        assert not await client.lock("a").acquire_async(blocking=False)
        before = node.connections
        assert await asyncio.to_thread(cycle, client) == 2
        assert node.connections == before + 1 and general == ["acquire"]


async def test_slow_connection_is_kept_for_the_next_try(monkeypatch: pytest.MonkeyPatch, general: list[str]) -> None:
    """A direct connection that took over 125 ms to open is kept for the next try.

    Motivation: the response to the current try would arrive too late.
    """
    connect = _direct._Route.connect
    monkeypatch.setattr(_direct._Route, "connect", lambda route, _: connect(route, _clock.monotonic()))
    async with scripted(granted(1), released(1), granted(2), released(2)) as (node, client):
        assert [await asyncio.to_thread(cycle, client) for _ in range(2)] == [1, 2]
        assert general == ["acquire", "release"] and node.sent("retry")[0] == ("acquire", None)


async def test_direct_connections_expire(monkeypatch: pytest.MonkeyPatch) -> None:
    """Direct connections are closed after 30 s.

    Motivation: the node's address has changed, or the program is idle.
    """
    monkeypatch.setattr(_direct, "ROUTE_LIFETIME", 0.5)
    async with scripted(granted(), RELEASED) as (_, client):
        await asyncio.to_thread(cycle, client)
        await eventually(lambda: direct_of(client)._route is None, "the connections are closed")


async def test_refusal_is_final_without_a_wait(general: list[str]) -> None:
    async with scripted(REFUSED) as (node, client):
        with pytest.raises(semanode.LockHeld, match=f"other.*{node.port}"):
            await asyncio.to_thread(cycle, client, wait=0)
        assert not general


async def test_refused_acquire_joins_the_queue(general: list[str]) -> None:
    async with scripted(REFUSED, granted(), RELEASED) as (node, client):
        assert await asyncio.to_thread(cycle, client) == 7
        tried, waited = node.requests[:2]
        assert tried["lowestOpen"] == int(tried["attempt"]) < waited["lowestOpen"] == int(waited["attempt"])
        assert ["wait" in request for request in node.requests[:2]] == [False, True]


@pytest.mark.parametrize("wait", [0, None])
async def test_finished_attempt_counts_and_is_not_sent_again(wait: float | None, general: list[str]) -> None:
    finished = http(*error(410, "ATTEMPT_FINISHED"))
    async with scripted(finished, finished, granted(), RELEASED) as (node, client):
        assert await asyncio.to_thread(cycle, client, wait=wait) == 7
        first, second, third = node.requests[:3]
        assert int(first["attempt"]) < second["lowestOpen"]
        assert first["client"] == second["client"] != third["client"]
        assert general == ["acquire", "acquire", "release"]


async def test_rejection_is_reported_as_having_no_effect() -> None:
    async with scripted(*[http(*error(403, "DENIED"))] * 2) as (node, client):
        with pytest.raises(semanode.Denied):
            await asyncio.to_thread(cycle, client)
        assert node.sent("attempt", "retry") == [("acquire", node.requests[0]["attempt"], None)] * 2


async def test_rejected_retry_undoes_the_first_try() -> None:
    async with scripted(CLOSE, http(*error(403, "DENIED")), UNDONE) as (node, client):
        with pytest.raises(semanode.Denied):
            await asyncio.to_thread(cycle, client)
        await eventually(lambda: not _io_thread.loop().cleanups, "the undo has finished")
        assert node.sent("attempt")[2:] == [("release", node.requests[0]["attempt"])]


async def test_old_grant_is_renewed_before_it_is_used(monkeypatch: pytest.MonkeyPatch) -> None:
    now = _clock.now

    def after_a_suspend() -> bytes:
        monkeypatch.setattr(_clock, "now", lambda: now() + 2000)
        return granted()

    async with scripted(after_a_suspend, granted(owner="renewed"), RELEASED) as (node, client):
        await asyncio.to_thread(cycle, client)
        assert node.sent() == [("acquire",), ("touch",), ("release",)]


async def test_lease_starts_before_the_request(monkeypatch: pytest.MonkeyPatch, general: list[str]) -> None:
    now = [0.0]
    monkeypatch.setattr(_clock, "now", lambda: now[0])

    def slowly() -> bytes:
        now[0] = 300
        return granted()

    def work(client: semanode.Client) -> None:
        with client.lock("a", ttl=3600, wind_down=0) as lock:
            now[0] = 3563.98
            assert not lock.lost and not general
            now[0] = 3564
            assert lock.lost

    async with scripted(slowly, RELEASED) as (_, client):
        with suppress(semanode.LockLost):  # if the confirmation of the release is late
            await asyncio.to_thread(work, client)
        await eventually(lambda: not _io_thread.loop().cleanups, "the release has finished")


async def test_check_detects_a_suspend_before_the_io_thread_has_the_lease(monkeypatch: pytest.MonkeyPatch) -> None:
    def work(client: semanode.Client, now: Any = _clock.now) -> None:
        with client.lock("a", ttl=3600) as lock:
            monkeypatch.setattr(_clock, "now", lambda: now() + 3600)
            lock.check()
            pytest.fail("the loss went unnoticed")

    async with scripted(granted(), NOT_HELD) as (_, client):
        with pytest.raises(semanode.LockLost):
            await asyncio.to_thread(work, client)
        await eventually(lambda: not _io_thread.loop().cleanups, "the release has finished")


async def test_io_thread_renews_a_lock_of_the_fast_path(monkeypatch: pytest.MonkeyPatch, general: list[str]) -> None:
    def work(client: semanode.Client, now: Any = _clock.now) -> None:
        with client.lock("a", ttl=3600) as lock:
            monkeypatch.setattr(_clock, "now", lambda: now() + 1800)
            wait_until(lambda: lock.hold.owner == "renewed", "the lock is renewed")

    monkeypatch.setattr(_timeouts, "MAX_DIRECT_TIME", 0.2)
    async with scripted(granted(), granted(owner="renewed"), RELEASED) as (_, client):
        await asyncio.to_thread(work, client)
        assert general == ["touch", "release"]


@pytest.mark.parametrize("failure", FAILURES.values(), ids=FAILURES)
async def test_failed_release_is_repeated_and_may_find_the_lock_gone(failure: bytes, general: list[str]) -> None:
    async with scripted(granted(), failure, NOT_HELD) as (node, client):
        await asyncio.to_thread(cycle, client)
        assert node.sent("token")[1:] == [("release", "7")] * 2 and general == ["release"]


async def test_release_reports_a_forced_release() -> None:
    async with scripted(granted(), NOT_HELD, NOT_HELD) as (_, client):
        with pytest.raises(semanode.LockLost):
            await asyncio.to_thread(cycle, client)


class AlarmError(TimeoutError):
    errno = errno.ETIMEDOUT


class WatchdogError(semanode.SemaError):
    def __init__(self) -> None:
        super().__init__("raised by a signal handler")


@pytest.mark.parametrize("exception", [KeyboardInterrupt, TimeoutError, AlarmError, WatchdogError])
@pytest.mark.parametrize(("before", "field"), [([], "attempt"), ([granted()], "token")], ids=["acquire", "release"])
def test_interrupted_request_leaves_nothing_locked(exception: type[BaseException], before: Any, field: str) -> None:
    def interrupt() -> bytes:
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)
        return SILENCE

    def handler(*_: object) -> None:
        raise exception

    def call(coroutine: Any) -> Any:
        return asyncio.run_coroutine_threadsafe(coroutine, _io_thread.loop()).result()

    previous = signal.signal(signal.SIGUSR1, handler)
    node = call(Node(*before, interrupt, RELEASED if before else UNDONE).__aenter__())
    try:
        with semanode.Client(f"127.0.0.1:{node.port}") as client:
            with pytest.raises(exception):
                cycle(client)
            wait_until(lambda: not _io_thread.loop().cleanups, "the cleanup has finished")
        assert node.sent(field)[len(before) + 1 :] == [("release", node.requests[-2][field])]
    finally:
        signal.signal(signal.SIGUSR1, previous)
        call(node.__aexit__(None))


def test_fast_path_does_not_overtake_local_waiters(cluster: Nodes, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def wait(client: semanode.Client) -> None:
        async with client.lock(name):
            pass

    with semanode.Client(cluster.endpoints) as client, ThreadPoolExecutor(2) as pool, client.lock(name, ttl=3600):
        pool.submit(asyncio.run, wait(client))
        wait_until(lambda: client.get(name).result().waiting, "the first waiter has joined")
        tries: list[object] = []
        monkeypatch.setattr(client._session().backend, "try_acquire", lambda *args: tries.append(args))
        pool.submit(cycle, client, name)
        wait_until(lambda: client.get(name).result().waiting == 2, "the second waiter has joined")
    assert not tries


def test_threads_get_distinct_attempts() -> None:
    attempts, interval = Attempts(), sys.getswitchinterval()

    def allocate(_: int) -> list[tuple[str, int]]:
        keys = []
        for _ in range(2000):
            attempt = attempts.begin()
            assert attempt.lowest_open <= attempt.number
            keys.append((attempt.client, attempt.number))
            attempts.end(attempt)
        return keys

    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(4) as pool:
            assert len({key for keys in pool.map(allocate, range(4)) for key in keys}) == 8000
    finally:
        sys.setswitchinterval(interval)


@pytest.mark.parametrize("in_use", [False, True])
async def test_close_does_not_depend_on_finalizers(in_use: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    connections, connect = [], _direct._Route.connect
    monkeypatch.setattr(_direct._Route, "connect", lambda *args: connections.append(connect(*args)) or connections[-1])

    def close_and_release() -> bytes:
        if in_use:
            client.close(wait=0).result()
        return RELEASED

    async with scripted(granted(), close_and_release) as (_, client):
        await asyncio.to_thread(cycle, client)
        await client.close()
        assert [connection._socket.fileno() for connection in connections] == [-1]
