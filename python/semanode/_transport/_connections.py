"""The open connections to one address, and the reuse of the idle ones."""

import asyncio
from dataclasses import dataclass

from semanode._runtime import _clock
from semanode._runtime._limits import Limits
from semanode._runtime._retry import RedialBudget
from semanode._transport._response import HTTPError, Response, buffered

MAX_IDLE_TIME = 60.0
"""How long a connection stays in the pool, in seconds. Nodes and most proxies keep an idle connection longer."""
DOUBTFUL_AFTER = 2.0
"""A connection that has been idle for this many seconds may have died silently.

To a wait, that looks like a busy lock, and its probes succeed on other connections. A wait on such a connection
therefore expects a heartbeat. One that is too short to be repeated uses a new connection instead.
"""


@dataclass(eq=False, slots=True)
class Connection:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    used: float = 0.0
    """The time of its last response, or 0 before the first."""
    used_wall: float = 0.0
    """The same time on the wall clock."""
    rejected: bool = False
    """Its last response has rejected the caller's credentials or permissions."""
    last_request: bytes = b""
    last_response: bytes = b""
    """The bodies of its last successful POST and of the response."""

    def usable(self, now: float) -> bool:
        if now - self.used >= MAX_IDLE_TIME or self.reader.at_eof() or self.writer.is_closing():
            return False
        return buffered(self.reader) == 0  # unread data would be taken for the next response

    def used_recently(self, now: float) -> bool:
        idle_time = max(now - self.used, _clock.wall() - self.used_wall)
        return idle_time < DOUBTFUL_AFTER

    def reject_duplicate(self, request: bytes, response: Response) -> None:
        """Raise if a proxy has delivered the previous response again. A second copy of a grant must never be used."""
        if not request or not response.unique:
            return
        if response.body == self.last_response and request != self.last_request:
            raise HTTPError("the previous response arrived again", sent=True, stale=True)
        self.last_request = request
        self.last_response = response.body

    def close(self) -> None:
        # With TLS, writer.close() would wait for the peer, which may be gone.
        if not self.writer.is_closing():
            self.writer.transport.abort()


class Pool:
    """The idle connections to one address. It belongs to one event loop."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._idle: list[Connection] = []
        """The rejected ones are first, and the next to be used is last. `Limits` may have closed some of them."""
        self._redials = RedialBudget()
        self._release_redials = RedialBudget()
        """Separate, because a release has too few tries to wait for a refill."""
        self._sweep_timer: asyncio.TimerHandle | None = None

    def take(self, *, is_release: bool, needs_recent: bool) -> Connection | None:
        """Return an idle connection, or None if the caller must open one."""
        now = asyncio.get_running_loop().time()
        has_rejected = bool(self._idle) and self._idle[0].rejected
        budget = self._release_redials if is_release else self._redials
        if has_rejected and budget.take(now):  # a load balancer may forward a new one to another node
            self._discard(self._idle.pop(0))
            return None
        while self._idle:
            connection = self._idle.pop()
            if not connection.usable(now):
                self._discard(connection)
                continue
            if needs_recent and not connection.used_recently(now):
                self._discard(connection)
                return None  # the others are no newer, but renewals can still use them
            self._limits.remove_idle(connection.close)
            return connection
        return None

    def put(self, connection: Connection) -> None:
        loop = asyncio.get_running_loop()
        connection.used = loop.time()
        connection.used_wall = _clock.wall()
        if connection.rejected:
            self._idle.insert(0, connection)
        else:
            self._idle.append(connection)
        self._limits.add_idle(connection.close)
        if not self._sweep_timer:
            self._sweep_timer = loop.call_later(MAX_IDLE_TIME, self._sweep)

    def clear(self) -> None:
        while self._idle:
            self._discard(self._idle.pop())
        if self._sweep_timer:
            self._sweep_timer.cancel()
            self._sweep_timer = None

    def _sweep(self) -> None:
        loop = asyncio.get_running_loop()
        usable = []
        for connection in self._idle:
            if connection.usable(loop.time()):
                usable.append(connection)
            else:
                self._discard(connection)
        self._idle = usable
        self._sweep_timer = loop.call_later(MAX_IDLE_TIME, self._sweep) if usable else None

    def _discard(self, connection: Connection) -> None:
        self._limits.remove_idle(connection.close)
        connection.close()
