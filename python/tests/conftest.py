"""Shared fixtures. The clusters of real nodes last for the whole session and are healed after each test."""

import logging
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from nodes import Nodes
from support import Network
from virtual import Warnings, recorded_warnings

from semanode import Client
from semanode._runtime import _io_thread
from semanode._runtime._stalls import Stalls


@pytest.fixture(scope="session")
def semanode(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The semanode binary: $SEMANODE if it is set, otherwise a build of this checkout."""
    if given := os.environ.get("SEMANODE"):
        return Path(given).absolute()
    binary = tmp_path_factory.mktemp("bin") / "semanode"
    checkout = Path(__file__).parents[2]
    subprocess.run(["go", "build", "-buildvcs=false", "-o", binary, "./cmd/semanode"], cwd=checkout, check=True)
    return binary


@pytest.fixture(scope="session")
def _plain_nodes(semanode: Path) -> Iterator[Nodes]:
    nodes = Nodes(semanode)
    yield nodes
    nodes.close()


@pytest.fixture(scope="session")
def _tls_nodes(semanode: Path) -> Iterator[Nodes]:
    nodes = Nodes(semanode, tls=True)
    yield nodes
    nodes.close()


@pytest.fixture
def cluster(_plain_nodes: Nodes) -> Iterator[Nodes]:
    """Three nodes without TLS. Locks of earlier tests may still be held, so use the `name` fixture."""
    yield _plain_nodes
    _plain_nodes.heal()


@pytest.fixture
def tls_cluster(_tls_nodes: Nodes) -> Iterator[Nodes]:
    """Three nodes with TLS that require a client certificate or an access token."""
    yield _tls_nodes
    _tls_nodes.heal()


@pytest.fixture
def name(request: pytest.FixtureRequest) -> str:
    """A lock name that no other test uses."""
    return str(request.node.nodeid)


@pytest.fixture
def fixed_order(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients change nodes only after a failure, and send no pings that would consume scripted responses."""
    monkeypatch.setattr("semanode._transport._nodes.Nodes.hinted_by", lambda *_: None)
    monkeypatch.setattr("semanode._runtime._timeouts.FIRST_PING_AFTER", 3600)


@pytest.fixture(autouse=True)
def _forget_stalls() -> None:
    """An earlier test that has moved the clock forward and back leaves a stall in the future."""
    for loop in list(_io_thread._loops.values()):
        vars(loop.stalls).update(vars(Stalls()))


@pytest.fixture
def network() -> Network:
    return Network()


@pytest.fixture
def client(network: Network) -> Client:
    return Client(backend=network)


@pytest.fixture
def warnings() -> Iterator[Warnings]:
    """The warnings of a test in virtual time, each with its time."""
    with recorded_warnings() as seen:
        yield seen


@pytest.fixture
def caplog(caplog: pytest.LogCaptureFixture) -> Iterator[pytest.LogCaptureFixture]:
    """The log without the delayed warnings that the clients and locks of earlier tests may still cause."""

    def is_current(record: logging.LogRecord) -> bool:
        delayed = "no response from any node", "holder of the same client", "can no longer release it", "stalled"
        return not any(text in record.getMessage() for text in delayed)

    caplog.handler.addFilter(is_current)
    yield caplog
    caplog.handler.removeFilter(is_current)
