"""Decides when a rejection of the client's credentials is final.

A single node may reject credentials that the others accept, for example every JWT if its clock is wrong.
"""

from semanode._transport._call import Failed
from semanode._transport._nodes import Node

MIN_REJECTIONS = 4
"""How often a call is rejected before it fails, even if there are fewer addresses, which may be load balancers."""


class Rejections:
    """The nodes that have rejected the credentials of one call."""

    __slots__ = ("_count", "_rejecting", "_unreachable")

    def __init__(self) -> None:
        self._count = 0
        self._rejecting: set[Node] = set()
        self._unreachable: set[Node] = set()

    def note(self, node: Node, failure: Failed) -> None:
        """Record the latest failure at a node."""
        self._unreachable.discard(node)
        if failure.rejection:
            self._count += 1
            self._rejecting.add(node)
            return
        if node in self._rejecting:  # a load balancer has selected another node, or the credentials are new
            self._rejecting.remove(node)
            self._count = 0
        if not failure.maybe_applied and not failure.from_node:
            self._unreachable.add(node)

    def are_final(self, nodes: int) -> bool:
        """Report whether most of the reachable nodes reject the call. `nodes` is the number of all nodes."""
        reachable = nodes - len(self._unreachable)
        has_tried_all = self._count >= max(MIN_REJECTIONS, reachable)
        return has_tried_all and 2 * len(self._rejecting) > reachable
