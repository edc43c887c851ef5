"""The nodes of a cluster, and the choice of the next one to try. Each address of a name counts as a node."""

import asyncio
import math
from collections.abc import Collection
from dataclasses import dataclass, field

from semanode._endpoint import Endpoint
from semanode._runtime import _clock, _timeouts
from semanode._runtime._limits import Limits, SharedNode
from semanode._runtime._retry import Latency
from semanode._settings import Settings
from semanode._transport._batch_support import BatchSupport
from semanode._transport._first_contact import FirstContact
from semanode._transport._heartbeats import HeartbeatTrust
from semanode._transport._http import Origin
from semanode._transport._resolve import Addresses
from semanode._transport._response import Head
from semanode._transport._tls import TLS

LOOKUP_PATIENCE = 1.0
"""How long a request waits for the first lookup of a name before it tries the other endpoints, in seconds."""
MAX_ADDRESS_AGE = 60.0
"""A name is looked up again after this many seconds."""
MAX_ADDRESS_AGE_AFTER_FAILURE = 1.0
"""The same after a failed try, because the node may have moved."""


@dataclass(eq=False, slots=True)
class Node:
    """One address, and what a client has learned about it. A load balancer may lead from there to several nodes."""

    name: str
    """Identifies the node in error messages."""
    origin: Origin
    confidential: bool
    """The connection uses TLS or stays on this machine."""
    shared: SharedNode
    first_contact: FirstContact
    latency: Latency = field(default_factory=Latency)
    batches: BatchSupport = field(default_factory=BatchSupport)
    heartbeats: HeartbeatTrust = field(default_factory=HeartbeatTrust)
    leader: str | None = None
    """Its latest Sema-Leader header, which is empty if a proxy removes it. None until it has responded."""
    hints_after: float = -math.inf
    """Until then, the client ignores other nodes' hints that this one is the leader."""
    probe_skipped: float | None = None
    """When this client last had no access token for a probe. Its waiters stay, as they could not send a request either."""

    def note(self, response: Head) -> str:
        """Record and return the Sema-Leader header of a response. Any thread may call this."""
        leader = response.headers.get("sema-leader", "")
        if leader or response.status < 500:  # otherwise it may come from a proxy whose node is down
            self.leader = leader
        return leader

    def ignore_hints(self) -> None:
        self.hints_after = _clock.monotonic() + _timeouts.HINT_PAUSE

    def accepts_batches(self) -> bool:
        return self.leader != "" and self.batches.max_bytes() > 0


class Nodes:
    """Prefers the leader, or the node that responded last. Apart from the constructor, it belongs to one event loop."""

    def __init__(self, settings: Settings) -> None:
        self._has_tls_files = bool(settings.ca or settings.cert)
        needs_tls = self._has_tls_files or any(endpoint.tls for endpoint in settings.endpoints)
        self._tls = TLS(settings.ca, settings.cert, settings.key) if needs_tls else None
        self._server_name = settings.server_name
        self._addresses = {endpoint: Addresses(endpoint.host) for endpoint in settings.endpoints}
        self._nodes: dict[tuple[Endpoint, str], Node] = {}
        """Other threads read this, so it is replaced and never changed."""
        self._updated = -math.inf
        self.preferred: Node | None = None
        self.first_contact = FirstContact(
            targets=lambda: [node.name for node in self._nodes.values()],
            unresolved=lambda: [str(endpoint) for endpoint in self.unresolved()],
        )

    def __len__(self) -> int:
        return len(self._nodes)

    def close(self) -> None:
        self.first_contact.stop()
        for node in self._nodes.values():
            node.origin.close()

    def unresolved(self) -> list[Endpoint]:
        return [endpoint for endpoint, addresses in self._addresses.items() if not addresses.known]

    def all_in(self, failed: Collection[Node]) -> bool:
        return all(node in failed for node in self._nodes.values())

    def none_responded(self) -> bool:
        return all(node.leader is None for node in self._nodes.values())

    def prefers_leader(self) -> bool:
        return self.preferred is not None and self.preferred.leader == "self"

    def in_order(self, first: Node | None = None) -> list[Node]:
        """Return all nodes in the order of the endpoints, rotated to start at `first` or the preferred node."""
        nodes = list(self._nodes.values())
        first = first or self.preferred
        start = nodes.index(first) if first in nodes else 0
        return nodes[start:] + nodes[:start]

    def current(self) -> Node | None:
        """Return the preferred node, unless `pick` has to check the addresses first."""
        if _clock.monotonic() - self._updated < MAX_ADDRESS_AGE_AFTER_FAILURE:
            return self.preferred
        return None

    async def pick(self, failed: Collection[Node], limits: Limits, first: Node | None = None) -> Node | None:
        """Return the next node that has not failed, from `first` or the preferred one. None if no name resolves."""
        self.first_contact.start()
        current = self.current()
        if current and not failed and not first:
            return current
        max_age = MAX_ADDRESS_AGE_AFTER_FAILURE if failed or not self._nodes else MAX_ADDRESS_AGE
        await self._update(max_age, limits)
        nodes = self.in_order(first)
        for node in nodes:
            if node not in failed:
                return node
        return nodes[0] if nodes else None

    def prefer(self, node: Node) -> None:
        self.preferred = node

    def avoid(self, node: Node) -> None:
        """Make later calls try this node last."""
        node.ignore_hints()
        self._refresh(MAX_ADDRESS_AGE_AFTER_FAILURE)
        nodes = self.in_order()
        if nodes and nodes[0] is node:
            self.preferred = nodes[1 % len(nodes)]

    def hinted_by(self, node: Node) -> Node | None:
        """Return the configured node that `node` names as the leader, if it is worth a try. Any thread may call this."""
        hint = node.leader
        if not hint or hint == "self":
            return None
        for (endpoint, address), other in self._nodes.items():
            names = endpoint.authority, f"{address}:{endpoint.port}", f"[{address}]:{endpoint.port}"
            if hint.lower() in names and other is not node and _clock.monotonic() >= other.hints_after:
                return other
        return None

    def _refresh(self, max_age: float) -> None:
        for addresses in self._addresses.values():
            addresses.refresh(max_age)

    async def _update(self, max_age: float, limits: Limits) -> None:
        """Bring the nodes in line with the addresses. It waits for lookups only if no node is known yet."""
        began = _clock.monotonic()
        self._refresh(max_age)
        lookups = [addresses.lookup for addresses in self._addresses.values() if addresses.lookup]
        if lookups and not self._nodes:
            await asyncio.wait(lookups, timeout=LOOKUP_PATIENCE)
        keys = [(endpoint, address) for endpoint, addresses in self._addresses.items() for address in addresses.known]
        nodes = {}
        for key in keys:
            if key in self._nodes:
                nodes[key] = self._nodes[key]
            else:
                nodes[key] = self._new_node(*key, limits, len(keys))
        self._nodes = nodes
        self._updated = began
        if self.preferred not in nodes.values():
            self.preferred = None

    def _new_node(self, endpoint: Endpoint, address: str, limits: Limits, count: int) -> Node:
        """Create one of `count` nodes."""
        secure = self._has_tls_files if endpoint.tls is None else endpoint.tls
        tls = self._tls if secure else None
        name = str(endpoint) if address == endpoint.host else f"{endpoint} ({address})"
        return Node(
            name=name,
            origin=Origin(endpoint, address, limits, tls, self._server_name),
            confidential=secure or endpoint.is_loopback,
            shared=limits.node(name, count),
            first_contact=self.first_contact,
        )
