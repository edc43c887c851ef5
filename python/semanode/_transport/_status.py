"""Combines the status that each node reports. tests/conformance/status.json has the cases that all clients share."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from semanode._model import ClusterStatus, NodeStatus
from semanode._transport import _wire


@dataclass(frozen=True, slots=True)
class View:
    """The status that one node reports."""

    status: ClusterStatus
    members: Mapping[str, str]
    """The member name for each node ID. It differs between two disks that had the same ID. A joining node has none."""

    @property
    def reached(self) -> list[NodeStatus]:
        return [node for node in self.status.nodes if not node.error]

    @property
    def is_joining(self) -> bool:
        """Whether the view is from a node that is not a member yet, which reports only itself, with an error."""
        return len(self.status.nodes) == 1 and not self.reached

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
    return View(_wire.to_status(of), {node["id"]: node.get("member", "") for node in of["nodes"]})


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


def _rank(view: View, views: Iterable[View]) -> tuple[int, int, int]:
    """Prefer the cluster with the most endpoints, then the latest leader, then the most complete view."""
    status = view.status
    same_cluster = [other for other in views if status.cluster_id and other.status.cluster_id == status.cluster_id]
    term = status.leader.term if status.leader else 0
    return len(same_cluster), term, len(view.reached)


def _running_nodes(best: View, same_cluster: list[View]) -> dict[str, NodeStatus]:
    """Return the members of the best view that any member has reached, by ID."""
    running = {}
    for view in [*same_cluster, best]:  # the best view is last, so that its reports take precedence
        for node in view.reached:
            if view.same_member(best, node.id):
                running[node.id] = node
    return running


def _name_of_source(view: View) -> str:
    """Name the node that has reported a view. A member always reaches itself."""
    nodes = view.reached or view.status.nodes
    return nodes[0].id if len(nodes) == 1 else "the node"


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
    elif view is not best and view.is_joining:
        texts.append("is not a member: it has lost its disk, or waits to be added")
    elif not view.same_members(best):
        texts.append("has a different list of members: it is behind, or was removed")
    unreached = [node for node in view.status.nodes if node.error and view.same_member(best, node.id)]
    missed = ", ".join(f"{node.id} ({node.error})" for node in unreached if node.id in running)
    if missed and same_cluster:
        texts.append(f"cannot reach running nodes on their Raft ports: {missed}")
    return texts
