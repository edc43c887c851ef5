"""Combines the status that each node reports. conformance/status.json has the cases that all clients share."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from semanode._model import ClusterStatus, NodeStatus
from semanode._transport import _wire

_INITIAL_TERM = 1
"""The Raft term in which a cluster is bootstrapped. Every leader has a later one."""


@dataclass(frozen=True, slots=True)
class View:
    """The status that one node reports."""

    status: ClusterStatus
    members: Mapping[str, str]
    """The member name for each node ID. It differs between two disks that had the same ID. Older nodes omit it."""

    @property
    def reached(self) -> list[NodeStatus]:
        return [node for node in self.status.nodes if not node.error]

    @property
    def has_not_joined(self) -> bool:
        """Whether the view is from an older node with an empty disk, which reports only itself, as healthy."""
        nodes = self.status.nodes
        return len(nodes) == 1 and not self.status.leader and nodes[0].term <= _INITIAL_TERM

    def same_member(self, other: View, node_id: str) -> bool:
        """Report whether the ID refers to the same member in both views."""
        if node_id not in self.members or node_id not in other.members:
            return False
        ours = self.members[node_id]
        theirs = other.members[node_id]
        return not ours or not theirs or ours == theirs

    def same_members(self, other: View) -> bool:
        return all(self.same_member(other, node_id) for node_id in [*self.members, *other.members])


def to_view(of: dict[str, Any]) -> View:
    """Read a node's response. Correct that of an older node, which takes any process with a member's ID for it."""
    status = _wire.to_status(of)
    members = {node["id"]: node.get("member", "") for node in of["nodes"]}
    had_election = any(node.term > _INITIAL_TERM for node in status.nodes)
    if not had_election or not status.cluster_id:
        return View(status, members)

    def corrected(node: NodeStatus) -> NodeStatus:
        unverified = not members[node.id] and not node.error
        if unverified and node.term <= _INITIAL_TERM:
            error = "no leader has reached the node, which may have an empty disk"
            return replace(node, state="unreachable", error=error)
        return node

    return View(replace(status, nodes=tuple(map(corrected, status.nodes))), members)


def combine(views: Mapping[str, View], failures: Mapping[str, str]) -> ClusterStatus:
    """Return the best view, completed from other views of the same cluster. Both mappings are by endpoint."""
    best = max(views.values(), key=lambda view: _rank(view, views.values()))
    same_cluster = [view for view in views.values() if view.status.cluster_id == best.status.cluster_id]
    running = _running_nodes(best, same_cluster)

    warnings = [f"cannot query {endpoint} ({why})" for endpoint, why in failures.items() if endpoint not in views]
    for endpoint, view in views.items():
        for text in _disagreements(view, best, running):
            warnings.append(f"{_name_of_source(view)} at {endpoint} {text}")
    warnings += best.status.warnings
    for view in same_cluster:
        # A node's own warnings start with its ID. The best view lacks those of the nodes that it cannot reach.
        warnings += [text for text in view.status.warnings if text.partition(": ")[0] in running]

    nodes = tuple(running.get(node.id, node) for node in best.status.nodes)
    return replace(best.status, nodes=nodes, warnings=tuple(dict.fromkeys(warnings)))


def _rank(view: View, views: Iterable[View]) -> tuple[int, int, int, int]:
    """Prefer the cluster with the most endpoints, then the latest leader, then the most complete view."""
    status = view.status
    same_cluster = [other for other in views if status.cluster_id and other.status.cluster_id == status.cluster_id]
    term = status.leader.term if status.leader else 0
    with_version = [node for node in view.reached if node.version]
    return len(same_cluster), term, len(view.reached), len(with_version)


def _running_nodes(best: View, same_cluster: list[View]) -> dict[str, NodeStatus]:
    """Return the members of the best view that any member has reached, by ID."""
    joined = [view for view in same_cluster if not view.has_not_joined]
    running = {}
    for view in [*joined, best]:  # the best view is last, so that its reports take precedence
        for node in view.reached:
            if view.same_member(best, node.id):
                running[node.id] = node
    return running


def _name_of_source(view: View) -> str:
    """Name the node that has reported a view. It always reaches itself."""
    return view.reached[0].id if len(view.reached) == 1 else "the node"


def _disagreements(view: View, best: View, running: Mapping[str, NodeStatus]) -> list[str]:
    """Describe how a view differs from the best one. Each text follows the name of the view's node."""
    cluster_id = view.status.cluster_id
    same_cluster = cluster_id == best.status.cluster_id
    texts = []
    if not cluster_id:
        texts.append("belongs to no cluster: it has lost its disk, or waits for a new cluster to form")
    elif not same_cluster:
        risk = "two clients could hold the same lock, so correct the endpoints"
        texts.append(f"belongs to another cluster, {cluster_id}: {risk}")
    elif view is not best and view.has_not_joined:
        texts.append("is not a member: it has lost its disk, or waits to be added")
    elif not view.same_members(best):
        texts.append("has a different list of members: it is behind, or was removed")
    unreached = [node for node in view.status.nodes if node.error and view.same_member(best, node.id)]
    missed = ", ".join(f"{node.id} ({node.error})" for node in unreached if node.id in running)
    if missed and same_cluster:
        texts.append(f"cannot reach running nodes on their Raft ports: {missed}")
    return texts
