"""A client that has never had a response from a node logs the cause once."""

import asyncio
import socket
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from nodes import Nodes, free_ports
from support import started
from virtual import NEVER, FakeNode, Warnings, connected, in_virtual_time, no_leader, now, success

import semanode
from semanode._backend import Attempt, Request
from semanode._runtime._timeouts import FIRST_CONTACT_TIME

WARNING = "no response from any node"
FORMS = {
    "blocking": "client.lock('a').acquire()",
    "asyncio": "asyncio.run(client.lock('a').acquire_async())",
}


def first_line(call: str, endpoints: list[str], prelude: str = "", **settings: str) -> str:
    """Return the first output of a program that does not configure logging."""
    script = f"""
        client = semanode.Client({endpoints}, **{settings})
        try:
            {call}
        except semanode.InvalidRequest:
            time.sleep(3600)
        """
    with started(script, prelude=prelude) as child:
        assert child.stdout
        return child.stdout.readline()


@pytest.fixture
def silent_port() -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener.getsockname()[1]


@pytest.mark.parametrize("form", FORMS)
def test_warning_names_each_endpoint_with_its_cause(form: str, silent_port: int) -> None:
    closed, silent = f"127.0.0.1:{free_ports(1)[0]}", f"127.0.0.1:{silent_port}"
    no_dns = """
        import socket, semanode._runtime._native
        def fail(*_):
            raise socket.gaierror(socket.EAI_NONAME, "unknown host")
        semanode._runtime._native.getaddrinfo = fail
        semanode._runtime._timeouts.FIRST_CONTACT_TIME = 4  # a busy machine may be slow to try all endpoints
        """
    line = first_line(FORMS[form], [closed, silent, "node.invalid:1"], no_dns)
    assert line.startswith(WARNING)
    assert f"{closed} (connection refused: check SEMANODE_ENDPOINTS" in line
    assert f"{silent} (the address does not respond: check SEMANODE_ENDPOINTS" in line
    assert "node.invalid:1 (the host name does not resolve: check SEMANODE_ENDPOINTS" in line


@pytest.mark.parametrize("form", FORMS)
def test_warning_names_a_missing_ca(form: str, tls_cluster: Nodes) -> None:
    address = tls_cluster.addresses["n1"]
    line = first_line(FORMS[form], [address])
    assert line.startswith(f"{WARNING}: {address} (the node requires TLS: set SEMANODE_TLS_CA")


def test_warning_names_a_wrong_ca(tls_cluster: Nodes, tmp_path: Path) -> None:
    tls_cluster.run("cert", "ca", "--dir", str(tmp_path))
    line = first_line(FORMS["blocking"], tls_cluster.endpoints[:1], ca=str(tmp_path / "ca.pem"))
    assert "unknown CA: check SEMANODE_TLS_CA" in line


def test_warning_names_a_node_without_tls(cluster: Nodes, tls_cluster: Nodes) -> None:
    line = first_line(FORMS["blocking"], [cluster.addresses["n1"]], **tls_cluster.tls)
    assert "the node does not use TLS: unset SEMANODE_TLS_CA" in line


def test_warning_names_a_missing_client_certificate(semanode: Path) -> None:
    nodes = Nodes(semanode, tls=True, access_file=False)
    try:
        line = first_line(FORMS["asyncio"], nodes.endpoints[:1], ca=nodes.tls["ca"])
    finally:
        nodes.close()
    assert "the node requires a client certificate: set SEMANODE_TLS_CERT and SEMANODE_TLS_KEY" in line


def test_response_on_the_fast_path_counts(cluster: Nodes, name: str) -> None:
    with semanode.Client(cluster.endpoints) as client, client.lock(name):
        assert not client._session().backend._failover._nodes.first_contact.pending


# In virtual time.


async def call(backend: Any, operation: str) -> None:
    request = Request("a", "me", timedelta(seconds=30))
    calls = {
        "get": lambda: backend.get("a", 0),
        "wait": lambda: backend.acquire(request, Attempt("c", 1, 1), 20),
        "status": backend.status,
        "watch": lambda: anext(backend.watch("")),
    }
    await calls[operation]()


FAILURES = {
    "frozen": (lambda *_: (NEVER, 200, {}), "the address does not respond"),
    "closing": (lambda *_: (0, 0, {}), "connection closed"),
    "another server": (lambda *_: (0, 404, b"<html>"), "not from a node"),
}


@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize("operation", ["get", "wait", "status", "watch"])
@in_virtual_time
async def test_every_call_warns_once_within_three_seconds(operation: str, failure: str, warnings: Warnings) -> None:
    """A new client warns if no node has responded within 2 s.

    Motivation: a wrong address or TLS setting looks like a hang.
    """
    reply, cause = FAILURES[failure]
    async with connected(FakeNode(reply, leader="self")) as backend:
        for _ in range(2):
            with pytest.raises((semanode.Unavailable, semanode.OutcomeUnknown)):
                await call(backend, operation)
        assert now() > 15, "the calls keep trying"
    [(at, text)] = warnings
    assert at < 3
    assert cause in text


@in_virtual_time
async def test_node_without_a_leader_has_responded(warnings: Warnings) -> None:
    async with connected(FakeNode(lambda *_: no_leader())) as backend:
        with pytest.raises(semanode.Unavailable):
            await call(backend, "get")
    assert not warnings


@pytest.mark.parametrize("leader", ["self", ""])
@in_virtual_time
async def test_first_call_may_wait_for_a_busy_lock(leader: str, warnings: Warnings) -> None:
    node = FakeNode(lambda operation, _: success(15 if operation == "acquire" else 0), leader=leader)
    async with connected(node) as backend:
        await call(backend, "wait")
    assert not warnings


@in_virtual_time
async def test_one_responding_node_is_enough(warnings: Warnings) -> None:
    frozen = FakeNode(lambda *_: (NEVER, 200, {}), leader="self")
    async with connected(frozen, FakeNode(lambda *_: success(0), leader="self")) as backend:
        await call(backend, "wait")
        await asyncio.sleep(10)
    assert not warnings


@in_virtual_time
async def test_outage_after_a_response_is_not_reported(warnings: Warnings) -> None:
    async with connected(node := FakeNode(lambda *_: success(0))) as backend:
        await call(backend, "wait")
        node.reply = lambda *_: (0, 0, {})
        with pytest.raises(semanode.Unavailable):
            await call(backend, "get")
    assert not warnings


@in_virtual_time
async def test_cancelled_first_call_leaves_the_warning_to_the_next(warnings: Warnings) -> None:
    async with connected(FakeNode(lambda *_: (NEVER, 200, {}))) as backend:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(call(backend, "get"), 0.1)
        await asyncio.sleep(10)
        assert not warnings
        with pytest.raises(semanode.Unavailable):
            await call(backend, "get")
    assert [at for at, _ in warnings] == [pytest.approx(10.1 + FIRST_CONTACT_TIME)]


@in_virtual_time
async def test_uwsgi_master_warns_only_during_a_call(warnings: Warnings, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("semanode._runtime._process.is_uwsgi_master", lambda: True)
    async with connected(FakeNode(lambda *_: (0, 0, {}))) as backend:
        with pytest.raises(semanode.Unavailable):
            await backend.get("a", 0, within=1)
        await asyncio.sleep(10)
        assert not warnings
        with pytest.raises(semanode.Unavailable):
            await call(backend, "get")
    assert len(warnings) == 1
