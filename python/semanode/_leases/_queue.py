"""The local queue, which decides when each waiter of this process joins the cluster's queue.

Waiters for one name join one at a time, because concurrent requests could arrive in any order. Only shared waiters
that follow each other join concurrently, since they are granted together.

A request for free permits needs no order. While the holders and the requests of this process fit into the permit limit,
the next waiters therefore make one try each, concurrently. A try never joins the cluster's queue, so a refused waiter
keeps its local position. A refusal shows that other processes use the permits, and ends the tries. Each later grant
that needed no wait allows one more concurrent try.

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

from semanode._backend import Attempt, Backend, Outcome, Request, Under
from semanode._model import Terms
from semanode._runtime._limits import Limits
from semanode._runtime._timeouts import STALL_TIME

MAX_TRIES = 256
"""How many waiters of one queue may try concurrently."""
FULL = 1 << 40
"""The load of a request that takes all permits."""


class Ticket:
    """One waiter, from its arrival in the local queue until it has the lock or gives up."""

    __slots__ = ("_interrupt", "connected", "needs_confirmation", "load", "queue", "shared", "turn", "under", "waited")

    def __init__(self, queue: Queue, request: Request) -> None:
        self.queue = queue
        self.shared = request.terms.shared and all(part.shared for part in request.terms.also)
        self.load = load_of(request)
        self.under = request.under
        self.turn: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        """Resolves with True when the waiter may join the cluster's queue, or with False when it may try once."""
        self.waited = False
        """The waiter has had a position in the cluster's queue."""
        self.connected = False
        """The waiter may keep a connection open. Otherwise it has to poll."""
        self.needs_confirmation = False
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
        """Let `request_confirmation` expire the timeout of a long wait."""
        self._interrupt = timeout, not_before
        try:
            yield
        finally:
            self._interrupt = None

    def request_confirmation(self) -> None:
        """Request a short wait instead of a long one, because only a response confirms a queue position."""
        self.needs_confirmation = True
        if self._interrupt:
            (timeout, when), self._interrupt = self._interrupt, None
            timeout.reschedule(when)

    def confirm(self) -> None:
        """Record that the waiter has a position in the cluster's queue."""
        self.needs_confirmation, self.waited = False, True
        self.queue.refuse(self)


def load_of(request: Request) -> int:
    """Return the largest share that a request takes of the permits of any name, as a fraction of FULL."""
    if request.terms.permits == 1 and not request.terms.shared:
        return FULL
    try:
        return max(FULL * part.weight // part.permits for part in request.parts if not part.shared)
    except (ArithmeticError, TypeError, ValueError):  # all names are shared, or the cluster will reject the request
        return FULL


class Queue:
    """The waiters of this process for one name, or for one list of names."""

    def __init__(self, limits: Limits) -> None:
        self.limits = limits
        self.last_try = asyncio.Lock()
        """Serializes the final requests of waiters whose time is up, so that they can share `refusal`."""
        self.refusal: tuple[Terms, float, Outcome] | None = None
        """The latest refusal of such a request, with its time."""
        self.size = 0
        self.holders: dict[tuple[str, int], int] = {}
        """The load of each attempt that holds permits."""
        self._load = 0
        """The total load of `holders`, `_admitted` and `_trying`."""
        self._trying: set[Ticket] = set()
        """The waiters in `_local` that have a try in progress."""
        self._max_tries = MAX_TRIES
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

    def refuse(self, ticket: Ticket) -> None:
        """Record that a waiter has to wait: in the local queue after a try, otherwise in the cluster's queue."""
        if self._load <= FULL:
            self._max_tries = 0
        if self._end_try(ticket):
            ticket.turn = asyncio.get_running_loop().create_future()
        self._joining.discard(ticket)
        self._admit()

    def grant(self, ticket: Ticket, attempt: Attempt) -> None:
        """Count a waiter's permits as taken until `release` is called."""
        if ticket.load < FULL:
            self.holders[attempt.client, attempt.number] = ticket.load
            self._load += ticket.load
            self._max_tries = min(self._max_tries + (not ticket.waited), MAX_TRIES)

    def release(self, attempt: Attempt) -> None:
        self._load -= self.holders.pop((attempt.client, attempt.number), 0)
        self._admit()

    def remove(self, ticket: Ticket) -> None:
        self.size -= 1
        self._remove_local(ticket)
        self.limits.waits -= ticket.connected
        if ticket in self._admitted:
            del self._admitted[ticket]
            self._load -= ticket.load
            if self._stall_timer:
                self._stall_timer.cancel()
            self._stall_timer, self._stalled = None, False
            if ticket.connected and (polling := next((t for t in self._admitted if not t.connected), None)):
                polling.connect()  # the waiter nearest to the head needs the connection first
        self._end_try(ticket)
        self._joining.discard(ticket)
        self._admit()

    def _end_try(self, ticket: Ticket) -> bool:
        if ticket not in self._trying:
            return False
        self._trying.remove(ticket)
        self._load -= ticket.load
        return True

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
            if ticket.turn.cancelled():  # it has given up
                self._remove_local(ticket)
                continue
            if ticket in self._trying or self._joining and not (ticket.shared and next(iter(self._joining)).shared):
                self._start_tries()
                if ticket not in self._trying:
                    for earlier in self._joining:
                        earlier.request_confirmation()
                return
            self._remove_local(ticket)
            self._joining.add(ticket)
            self._admitted[ticket] = None
            self._load += ticket.load
            ticket.connect()
            ticket.turn.set_result(True)
        self._start_tries()

    def _start_tries(self) -> None:
        for ticket in self._local:
            if ticket.turn.done():
                continue
            if len(self._trying) >= self._max_tries or ticket.load >= FULL or self._load + ticket.load > FULL:
                return
            self._trying.add(ticket)
            self._load += ticket.load
            ticket.turn.set_result(False)


_queues: dict[Hashable, Queue] = {}


@contextmanager
def enter(backend: Backend, request: Request) -> Iterator[Ticket]:
    """Put a request into the local queue for its names. Clients with the same settings share the queue."""
    key = _key(backend, request)
    queue = _queues.get(key)
    if queue is None:
        queue = _queues[key] = Queue(backend.limits)
    ticket = Ticket(queue, request)
    queue.add(ticket)
    try:
        yield ticket
    finally:
        queue.remove(ticket)
        if not queue.size and not queue.holders:
            del _queues[key]


def release(backend: Backend, request: Request, attempt: Attempt) -> None:
    """Record that the permits of an attempt are no longer held. Repeated calls have no effect."""
    if load_of(request) < FULL and (queue := _queues.get(key := _key(backend, request))):
        queue.release(attempt)
        if not queue.size and not queue.holders:
            del _queues[key]


def has_waiters(backend: Backend, request: Request) -> bool:
    """Report whether a request would overtake waiters of this process. Any thread may call this."""
    return bool(_queues and (queue := _queues.get(_key(backend, request))) and queue.size)


def _key(backend: Backend, request: Request) -> Hashable:
    return backend.limits, backend.identity, request.names
