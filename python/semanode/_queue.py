"""The local queue, which decides when each waiter of this process joins the cluster's queue.

Waiters for one name join one at a time, because concurrent requests could arrive in any order. Only shared waiters
that follow each other join concurrently, since they are granted together.

Multi-locks share a local queue only if they list the same names in the same order. The cluster serves such requests in
order too, so the local queue adds no dependency. If a multi-lock shared the queue of its first name, it could keep
requests for that name out of the cluster while it waits for another name, whose holder may be one of them.

The leader can find a deadlock only among the waiters that have joined. If a queue stops moving while it is short of
connections, its nested waiters therefore join ahead of their turn.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Hashable, Iterator
from contextlib import contextmanager

from semanode._backend import Backend, Outcome, Request, Under
from semanode._limits import Limits
from semanode._model import Terms

STALL_TIME = 1.0
"""A queue is stalled if none of the waiters that have joined has left it for this long."""


class Ticket:
    """One waiter, from its arrival in the local queue until it has the lock or gives up."""

    __slots__ = ("_interrupt", "admitted", "connected", "hurried", "queue", "shared", "under")

    def __init__(self, queue: Queue, shared: bool, under: Under) -> None:
        self.queue = queue
        self.shared = shared
        self.under = under
        self.admitted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Done when the waiter may send requests."""
        self.connected = False
        """The waiter may keep a connection open. Otherwise it has to poll."""
        self.hurried = False
        """The next waiter is held up until this one is known to be in the cluster's queue."""
        self._interrupt: tuple[asyncio.Timeout, float] | None = None

    def connect(self) -> bool:
        """Reserve a connection if one is available, and report whether the waiter has one."""
        limits = self.queue.limits
        if not self.connected and limits.waits < limits.max_waits:
            limits.waits += 1
            self.connected = True
        return self.connected

    @contextmanager
    def interruptible(self, timeout: asyncio.Timeout, not_before: float) -> Iterator[None]:
        """Let `hurry` expire the timeout of a long wait."""
        self._interrupt = timeout, not_before
        try:
            yield
        finally:
            self._interrupt = None

    def hurry(self) -> None:
        """Request a short wait instead of a long one, because only a response confirms a queue position."""
        self.hurried = True
        if self._interrupt:
            (timeout, when), self._interrupt = self._interrupt, None
            timeout.reschedule(when)

    def confirm(self) -> None:
        """Record that the waiter has a position in the cluster's queue."""
        self.hurried = False
        self.queue.confirm(self)


class Queue:
    """The waiters of this process for one name, or for one list of names."""

    def __init__(self, limits: Limits) -> None:
        self.limits = limits
        self.last_try = asyncio.Lock()
        """Serializes the final requests of waiters whose time is up, so that they can share `refusal`."""
        self.refusal: tuple[Terms, float, Outcome] | None = None
        """The latest refusal of such a request, with its time."""
        self.size = 0
        self._local: OrderedDict[Ticket, None] = OrderedDict()
        self._joining: set[Ticket] = set()
        self._admitted: dict[Ticket, None] = {}
        self._nested: dict[Under, dict[Ticket, None]] = {}
        """The nested waiters in `_local`, by their enclosing locks."""
        self._stall_timer: asyncio.TimerHandle | None = None
        self._stalled = False

    def add(self, ticket: Ticket) -> None:
        self.size += 1
        self._local[ticket] = None
        if ticket.under:
            self._nested.setdefault(ticket.under, {})[ticket] = None
        self._admit()

    def confirm(self, ticket: Ticket) -> None:
        self._joining.discard(ticket)
        self._admit()

    def remove(self, ticket: Ticket) -> None:
        self.size -= 1
        self._remove_local(ticket)
        self.limits.waits -= ticket.connected
        if ticket in self._admitted:
            del self._admitted[ticket]
            if self._stall_timer:
                self._stall_timer.cancel()
            self._stall_timer, self._stalled = None, False
            if ticket.connected and (polling := next((t for t in self._admitted if not t.connected), None)):
                polling.connect()  # the waiter nearest to the head needs the connection first
        self.confirm(ticket)

    def _remove_local(self, ticket: Ticket) -> None:
        self._local.pop(ticket, None)
        if group := self._nested.get(ticket.under):
            group.pop(ticket, None)
            if not group:
                del self._nested[ticket.under]

    def _next(self) -> Ticket | None:
        """Return the waiter that joins next, or None if all have to stay in the local queue."""
        # The other half of the connections is reserved for the first waiter of each name.
        if not self._admitted or self.limits.waits < self.limits.max_waits // 2:
            return next(iter(self._local))
        if self._stalled:
            declared = {ticket.under for ticket in self._admitted}
            return next((next(iter(group)) for under, group in self._nested.items() if under not in declared), None)
        if self._nested and not self._stall_timer:
            self._stall_timer = asyncio.get_running_loop().call_later(STALL_TIME, self._stall)
        return None

    def _stall(self) -> None:
        self._stalled = True
        self._admit()

    def _admit(self) -> None:
        while self._local and (ticket := self._next()):
            if ticket.admitted.cancelled():  # it has given up
                self._remove_local(ticket)
                continue
            if self._joining and not (ticket.shared and next(iter(self._joining)).shared):
                for earlier in self._joining:
                    earlier.hurry()
                return
            self._remove_local(ticket)
            self._joining.add(ticket)
            self._admitted[ticket] = None
            ticket.connect()
            ticket.admitted.set_result(None)


_queues: dict[Hashable, Queue] = {}


@contextmanager
def enter(backend: Backend, request: Request) -> Iterator[Ticket]:
    """Put a request into the local queue for its names. Clients with the same settings share the queue."""
    limits = backend.limits
    key = limits, backend.identity, request.names
    queue = _queues.get(key)
    if queue is None:
        queue = _queues[key] = Queue(limits)
    ticket = Ticket(queue, request.terms.shared and all(part.shared for part in request.terms.also), request.under)
    queue.add(ticket)
    try:
        yield ticket
    finally:
        queue.remove(ticket)
        if not queue.size:
            del _queues[key]
