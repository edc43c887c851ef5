"""Tests of the cluster fixtures that the other tests rely on."""

from nodes import Nodes


def test_killed_leader_is_replaced_and_can_restart(cluster: Nodes, name: str) -> None:
    leader = cluster.leader()
    cluster.kill(leader)
    assert cluster.leader() != leader
    cluster.restart(leader)
    assert cluster.request(leader, "/v1/acquire", {"name": name})["status"] == "ACQUIRED"


def test_paused_leader_is_replaced(cluster: Nodes) -> None:
    leader = cluster.leader()
    cluster.pause(leader)
    assert cluster.leader() != leader


def test_tls_cluster_serves_requests(tls_cluster: Nodes, name: str) -> None:
    assert tls_cluster.request("n1", "/v1/acquire", {"name": name})["status"] == "ACQUIRED"
