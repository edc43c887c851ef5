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

import asyncio
from collections import OrderedDict
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from enum import Enum, auto
from functools import cached_property
from typing import NamedTuple

from semanode._backend import Attempt, Backend, Outcome, Request, Under
from semanode._model import Terms
from semanode._runtime._limits import Limits
from semanode._runtime._timeouts import STALL_TIME

MAX_TRIES = 256
"""How many waiters of one queue may try concurrently."""
FULL = 1 << 40
"""The load of a request that takes all permits."""


class Turn(Enum):
    """What the local queue permits a waiter to do next."""

    JOIN = auto()
    """Join the cluster's queue."""
    TRY = auto()
    """Try once for free permits. After a refusal, call `Queue.refuse` and wait for another turn."""


class Refusal(NamedTuple):
    """The response to a try with these lock options, and its time of `_clock.monotonic`."""

    terms: Terms
    at: float
    outcome: Outcome


class Ticket:
    """One waiter, from its arrival in the local queue until it has the lock or gives up."""

    __slots__ = ("_interrupt", "connected", "needs_confirmation", "load", "queue", "shared", "turn", "under", "waited")

    def __init__(self, queue: Queue, request: Request) -> None:
        self.queue = queue
        self.shared = request.terms.shared and all(part.shared for part in request.terms.also)
        self.load = load_of(request)
        self.under = request.under
        self.turn: asyncio.Future[Turn] = asyncio.Future()
        """It is cancelled if the waiter gives up."""
        self.waited = False
        """The waiter has had a position in the cluster's queue."""
        self.connected = False
        """The waiter may keep a connection open. Otherwise it has to poll."""
        self.needs_confirmation = False
        """The next waiter is held up until this one is known to be in the cluster's queue."""
        self._interrupt: tuple[asyncio.Timeout, float] | None = None

    def may_join(self) -> bool:
        return self.turn.done() and self.turn.result() is Turn.JOIN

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
        self._interrupt = (timeout, not_before)
        try:
            yield
        finally:
            self._interrupt = None

    def request_confirmation(self) -> None:
        """Request a short wait instead of a long one, because only a response confirms a queue position."""
        self.needs_confirmation = True
        if self._interrupt:
            timeout, not_before = self._interrupt
            self._interrupt = None
            timeout.reschedule(not_before)

    def confirm(self) -> None:
        """Record that the waiter has a position in the cluster's queue."""
        self.needs_confirmation = False
        self.waited = True
        self.queue.refuse(self)


def load_of(request: Request) -> int:
    """Return the largest share that a request takes of the permits of any name, as a fraction of FULL."""
    if request.terms.permits == 1 and not request.terms.shared:
        return FULL
    try:
        return max(FULL * part.weight // part.permits for part in request.parts if not part.shared)
    except ArithmeticError, TypeError, ValueError:  # all names are shared, or the cluster will reject the request
        return FULL


class Queue:
    """The waiters of this process for one name, or for one list of names. It exists while it has waiters or holders."""

    def __init__(self, key: Hashable, limits: Limits) -> None:
        self._key = key
        self.limits = limits
        self.size = 0
        """The number of waiters, in `_local` or `_admitted`."""
        self.refusal: Refusal | None = None
        """The latest refusal under `last_try`."""

        self._local: OrderedDict[Ticket, None] = OrderedDict()
        """The waiters that may not join the cluster's queue yet, in order of arrival."""
        self._admitted: dict[Ticket, None] = {}
        """The waiters that may, in the same order."""
        self._joining: dict[Ticket, None] = {}
        """The waiters in `_admitted` that are not yet known to have a position there."""

        self._trying: dict[Ticket, None] = {}
        """The waiters in `_local` that have a try in progress."""
        self._max_tries = MAX_TRIES
        self._holders: dict[tuple[str, int], int] = {}
        """The load of each attempt that holds permits."""
        self._load = 0
        """The total load of `_holders`, `_admitted` and `_trying`."""

        self._nested: dict[Under, dict[Ticket, None]] = {}
        """The nested waiters in `_local`, by their enclosing locks."""
        self._stall_timer: asyncio.TimerHandle | None = None
        self._stalled = False

    @cached_property
    def last_try(self) -> asyncio.Lock:
        """Serializes the final requests of waiters whose time is up, so that they can share `refusal`."""
        return asyncio.Lock()

    def add(self, ticket: Ticket) -> None:
        self.size += 1
        if self.size == 1:
            self._admit(ticket)
            return
        self._local[ticket] = None
        if ticket.under:
            self._nested.setdefault(ticket.under, {})[ticket] = None
        self._advance()

    def refuse(self, ticket: Ticket) -> None:
        """Record that a waiter has to wait: in the local queue after a try, otherwise in the cluster's queue."""
        if self._load <= FULL:  # other processes must be using the permits
            self._max_tries = 0
        if ticket in self._trying:
            self._end_try(ticket)
            ticket.turn = asyncio.Future()
        self._joining.pop(ticket, None)
        self._advance()

    def grant(self, ticket: Ticket, attempt: Attempt) -> None:
        """Count a waiter's permits as taken until `release` is called."""
        if ticket.load >= FULL:
            return
        self._holders[attempt.client, attempt.number] = ticket.load
        self._load += ticket.load
        if not ticket.waited:
            self._max_tries = min(self._max_tries + 1, MAX_TRIES)

    def release(self, attempt: Attempt) -> None:
        self._load -= self._holders.pop((attempt.client, attempt.number), 0)
        self._advance()

    def remove(self, ticket: Ticket) -> None:
        """Record that a waiter has the lock or has given up."""
        self.size -= 1
        if ticket.connected:
            self.limits.waits -= 1
        if ticket in self._admitted:
            self._remove_admitted(ticket)
        else:
            self._remove_local(ticket)
        if ticket in self._trying:
            self._end_try(ticket)
        self._advance()

    def _remove_local(self, ticket: Ticket) -> None:
        self._local.pop(ticket, None)
        if group := self._nested.get(ticket.under):
            group.pop(ticket, None)
            if not group:
                del self._nested[ticket.under]

    def _remove_admitted(self, ticket: Ticket) -> None:
        del self._admitted[ticket]
        self._joining.pop(ticket, None)
        self._load -= ticket.load

        self._stalled = False
        if self._stall_timer:
            self._stall_timer.cancel()
            self._stall_timer = None

        if ticket.connected:
            self._connect_first_poller()

    def _connect_first_poller(self) -> None:
        """Give a free connection to the waiter nearest to the head, which needs it first."""
        for ticket in self._admitted:
            if not ticket.connected:
                ticket.connect()
                return

    def _advance(self) -> None:
        """Give every waiter the turn that it can have now, or delete the queue if it is unused."""
        if self._local:
            blocked = self._admit_in_order()
            self._start_tries()
            if blocked and blocked not in self._trying:
                for earlier in self._joining:
                    earlier.request_confirmation()
        elif not self.size and not self._holders:
            del _queues[self._key]

    # Joining the cluster's queue.

    def _admit_in_order(self) -> Ticket | None:
        """Admit as many waiters as possible. Return the next one if only a request in progress holds it up."""
        while ticket := self._next():
            if ticket.turn.cancelled():
                self._remove_local(ticket)
            elif ticket in self._trying or self._could_overtake(ticket):
                return ticket
            else:
                self._remove_local(ticket)
                self._admit(ticket)
        return None

    def _next(self) -> Ticket | None:
        """Return the waiter that joins next, or None if all have to stay in the local queue."""
        if not self._local:
            return None
        # The other half of the connections is reserved for the first waiter of each name.
        if not self._admitted or self.limits.waits < self.limits.max_waits // 2:
            return next(iter(self._local))
        if self._stalled:
            return self._next_nested()
        if self._nested and not self._stall_timer:
            self._stall_timer = asyncio.get_running_loop().call_later(STALL_TIME, self._stall)
        return None

    def _next_nested(self) -> Ticket | None:
        """Return the first waiter whose enclosing locks no admitted waiter has declared to the leader."""
        declared = {ticket.under for ticket in self._admitted}
        for under, group in self._nested.items():
            if under not in declared:
                return next(iter(group))
        return None

    def _stall(self) -> None:
        self._stalled = True
        self._advance()

    def _could_overtake(self, ticket: Ticket) -> bool:
        """Report whether a waiter's request could arrive before that of an earlier waiter, with which it conflicts."""
        if not self._joining:
            return False
        earlier = next(iter(self._joining))
        return not (ticket.shared and earlier.shared)

    def _admit(self, ticket: Ticket) -> None:
        self._admitted[ticket] = None
        self._joining[ticket] = None
        self._load += ticket.load
        ticket.connect()
        ticket.turn.set_result(Turn.JOIN)

    # Tries for free permits.

    def _start_tries(self) -> None:
        for ticket in self._local:
            if ticket.turn.done():
                continue
            fits = ticket.load < FULL and self._load + ticket.load <= FULL
            if not fits or len(self._trying) >= self._max_tries:
                return
            self._trying[ticket] = None
            self._load += ticket.load
            ticket.turn.set_result(Turn.TRY)

    def _end_try(self, ticket: Ticket) -> None:
        del self._trying[ticket]
        self._load -= ticket.load


_queues: dict[Hashable, Queue] = {}


def enter(backend: Backend, request: Request) -> Ticket:
    """Put a request into the local queue for its names. The caller must pass the ticket to `Queue.remove`."""
    key = _key(backend, request)
    queue = _queues.get(key)
    if queue is None:
        queue = Queue(key, backend.limits)
    ticket = Ticket(queue, request)
    _queues[key] = queue
    queue.add(ticket)
    return ticket


def release(backend: Backend, request: Request, attempt: Attempt) -> None:
    """Record that the permits of an attempt are no longer held. Repeated calls have no effect."""
    if load_of(request) >= FULL:  # such a holder is not counted
        return
    queue = _queues.get(_key(backend, request))
    if queue:
        queue.release(attempt)


def has_waiters(backend: Backend, request: Request) -> bool:
    """Report whether a request would overtake waiters of this process. Any thread may call this."""
    if not _queues:
        return False
    queue = _queues.get(_key(backend, request))
    return queue is not None and queue.size > 0


def _key(backend: Backend, request: Request) -> Hashable:
    """Clients with the same settings share their queues."""
    return backend.limits, backend.identity, request.names
