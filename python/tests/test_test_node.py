"""TestNode runs a real node that a test can stop and start, and leaves nothing behind."""

import os
import socket
import tempfile
from pathlib import Path

import pytest
from support import PATIENCE, output_of

from semanode import LockHeld, SemaError, Unavailable, _test_node
from semanode.testing import TestNode


@pytest.fixture(autouse=True)
def temporary(semanode: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory in which the nodes create theirs."""
    directory = tmp_path / "temporary"
    directory.mkdir()
    monkeypatch.setenv("SEMANODE", str(semanode))
    monkeypatch.setenv("TMPDIR", str(directory))
    monkeypatch.setattr(tempfile, "tempdir", str(directory))
    return directory


def assert_removed(endpoint: str, temporary: Path) -> None:
    assert not list(temporary.iterdir())
    host, port = endpoint.split(":")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port))).close()


def test_restarted_node_has_its_address_and_locks(temporary: Path) -> None:
    with TestNode() as node:
        endpoint = node.endpoint
        with node.client().lock("a", ttl=3600):
            node.stop()
            node.stop()
            with pytest.raises(Unavailable):
                node.client().lock("b", wait=0.1).acquire()
            node.start()
            node.start()
            assert node.endpoint == endpoint
            with pytest.raises(LockHeld):
                node.client().lock("a", wait=0).acquire()
    assert_removed(endpoint, temporary)


def test_relative_path_in_a_flag_survives_a_change_of_directory(
    temporary: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "node.yaml").write_text("log-level: warn\n")
    monkeypatch.chdir(tmp_path)
    with TestNode("--config", "node.yaml") as node:
        monkeypatch.chdir(temporary)
        node.stop()
        node.start()


@pytest.mark.skipif(os.name == "nt", reason="Windows cannot delete a working directory")
def test_node_starts_after_its_working_directory_was_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    deleted = tmp_path / "deleted"
    deleted.mkdir()
    monkeypatch.chdir(deleted)
    with TestNode() as node:
        deleted.rmdir()
        node.stop()
        node.start()
    TestNode().close()


def test_closed_node_rejects_further_use() -> None:
    node = TestNode()
    node.close()
    node.close()
    for call in node.start, node.client:
        with pytest.raises(RuntimeError, match="closed"):
            call()


def test_node_and_client_ignore_the_variables_of_another_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in "SEMANODE_TLS_CA", "SEMANODE_TLS_CERT", "SEMANODE_TOKEN_FILE", "SEMANODE_CONFIG":
        monkeypatch.setenv(variable, "missing")
    with TestNode() as node, node.client().lock("a", wait=PATIENCE):
        pass


def test_taken_port_is_replaced(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        taken = [f"127.0.0.1:{server.getsockname()[1]}"]
        free_address = _test_node._free_address
        monkeypatch.setattr(_test_node, "_free_address", lambda: taken.pop() if taken else free_address())
        with TestNode() as node:
            assert node.client().get("a").result().free


def test_failed_start_reports_the_cause(temporary: Path, tmp_path: Path) -> None:
    with pytest.raises(SemaError, match=r"exited with code \d+: .*--no-such-flag"):
        TestNode("--no-such-flag")
    with pytest.raises(SemaError, match=r"found no executable .*missing.*set \$SEMANODE"):
        TestNode(executable=tmp_path / "missing")
    assert not list(temporary.iterdir())


def test_node_that_is_never_ready_is_removed(temporary: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    executable = tmp_path / "hangs"
    executable.write_text("#!/bin/sh\nexec sleep 60\n")
    executable.chmod(0o755)
    monkeypatch.setattr(_test_node, "_START_TIME", 0)
    with pytest.raises(SemaError, match="not ready after"):
        TestNode(executable=executable)
    assert not list(temporary.iterdir())


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_node_is_removed_at_the_exit_of_its_creator_only(temporary: Path) -> None:
    script = """
        from semanode.testing import TestNode
        node = TestNode()
        if os.fork() == 0:
            sys.exit()
        os.wait()
        assert os.listdir(os.environ["TMPDIR"]) and node.client().get("a").result().free
        print(node.endpoint)
    """
    assert_removed(output_of(script).splitlines()[-1], temporary)
