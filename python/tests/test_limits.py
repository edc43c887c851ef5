"""An error names an operator's limit and who set it."""

from collections.abc import Iterator

import pytest
from nodes import Nodes
from support import held_elsewhere

from semanode import Client, LockHeld


@pytest.fixture
def client(cluster: Nodes) -> Iterator[Client]:
    with Client(cluster.endpoints) as client:
        yield client


@pytest.fixture(autouse=True)
def _clear_limit(cluster: Nodes, name: str) -> Iterator[None]:
    yield
    cluster.request(cluster.leader(), "/v1/limit", {"name": name, "clear": True})


def set_limit(cluster: Nodes, name: str, permits: int) -> None:
    response = cluster.request(cluster.leader(), "/v1/limit", {"name": name, "limit": permits, "owner": "alice"})
    assert "error" not in response


@pytest.mark.parametrize("wait", [0, 2])
@pytest.mark.parametrize(("permits", "state"), [(1, "limited to 1"), (0, "paused")])
def test_error_names_holder_and_limit(
    cluster: Nodes, client: Client, name: str, permits: int, state: str, wait: int
) -> None:
    with Client(cluster.endpoints) as other:
        holder = held_elsewhere(other, name, permits=8, owner="worker")
        set_limit(cluster, name, permits)
        with pytest.raises(LockHeld) as error:
            client.lock(name, permits=8, wait=wait).acquire()
        holder.release()
    assert error.value.args[0] == f"held by 'worker', and is {state} by 'alice'"


def test_paused_name_is_not_reported_as_held(cluster: Nodes, client: Client, name: str) -> None:
    set_limit(cluster, name, 0)
    with pytest.raises(LockHeld) as error:
        client.lock(name, wait=0).acquire()
    assert error.value.args[0] == "paused by 'alice'"
    with pytest.raises(LockHeld) as error:
        client.lock(f"{name}/other", also=[name], wait=0).acquire()
    assert error.value.args[0] == f"{name!r} is paused by 'alice'"
    with pytest.raises(LockHeld, match="found no free member: .*paused by 'alice'"):
        client.lock(f"{name}/queue", one_of=[name], wait=0).acquire()


def test_wait_until_free_names_a_pause(cluster: Nodes, client: Client, name: str) -> None:
    with client.lock(name, owner="worker"):
        set_limit(cluster, name, 0)
        with pytest.raises(LockHeld, match="held by 'worker', and is paused by 'alice'"):
            client.wait_until_free(name, wait=0).result()
    with pytest.raises(LockHeld) as error:
        client.wait_until_free(name, wait=0).result()
    assert error.value.args[0] == "paused by 'alice'"
