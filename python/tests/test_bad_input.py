"""Text that is not valid Unicode, and files that are too large."""

import os
import socket
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from nodes import Nodes

from semanode import Client, InvalidRequest
from semanode.testing import FakeCluster

TOKEN = "sema_" + "a" * 48
CALLS: dict[str, Callable[[Client, str], object]] = {
    "name": lambda client, text: client.lock(text),
    "owner": lambda client, text: client.lock("a", owner=text),
    "also": lambda client, text: client.lock("a", also=[text]),
    "one_of": lambda client, text: client.lock("a", one_of=[text]),
    "get": lambda client, text: client.get(text),
    "list": lambda client, text: client.list(text),
    "watch": lambda client, text: client.watch(text),
    "release_token": lambda client, text: client.release_token(text, 1),
    "history": lambda client, text: client.history(text),
    "history by owner": lambda client, text: client.history(owner=text),
    "deadlocks": lambda client, text: client.deadlocks(text),
}


@pytest.fixture
def endpoint() -> Iterator[str]:
    """An address that never responds, so that an error must come from the client itself."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


@pytest.mark.parametrize("call", CALLS)
def test_surrogate_is_rejected(call: str, endpoint: str) -> None:
    with Client(endpoint) as real:
        for client in (real, FakeCluster().client()):
            for text in ("a\ud800", "\udcff"):
                with pytest.raises(InvalidRequest, match="not valid Unicode"):
                    CALLS[call](client, text)


@pytest.mark.parametrize("text", ["\U0001f600", "\ufffd"])
def test_valid_unicode_is_accepted(text: str) -> None:
    client = FakeCluster().client()
    with client.lock(text, owner=text):
        assert [(lock.name, lock.holders[0].owner) for lock in client.list(text)] == [(text, text)]


@pytest.mark.parametrize("option", ["token_file", "ca", "cert", "key"])
def test_large_file_is_rejected(option: str, endpoint: str, tmp_path: Path) -> None:
    small = tmp_path / "small"
    small.touch()
    large = tmp_path / "large"
    large.write_text(TOKEN.ljust(2**20 + 1))
    others = {"cert": {"key": small}, "key": {"cert": small}}.get(option, {})
    for path in [large] if sys.platform == "win32" else [large, "/dev/zero"]:
        with pytest.raises(InvalidRequest, match="larger than 1 MiB"):
            Client(f"https://{endpoint}", **others, **{option: path})


def test_largest_token_file_is_accepted(endpoint: str, tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text(TOKEN.rjust(2**20))
    Client(endpoint, token_file=file).close()


@pytest.mark.skipif(sys.platform == "win32", reason="needs /dev/fd")
def test_key_from_a_pipe_is_read_once(tls_cluster: Nodes, endpoint: str) -> None:
    reader, writer = os.pipe()
    os.write(writer, Path(tls_cluster.tls["key"]).read_bytes())
    os.close(writer)
    try:
        Client(endpoint, cert=tls_cluster.tls["cert"], key=f"/dev/fd/{reader}").close()
    finally:
        os.close(reader)
