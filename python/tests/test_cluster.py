"""The HTTP backend, against real nodes and against scripted nodes that send unusual responses."""

import asyncio
import itertools
import os
import pickle
import re
import socket
import time
import uuid
from collections.abc import AsyncIterator
from contextlib import aclosing, suppress
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from nodes import Nodes
from scripted import ScriptedNode, error

from semanode import Client, _credentials, _settings
from semanode._backend import Attempt, Outcome, Request
from semanode._errors import (
    Denied,
    InvalidRequest,
    LimitReached,
    NotHeld,
    OutcomeUnknown,
    Unauthenticated,
    Unavailable,
    Upgrading,
)
from semanode._model import Hold, Status, Terms
from semanode._transport._cluster import Cluster
from semanode._transport._tls import TLS

pytestmark = pytest.mark.usefixtures("fixed_order")

LONG = timedelta(minutes=10)
NO_WAIT = timedelta()
LOCK = Terms()


def connect(*args: Any, **options: Any) -> Cluster:
    return Cluster(_settings.read(*args, **options))


class Caller:
    """Acquires locks through one backend, with its own client ID and attempt numbers."""

    def __init__(self, backend: Cluster) -> None:
        self.backend = backend
        self._client = uuid.uuid4().hex
        self._numbers = itertools.count(1)

    def attempt(self) -> Attempt:
        number = next(self._numbers)
        return Attempt(self._client, number, number)

    async def acquire(
        self, name: str, *, wait: timedelta = NO_WAIT, terms: Terms = LOCK, attempt: Attempt | None = None
    ) -> Outcome:
        request = Request(name, "tester", LONG, terms)
        return await self.backend.acquire(request, attempt or self.attempt(), wait.total_seconds())

    async def hold(self, name: str, **options: Any) -> Hold:
        outcome = await self.acquire(name, **options)
        assert outcome.status is Status.ACQUIRED and outcome.hold
        return outcome.hold


@pytest.fixture
async def caller(cluster: Nodes) -> AsyncIterator[Caller]:
    backend = connect(cluster.endpoints)
    yield Caller(backend)
    await backend.close()


async def test_lock_lifecycle_through_backend_calls(caller: Caller, name: str) -> None:
    backend = caller.backend
    hold = await caller.hold(name)
    assert (hold.name, hold.owner, hold.timeout, hold.slots, hold.fence) == (
        name,
        "tester",
        LONG,
        (0,),
        str(hold.token),
    )

    refused = await caller.acquire(name)
    assert refused.status is Status.OWNED_BY_SOMEONE_ELSE and refused.hold
    assert (refused.hold.owner, refused.hold.token, refused.hold.timeout) == ("tester", hold.token, LONG)
    assert refused.nodes == (backend._failover._nodes.preferred.name,)

    waiting = asyncio.create_task(caller.acquire(name, wait=LONG))
    async with asyncio.timeout(30):
        while not (semaphore := await backend.get(name, 10)).line:
            pass
    assert (semaphore.holding, semaphore.waiting, semaphore.line[0].position) == (1, 1, 1)
    assert (await backend.list(name, "", 10))[0] == [semaphore]

    renewed = await backend.renew(name, hold.token, 30)
    assert renewed.token == hold.token and renewed.expires_at and hold.expires_at
    assert renewed.expires_at > hold.expires_at

    await backend.release(name, hold.token)
    async with asyncio.timeout(30):
        next_hold = (await waiting).hold
    assert next_hold and next_hold.token > hold.token
    with pytest.raises(NotHeld, match=name):
        await backend.release(name, hold.token)
    with pytest.raises(NotHeld):
        await backend.renew(name, hold.token)

    ended = await backend.force_release(name, next_hold.token)
    assert (ended.name, ended.owner, ended.token) == (name, "tester", next_hold.token)
    with pytest.raises(NotHeld):
        await backend.force_release(name, next_hold.token)
    assert (await backend.get(name, 0)).holding == 0


async def test_sharing_options_round_trip(caller: Caller, name: str) -> None:
    terms = Terms(permits=4, weight=3)
    first = await caller.hold(name, terms=terms)
    assert first.slots == (0, 1, 2) and first.terms == terms
    assert (await caller.acquire(name, terms=terms)).status is Status.OWNED_BY_SOMEONE_ELSE
    second = await caller.hold(name, terms=Terms(permits=4))
    assert second.slots == (3,)
    semaphore = await caller.backend.get(name, 0)
    assert [h.terms for h in semaphore.holders] == [terms, Terms(permits=4)]
    readers = name + "/readers"
    for _ in range(2):
        await caller.hold(readers, terms=Terms(shared=True, at_least=timedelta(seconds=1.5)))
    assert [h.terms.at_least for h in (await caller.backend.get(readers, 0)).holders] == [timedelta(seconds=1.5)] * 2


async def test_attempt_is_idempotent(caller: Caller, name: str) -> None:
    attempt = caller.attempt()
    first = await caller.hold(name, attempt=attempt)
    again = Attempt(attempt.client, attempt.number, attempt.lowest_open, retry=True)
    assert (await caller.hold(name, attempt=again)).token == first.token
    await caller.backend.undo(name, attempt)
    await caller.backend.undo(name, attempt)
    with pytest.raises(NotHeld):
        await caller.acquire(name, attempt=again)
    never_sent = caller.attempt()
    await caller.backend.undo(name, never_sent)
    assert (await caller.acquire(name, attempt=never_sent)).status is not Status.ACQUIRED
    assert (await caller.backend.get(name, 0)).holding == 0


async def test_holder_and_waiter_survive_leader_failure(caller: Caller, cluster: Nodes, name: str) -> None:
    hold = await caller.hold(name)
    waiting = asyncio.create_task(caller.acquire(name, wait=LONG))
    async with asyncio.timeout(30):
        while not (await caller.backend.get(name, 0)).waiting:
            pass
    cluster.kill(cluster.leader())
    async with asyncio.timeout(60):
        await caller.backend.renew(name, hold.token)
        assert (await caller.backend.get(name, 0)).waiting == 1
        await caller.backend.release(name, hold.token)
        assert (await waiting).status is Status.ACQUIRED


@pytest.mark.parametrize("leads", [True, False])
async def test_waiter_keeps_its_position_when_its_node_hangs(cluster: Nodes, name: str, leads: bool) -> None:
    """The waiter fails over and keeps its queue position, so a later waiter cannot overtake it."""
    leader = cluster.leader()
    hung = leader if leads else next(id for id in cluster.addresses if id != leader)
    others = [cluster.addresses[id] for id in cluster.addresses if id != hung]
    here, elsewhere = Caller(connect([cluster.addresses[hung], *others])), Caller(connect(others))
    hold = await elsewhere.hold(name)
    first = asyncio.create_task(here.acquire(name, wait=LONG))
    async with asyncio.timeout(30):
        while (await elsewhere.backend.get(name, 0)).waiting < 1:
            pass
    second = asyncio.create_task(elsewhere.acquire(name, wait=LONG))
    async with asyncio.timeout(60):
        while (await elsewhere.backend.get(name, 0)).waiting < 2:
            pass
        cluster.pause(hung)
        await elsewhere.backend.release(name, hold.token)
        done, _ = await asyncio.wait({first, second}, return_when=asyncio.FIRST_COMPLETED)
    assert done == {first} and first.result().status is Status.ACQUIRED
    second.cancel()
    await asyncio.wait({second})
    await here.backend.close()
    await elsewhere.backend.close()


async def test_hung_node_is_skipped_by_later_calls(cluster: Nodes, name: str) -> None:
    leader = cluster.leader()
    hung = next(id for id in cluster.addresses if id != leader)
    caller = Caller(connect([cluster.addresses[hung], cluster.addresses[leader]]))
    hold = await caller.hold(name)
    cluster.pause(hung)
    await caller.backend.renew(name, hold.token, 9)
    assert (await caller.acquire(name)).nodes == (cluster.addresses[leader],), "the next call skips the node"
    await caller.backend.close()


async def test_unavailable_lists_every_node_tried(cluster: Nodes, name: str) -> None:
    for id in cluster.addresses:
        cluster.kill(id)
    backend = connect(cluster.endpoints)
    with pytest.raises(Unavailable) as failure:
        await backend.renew(name, 1, 2)
    assert len(failure.value.nodes) == 3
    for address in cluster.addresses.values():
        assert f"{address}: connection refused" in str(failure.value)
    assert failure.value.name == name
    await backend.close()


async def test_watch_fails_over_to_another_node(caller: Caller, cluster: Nodes, name: str) -> None:
    hold = await caller.hold(name)
    node = next(
        id for id, address in cluster.addresses.items() if caller.backend._failover._nodes.preferred.name == address
    )
    async with asyncio.timeout(60), aclosing(caller.backend.watch(name)) as changes:
        first = await anext(changes)
        assert first.restart and first.synced
        while not first.semaphores:  # a follower may not have applied the acquire yet
            first = await anext(changes)
        assert first.semaphores[0].holders[0].token == hold.token
        cluster.kill(node)
        again = await anext(changes)
        assert again.restart and again.synced
        while not again.semaphores:  # the new node may apply the last commit only after the next election
            again = await anext(changes)
        (before,), (after,) = first.semaphores, again.semaphores
        # An election postpones the expiry, and may end before the watch resumes.
        postponed = replace(before.holders[0], expires_at=after.holders[0].expires_at)
        assert after == replace(before, holders=(postponed,))
        await caller.backend.release(name, hold.token)
        assert (await anext(changes)).semaphores[0].holding == 0


async def test_watch_raises_for_invalid_prefix_or_missing_credentials(tls_cluster: Nodes, caller: Caller) -> None:
    with pytest.raises(InvalidRequest, match="tried"):
        await anext(caller.backend.watch("a\n"))
    backend = connect(tls_cluster.endpoints, ca=tls_cluster.tls["ca"])
    with pytest.raises(Unauthenticated, match="tried"):
        await anext(backend.watch(""))
    await backend.close()


async def test_tls_authenticates_by_certificate_or_token(tls_cluster: Nodes, name: str) -> None:
    backend = connect(tls_cluster.endpoints, **tls_cluster.tls)
    caller = Caller(backend)
    hold = await caller.hold(name)
    await backend.release(name, hold.token)
    await backend.close()

    backend = connect(tls_cluster.endpoints, ca=tls_cluster.tls["ca"], token_file=tls_cluster.token_file)
    caller = Caller(backend)
    await caller.hold("billing/" + name)
    with pytest.raises(Denied, match="acquire"):
        await caller.hold(name)
    await backend.close()

    backend = connect(tls_cluster.endpoints, ca=tls_cluster.tls["ca"])
    with pytest.raises(Unauthenticated):
        await backend.get(name, 0)
    await backend.close()


# Responses that are hard to provoke from real nodes.

GRANTED = (
    200,
    {"status": "ACQUIRED", "name": "x", "owner": "tester", "token": "7", "timeout": "10m0s", "fence": "7", "weight": 1},
)
RELEASED = 200, {"name": "x", "token": "7", "released": True}
PROXY = 502, b"<html>Bad Gateway</html>"


@pytest.mark.parametrize(
    ("first", "may_have_acquired"),
    [
        (None, True),
        (PROXY, True),
        ((403, b"{}"), True),
        ((200, b"<html>Sign in to this network</html>"), True),
        ((200, {"status": "ACQUIRED"}), True),
        (error(500, "INTERNAL"), True),
        (error(504, "OUTCOME_UNKNOWN"), True),
        (error(503, "NOT_LEADER"), False),
        (error(503, "CLOSED"), False),
    ],
)
async def test_acquire_is_retried_at_the_next_node(first: tuple[int, object] | None, may_have_acquired: bool) -> None:
    async with ScriptedNode(first) as one, ScriptedNode(GRANTED) as two:
        caller = Caller(connect([one.address, two.address]))
        assert (await caller.hold("x")).token == 7
        (before,), (after,) = one.requests, two.requests
        assert (before["client"], before["attempt"]) == (after["client"], after["attempt"])
        assert "retry" not in before and after.get("retry", False) == may_have_acquired
        await caller.backend.close()


async def test_waiting_acquire_is_marked_as_retry_after_node_shutdown() -> None:
    """CLOSED normally means that the request had no effect, but a waiter may already be in the queue."""
    async with ScriptedNode(error(503, "CLOSED")) as one, ScriptedNode(GRANTED) as two:
        caller = Caller(connect([one.address, two.address]))
        await caller.hold("x", wait=timedelta(seconds=20))
        assert one.requests[0]["wait"].endswith("ms") and two.requests[0]["retry"]
        await caller.backend.close()


async def test_overloaded_response_delays_the_retry() -> None:
    """`Retry-After` applies after `OVERLOADED`, or after a round of failures.

    Motivation: all nodes forward to the same overloaded leader.
    """
    async with ScriptedNode(error(503, "OVERLOADED"), GRANTED) as one, ScriptedNode(GRANTED) as two:
        caller = Caller(connect([one.address, two.address]))
        began = time.monotonic()
        await caller.hold("x")
        assert time.monotonic() - began >= 1
        await caller.backend.close()


@pytest.mark.parametrize(
    ("response", "kind"),
    [
        (error(400, "INVALID"), InvalidRequest),
        (error(403, "DENIED"), Denied),
        (error(404, "NO_SUCH_PATH"), Upgrading),
        (error(409, "NOT_HELD"), NotHeld),
        (error(410, "ATTEMPT_FINISHED"), NotHeld),
        (error(429, "LIMIT"), LimitReached),
        (error(501, "UPGRADING"), Upgrading),
    ],
)
async def test_final_errors_are_not_retried(response: tuple[int, object], kind: type[Exception]) -> None:
    async with ScriptedNode(response) as one, ScriptedNode(GRANTED) as two:
        caller = Caller(connect([one.address, two.address]))
        with pytest.raises(kind, match=f"'x': this is .*tried {re.escape(one.address)}") as failure:
            await caller.acquire("x")
        assert not two.requests
        if isinstance(failure.value, LimitReached):
            assert failure.value.retry_after == timedelta(seconds=1)
        await caller.backend.close()


async def test_rejection_after_a_lost_response_raises_outcome_unknown() -> None:
    async with ScriptedNode(None) as one, ScriptedNode(error(429, "LIMIT")) as two:
        caller = Caller(connect([one.address, two.address]))
        with pytest.raises(OutcomeUnknown, match="this is LIMIT") as failure:
            await caller.acquire("x")
        assert [node.partition(": ")[0] for node in failure.value.nodes] == [one.address, two.address]
        await caller.backend.close()


async def test_stale_connection_is_retried_at_the_same_node() -> None:
    """If a reused connection was closed, the same node gets the next try.

    Motivation: a healthy node closes idle connections. This one does so on the second request.
    """
    async with ScriptedNode(GRANTED, None, (200, {**GRANTED[1], "token": "8"})) as one, ScriptedNode(GRANTED) as two:
        caller = Caller(connect([one.address, two.address]))
        await caller.hold("x")
        await caller.hold("x")
        assert [request.get("retry", False) for request in one.requests] == [False, False, True] and not two.requests
        await caller.backend.close()


async def test_watch_backs_off_when_streams_end_immediately() -> None:
    """A watch resets its backoff only if its stream lasted for a second.

    Motivation: each new stream resends the whole state.
    """
    change = b'data: {"restart": true, "synced": true}\n\n'
    async with ScriptedNode((200, change)) as node:
        backend = connect([node.address])
        with suppress(TimeoutError):
            async with asyncio.timeout(1), aclosing(backend.watch("")) as changes:
                async for event in changes:
                    assert event.restart
        assert 2 <= len(node.requests) < 30
        await backend.close()


async def test_watch_retries_a_limit_error_only_after_it_has_synced() -> None:
    """A watch that has synced retries at a full node.

    Motivation: all watchers of a failed node arrive at the others together.
    """
    change = 200, b'data: {"synced": true}\n\n'
    full = error(429, "LIMIT")
    async with ScriptedNode(full) as node:
        backend = connect([node.address])
        with pytest.raises(LimitReached):
            await anext(backend.watch(""))
        await backend.close()
    async with ScriptedNode(change, full, change) as node:
        backend = connect([node.address])
        async with aclosing(backend.watch("")) as changes:
            assert (await anext(changes)).synced and (await anext(changes)).synced
        assert len(node.requests) == 3
        await backend.close()


async def test_name_with_a_lone_surrogate_is_rejected(caller: Caller) -> None:
    for call in (caller.acquire("\ud800"), caller.backend.get("\ud800", 0)):
        with pytest.raises(InvalidRequest, match="UTF-8"):
            await call


async def test_next_call_avoids_the_failed_node() -> None:
    """After a failure at a node, later calls try it last.

    Motivation: every call would wait for the same frozen node.
    """
    async with ScriptedNode(PROXY) as one, ScriptedNode(GRANTED) as two:
        backend = connect([one.address, two.address])
        await backend.renew("x", 7)
        await backend.renew("x", 7)
        assert (len(one.requests), len(two.requests)) == (1, 2)
        await backend.close()


async def test_release_retry_after_a_lost_response_does_not_raise() -> None:
    async with ScriptedNode(None) as one, ScriptedNode(error(409, "NOT_HELD")) as two:
        backend = connect([one.address, two.address])
        assert await backend.release("x", 7) is False, "a retry that finds no lock confirms nothing"
        await backend.close()
        backend = connect([one.address, two.address])
        assert (await backend.force_release("x", 7)).token == 7
        await backend.close()


async def test_persistent_proxy_error_raises_outcome_unknown() -> None:
    async with ScriptedNode(PROXY) as node:
        backend = connect([node.address])
        with pytest.raises(OutcomeUnknown, match="502"):
            await backend.renew("x", 7, 2)
        await backend.close()


@pytest.mark.parametrize(
    "endpoint",
    [
        "7362",
        "[n1",
        "n1:",
        "n1:0",
        "n1:65536",
        "n1:nosuchservice",
        "ftp://n1:1",
        "http://n1:1/v1?x=1",
        "n 1:1",
        "a:b:7362",
        "me:secret@n1:1",
    ],
)
def test_invalid_endpoint_is_rejected(endpoint: str) -> None:
    with pytest.raises(InvalidRequest, match="endpoint") as failure:
        connect([endpoint])
    assert "secret" not in str(failure.value)


def _read(file: str) -> str:
    return Path(file).read_text()


def test_http_endpoint_rejects_ca_argument_but_ignores_ca_variable(
    tls_cluster: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(InvalidRequest, match="use https"):
        connect("http://n1:1", ca=tls_cluster.tls["ca"])
    monkeypatch.setenv("SEMANODE_TLS_CA", tls_cluster.tls["ca"])  # for another cluster
    connect("http://n1:1")


@pytest.mark.parametrize(
    ("variable", "arguments", "warns"),
    [
        ("n1", {}, True),
        ("http://n1", {}, True),
        ("n1", {"endpoints": "n2"}, True),
        ("https://n1", {}, False),
        ("n1", {"ca": "ca.pem"}, False),
        ("n1", {"endpoints": "http://n2"}, False),
    ],
)
def test_server_name_without_tls_causes_a_warning(monkeypatch, caplog, variable, arguments, warns) -> None:
    monkeypatch.setenv("SEMANODE_ENDPOINTS", variable)
    monkeypatch.setenv("SEMANODE_TLS_SERVER_NAME", "node.sema")
    _settings.read(**arguments)
    assert ("SEMANODE_TLS_SERVER_NAME is set" in caplog.text) == warns


async def test_settings_come_from_the_environment(
    tls_cluster: Nodes, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The client reads the same variables as the CLI and, like the CLI, uses TLS if a CA is set."""
    monkeypatch.setenv("SEMANODE_ENDPOINTS", ", ".join(tls_cluster.addresses.values()))
    monkeypatch.setenv("SEMANODE_TLS_CA", f'"{tls_cluster.tls["ca"]}"')
    monkeypatch.setenv("SEMANODE_TLS_CERT", "")
    monkeypatch.setenv("SEMANODE_TLS_SERVER_NAME", "node.sema")
    monkeypatch.setenv("SEMANODE_AUTH_TOKEN", _read(tls_cluster.token_file))
    backend = connect()
    await Caller(backend).hold("billing/" + name)
    await backend.close()


async def test_token_file_is_reloaded(tmp_path: Path) -> None:
    first, second = "sema_" + "a" * 48, "sema_" + "b" * 48
    file = tmp_path / "token"
    file.write_text(first + "\n")
    async with ScriptedNode(GRANTED) as node:
        backend = connect([node.address], token_file=file)
        for content, want in [(first, first), (second, second), (second[:20], second), ("", second), (first, first)]:
            file.write_text(content)
            os.utime(file, ns=(0, len(node.requests)))  # file system timestamps may be too coarse for this test
            await backend.renew("x", 7)
            assert f"Authorization: Bearer {want}\r\n" in node.requests[-1]["head"]
        await backend.close()


async def test_last_token_stays_in_use_without_its_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    token = "sema_" + "a" * 48
    file = tmp_path / "token"
    file.write_text(token)
    source = _credentials.token_source(None, str(file))
    assert source
    valid = await source(False)
    warnings: list[object] = []
    monkeypatch.setattr(_credentials, "_log", SimpleNamespace(log=lambda *message: warnings.append(message)))
    for count in (1, 2):
        file.unlink()
        for hours in (1, 2):
            monkeypatch.setattr(_credentials, "_clock", SimpleNamespace(monotonic=lambda hours=hours: hours * 1e9))
            assert await source(False) == valid
        assert len(warnings) == count
        file.write_text(token)
        assert await source(False) == valid


@pytest.mark.parametrize("credentials", [("token_file",), ("cert", "key")], ids=["token", "certificate"])
def test_relative_paths_survive_change_of_directory(
    tls_cluster: Nodes, name: str, credentials: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sources = {**tls_cluster.tls, "token_file": tls_cluster.token_file}
    files: dict[str, Any] = {option: option for option in ("ca", *credentials)}
    for option in files:
        (tmp_path / option).write_bytes(Path(sources[option]).read_bytes())
    monkeypatch.chdir(tmp_path)
    client = Client(tls_cluster.endpoints, **files)
    (tmp_path / "elsewhere").mkdir()
    monkeypatch.chdir("elsewhere")
    prefix = "billing/" if "token_file" in files else "jobs/"
    with pickle.loads(pickle.dumps(client)) as copy, copy.lock(prefix + name):  # a copy reads the files again
        pass


def test_certificates_are_reloaded(tls_cluster: Nodes, tmp_path: Path) -> None:
    files = {name: tmp_path / name for name in tls_cluster.tls}
    for name, file in files.items():
        file.write_bytes(Path(tls_cluster.tls[name]).read_bytes())
    context = TLS(files["ca"], files["cert"], files["key"])._context
    first = context()
    assert context() is first
    os.utime(files["cert"], ns=(1, 1))
    second = context()
    assert second is not first
    files["key"].write_text("half a k")  # simulates a partly written file
    assert context() is second


def test_invalid_token_is_rejected_without_revealing_it(tmp_path: Path) -> None:
    secret = "sema_" + "a" * 40
    (tmp_path / "token").write_text(secret)
    for options in ({"token": secret}, {"token_file": tmp_path / "token"}, {"token_file": secret}):
        with pytest.raises(InvalidRequest, match="token") as failure:
            connect(["https://n1:1"], **options)  # type: ignore[arg-type]
        assert secret not in str(failure.value)


async def test_token_is_not_sent_without_tls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("semanode._runtime._native.getaddrinfo", lambda *_: [(0, 0, 0, "", ("127.0.0.1", 0))])
    async with ScriptedNode(GRANTED) as node:
        backend = connect(f"http://remote.example:{node.port}", token="sema_" + "a" * 48)
        with pytest.raises(Unauthenticated, match="without TLS"):
            await backend.get("x", 0)
        assert not node.requests


async def test_base_path_precedes_every_route() -> None:
    async with ScriptedNode(GRANTED) as node:
        backend = connect(f"http://{node.address}/locks/")
        await backend.renew("x", 7)
        assert node.requests[0]["head"].startswith("POST /locks/v1/touch ")
        await backend.close()


@pytest.mark.parametrize("value", ["a:1,b:2", " a:1 b:2 ", '"a:1, b:2"', "'a:1','b:2'", '"a:1","b:2"', "a:1,\r\nb:2,"])
def test_endpoints_variable_is_read_as_the_cli_reads_it(value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SEMANODE_ENDPOINTS", value)
    assert [str(endpoint) for endpoint in _settings.read().endpoints] == ["a:1", "b:2"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("mark", ["", "\ufeff"])
async def test_token_file_is_read_as_the_cli_reads_it(
    encoding: str, mark: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    token = "sema_" + "a" * 48
    (tmp_path / "token").write_bytes(f"{mark}{token}\r\n".encode(encoding))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("SEMANODE_TOKEN_FILE", " ~/token ")
    async with ScriptedNode(GRANTED) as node:
        backend = connect(node.address)
        await backend.renew("x", 7)
        assert f"Bearer {token}\r\n" in node.requests[0]["head"]
        await backend.close()


async def test_delayed_copy_of_a_grant_is_not_a_second_grant() -> None:
    """A success that equals the previous one on its connection is rejected if the requests differ.

    Motivation: a second copy of a grant would give two holders.
    """
    refused = 409, {"status": "OWNED_BY_SOMEONE_ELSE", "name": "x"}
    async with ScriptedNode(GRANTED, GRANTED, refused) as node:
        caller = Caller(connect(node.address))
        await caller.hold("x")
        assert (await caller.acquire("x")).status is Status.OWNED_BY_SOMEONE_ELSE
        await caller.backend.close()


async def test_each_address_of_a_name_is_a_node(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first address accepts connections and never responds. A waiter leaves it long before its wait is over."""
    async with ScriptedNode(GRANTED) as node:
        with socket.create_server(("127.0.0.2", node.port)):
            found = [(0, 0, 0, "", (address, 0)) for address in ("127.0.0.2", "127.0.0.1")]
            monkeypatch.setattr("semanode._runtime._native.getaddrinfo", lambda *_: found)
            caller = Caller(connect(f"nodes.example:{node.port}"))
            async with asyncio.timeout(30):
                await caller.hold("x", wait=LONG)
            assert node.requests[0]["retry"] and f"Host: nodes.example:{node.port}" in node.requests[0]["head"]
            await caller.backend.close()


async def test_unknown_host_name_raises_unavailable(monkeypatch: pytest.MonkeyPatch) -> None:
    def unknown(*_: object) -> None:
        raise OSError(-2, "Name or service not known")

    monkeypatch.setattr("semanode._runtime._native.getaddrinfo", unknown)
    with pytest.raises(Unavailable, match="nodes.example:7362: cannot resolve"):
        await connect("nodes.example").get("x", 0, 2)
