"""The nodes of a cluster, and the choice of the next one to try. Each address of a name counts as a node."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from semanode import _credentials
from semanode._endpoint import Endpoint
from semanode._runtime import _clock, _timeouts
from semanode._runtime._limits import Limits, SharedNode
from semanode._runtime._retry import Latency
from semanode._settings import Settings
from semanode._transport._batch_support import BatchSupport
from semanode._transport._first_contact import FirstContact
from semanode._transport._http import Origin
from semanode._transport._resolve import Addresses
from semanode._transport._response import Head

LOOKUP_PATIENCE = 1.0
"""How long a request waits for the first lookup of a name before it tries the other endpoints, in seconds."""
MAX_ADDRESS_AGE = 60.0
"""A name is looked up again after this many seconds."""
MAX_ADDRESS_AGE_AFTER_FAILURE = 1.0
"""The same after a failed try, because the node may have moved."""


@dataclass(eq=False, slots=True)
class Node:
    name: str
    """Identifies the node in error messages."""
    origin: Origin
    confidential: bool
    """The connection uses TLS or stays on this machine."""
    shared: SharedNode
    first_contact: FirstContact
    latency: Latency = field(default_factory=Latency)
    waits: dict[Callable[[], None], str] = field(default_factory=dict)
    """The lock name of each request that waits at this node, by a function that makes it leave."""
    probe: asyncio.TimerHandle | asyncio.Task[None] | None = None
    """Checks the node while requests wait there."""
    probe_skipped: float = float("-inf")
    """When this client last had no token for a probe. Its waiters stay, because they could not send a request either."""
    leader: str | None = None
    """Its latest Sema-Leader header, which is empty for an older node. None until it has responded."""
    hints_after: float = float("-inf")
    batches: BatchSupport = field(default_factory=BatchSupport)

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
        self._tls = _credentials.tls(settings.ca, settings.cert, settings.key) if needs_tls else None
        self._server_name = settings.server_name
        self._addresses = {endpoint: Addresses(endpoint.host) for endpoint in settings.endpoints}
        self._nodes: dict[tuple[Endpoint, str], Node] = {}
        self.preferred: Node | None = None
        self._updated = float("-inf")
        self.first_contact = FirstContact(
            lambda: [node.name for node in self._nodes.values()],
            lambda: [str(endpoint) for endpoint in self.unresolved()],
        )

    def __len__(self) -> int:
        return len(self._nodes)

    def unresolved(self) -> list[Endpoint]:
        return [endpoint for endpoint, addresses in self._addresses.items() if not addresses.known]

    def current(self) -> Node | None:
        """Return the preferred node, unless `pick` has to check the addresses first."""
        return self.preferred if _clock.monotonic() - self._updated < MAX_ADDRESS_AGE_AFTER_FAILURE else None

    async def pick(self, failed: Collection[Node], limits: Limits, first: Node | None = None) -> Node | None:
        """Return the next node that has not failed, from `first` or the preferred one. None if no name resolves."""
        self.first_contact.start()
        now = _clock.monotonic()
        if not failed and not first and (node := self.current()):
            return node
        await self._update(MAX_ADDRESS_AGE_AFTER_FAILURE if failed or not self._nodes else MAX_ADDRESS_AGE, limits)
        self._updated = now
        nodes = self.in_order(first)
        return next((node for node in nodes if node not in failed), nodes[0] if nodes else None)

    def all_in(self, failed: Collection[Node]) -> bool:
        return all(node in failed for node in self._nodes.values())

    def prefer(self, node: Node) -> None:
        self.preferred = node

    def hinted_by(self, node: Node) -> Node | None:
        """Return the configured node that `node` has named as the leader, if it is worth a try. Any thread may call this."""
        if node.leader and node.leader != "self":
            for (endpoint, address), other in self._nodes.items():
                names = endpoint.authority, f"{address}:{endpoint.port}", f"[{address}]:{endpoint.port}"
                if node.leader.lower() in names and other is not node and _clock.monotonic() >= other.hints_after:
                    return other
        return None

    def none_responded(self) -> bool:
        return all(node.leader is None for node in self._nodes.values())

    def avoid(self, node: Node) -> None:
        """Make later calls try this node last."""
        node.ignore_hints()
        for addresses in self._addresses.values():  # the node may have moved
            addresses.refresh(MAX_ADDRESS_AGE_AFTER_FAILURE)
        nodes = self.in_order()
        if nodes and nodes[0] is node:
            self.preferred = nodes[1 % len(nodes)]

    def close(self) -> None:
        self.first_contact.stop()
        for node in self._nodes.values():
            node.origin.close()

    def in_order(self, first: Node | None = None) -> list[Node]:
        nodes, first = list(self._nodes.values()), first or self.preferred
        start = nodes.index(first) if first in nodes else 0
        return nodes[start:] + nodes[:start]

    async def _update(self, max_age: float, limits: Limits) -> None:
        """Bring the nodes in line with the addresses. It waits for lookups only if no node is known yet."""
        for addresses in self._addresses.values():
            addresses.refresh(max_age)
        if not self._nodes and (lookups := [a.lookup for a in self._addresses.values() if a.lookup]):
            await asyncio.wait(lookups, timeout=LOOKUP_PATIENCE)
        keys = [(endpoint, address) for endpoint, addresses in self._addresses.items() for address in addresses.known]
        self._nodes = {key: self._nodes.get(key) or self._new_node(*key, limits, len(keys)) for key in keys}
        if self.preferred not in self._nodes.values():
            self.preferred = None

    def _new_node(self, endpoint: Endpoint, address: str, limits: Limits, count: int) -> Node:
        secure = self._has_tls_files if endpoint.tls is None else endpoint.tls
        origin = Origin(endpoint, address, limits, self._tls if secure else None, self._server_name)
        name = str(endpoint) if address == endpoint.host else f"{endpoint} ({address})"
        return Node(name, origin, secure or endpoint.is_loopback, limits.node(name, count), self.first_contact)
