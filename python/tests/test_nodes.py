"""Tests of the cluster fixtures that the other tests rely on."""

from __future__ import annotations

from nodes import Nodes


def test_nodes_come_back(cluster: Nodes, name: str) -> None:
    leader = cluster.leader()
    cluster.kill(leader)
    assert cluster.leader() != leader
    cluster.restart(leader)
    assert cluster.request(leader, "/v1/acquire", {"name": name})["status"] == "ACQUIRED"


def test_a_paused_node_leads_no_more(cluster: Nodes) -> None:
    leader = cluster.leader()
    cluster.pause(leader)
    assert cluster.leader() != leader


def test_tls(tls_cluster: Nodes, name: str) -> None:
    assert tls_cluster.request("n1", "/v1/acquire", {"name": name})["status"] == "ACQUIRED"
