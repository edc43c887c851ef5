"""An in-memory `Backend` for tests. It gives the responses of real nodes, and never fails."""

from __future__ import annotations

import asyncio
import bisect
import itertools
from collections import deque
from collections.abc import AsyncGenerator, Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from operator import attrgetter
from typing import NoReturn

from semanode._attempts import MAX_OPEN
from semanode._backend import Attempt, Outcome, Renewal, Request, validate_text
from semanode._errors import InvalidRequest, NotHeld, RenewalRejected
from semanode._fake import _memory_reports
from semanode._fake._semaphore import (
    MAX_LISTED,
    MAX_TTL,
    AttemptID,
    Held,
    SemaphoreState,
    Ticket,
    validate,
)
from semanode._history import EndCause, History, HistoryGap, HistoryRecord, Query, RankBy, Ranking
from semanode._model import (
    Change,
    ClusterStatus,
    Cutoff,
    CutoffReason,
    Deadlock,
    EndedHold,
    Hold,
    NodeStatus,
    Semaphore,
    Status,
    blocker,
    describe_cutoff,
)
from semanode._runtime import _clock, _limits
from semanode._runtime._timeouts import CALL_TIME

MAX_ENDED = 1000
"""How many ended locks are kept for a watcher. A watcher that falls further behind restarts."""
PAGE = 1000
MAX_HISTORY = 10_000
LINGER = timedelta(seconds=5)
"""How long a queue position is kept between two requests of its waiter."""

_by_number = attrgetter("number")


@dataclass(slots=True)
class _Client:
    """The results of the attempts that a client may still retry."""

    lowest_open: int = 1
    outcomes: dict[int, tuple[Status, Hold | None]] = field(default_factory=dict)


class _Listener:
    """A watcher or waiter that is notified of changes to names with a prefix."""

    def __init__(self, prefix: str) -> None:
        self.prefix = prefix
        self.names: set[str] = set()
        self.ended: list[EndedHold] = []
        self._event = asyncio.Event()

    def notify(self, name: str) -> None:
        self.names.add(name)
        self._event.set()

    async def wait(self, timeout: float | None) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._event.wait()
        self._event.clear()


class Memory:
    """Any number of clients may share it, from one event loop.

    Locks expire by its own clock, which `advance` moves. Waits take real time.
    """

    short_wait = 0.001
    identity = None

    def __init__(self) -> None:
        self._epoch = datetime.now(UTC)
        self._offset = -_clock.monotonic()
        self._semaphores: dict[str, SemaphoreState] = {}
        self._clients: dict[str, _Client] = {}
        self._listeners: set[_Listener] = set()
        self._tickets: dict[AttemptID, Ticket] = {}
        self._waiting_multi_locks: set[Ticket] = set()
        self._unserved: set[SemaphoreState] = set()
        """The names whose queues may be able to move."""
        self._ticket_numbers = itertools.count(1)
        self._last_token = 0
        self._history: deque[HistoryRecord] = deque()
        """The locks that have ended, newest first."""
        self._gaps: tuple[HistoryGap, ...] = ()
        self._limits: _limits.Limits | None = None

    def __deepcopy__(self, memo: object) -> Memory:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError("a FakeCluster cannot be pickled, because its locks exist only in this process")

    # The controls for tests.

    def now(self) -> datetime:
        """Return the time of the cluster."""
        return self._epoch + timedelta(seconds=self.clock())

    def advance(self, by: timedelta, keep: Collection[int] = ()) -> dict[int, Cutoff | None]:
        """Move the clock forward, and renew the locks with the tokens in `keep` for as long as they can be renewed.

        Returns the cutoffs of those locks, which their holders would have seen meanwhile.
        """
        if by < timedelta():
            raise InvalidRequest(f"time cannot move backward: {by}")
        self._offset += by.total_seconds()
        now, cutoffs = self.now(), {}
        for name, semaphore in self._semaphores.items():
            for held in semaphore.holds:
                if held.token in keep and not held.finished:
                    last = min(now, held.cutoff[1]) if held.cutoff else now
                    if last > now - by or held.renewable(now):
                        held.renew(last)
                    cutoffs[held.token] = held.describe(name, now).cutoff
        self._settle_all(self._semaphores)
        return cutoffs

    def lose(self, name: str, token: int = 0) -> Hold:
        """End a lock as if it had expired. Without a token, end the oldest one."""
        held = self._find(name, token) if token else self._settle(name).first()
        if held is None:
            raise NotHeld("the lock is not held", name=name)
        self._end(held, forced=False)
        self._serve()
        return held.describe(name, self.now())

    # The methods of a Backend.

    @property
    def limits(self) -> _limits.Limits:
        self._limits = _limits.shared(id(self))  # looked up each time, because a forked child has another loop
        return self._limits

    def clock(self) -> float:
        return _clock.monotonic() + self._offset

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        request = replace(request, owner=request.owner or "127.0.0.1")  # as nodes do
        validate(request)
        name, by = request.name, (attempt.client, attempt.number)
        self._admit(name, attempt)
        if outcome := self._decided(request, by, waits=wait > 0):
            return outcome
        if wait <= 0:
            return self._try(request, by)
        ticket = self._tickets.get(by)
        if ticket is None:
            ticket = self._tickets[by] = Ticket(request, by, self.now(), next(self._ticket_numbers))
            if request.terms.also:
                self._waiting_multi_locks.add(ticket)
            self._enqueue(ticket)
        ticket.calls += 1
        try:
            return await self._wait(ticket, wait)
        finally:
            ticket.calls -= 1
            ticket.left = self.now()

    async def undo(self, name: str, attempt: Attempt, within: float = CALL_TIME) -> None:
        validate_text("name", name, 512)
        client = self._clients.setdefault(attempt.client, _Client())
        if attempt.number >= client.lowest_open:
            self._admit(name, attempt).outcomes.setdefault(attempt.number, (Status.RELEASED_IN_THE_MEAN_TIME, None))
        semaphore, by = self._settle(name), (attempt.client, attempt.number)
        if (ticket := self._tickets.get(by)) and ticket.request.name == name:
            self._give_up(ticket)
        for held in [h for h in semaphore.holds if h.attempt == by and not h.finished]:
            self._remove(held)
        self._serve()

    async def renew(self, name: str, token: int, within: float = CALL_TIME, renewal: Renewal | None = None) -> Hold:
        held = self._find(name, token)
        if held is None or held.finished:
            raise _not_held(name)
        now = self.now()
        if held.cutoff and not held.renewable(now):
            reason = held.cutoff[0]
            raise RenewalRejected(f"renewal rejected: {describe_cutoff(reason)}", reason=reason, name=name)
        held.renew(now)
        return held.describe(name, now, own=True)

    async def release(self, name: str, token: int, within: float = CALL_TIME, retry: bool = False) -> bool:
        held = self._find(name, token)
        if held is None:
            raise _not_held(name)
        if held.until <= self.now():
            self._remove(held)
        elif not held.finished:
            held.finished, held.deadline = self.now(), held.until
            for part in held.parts:
                self._change(part)
        self._serve()
        return True

    async def force_release(self, name: str, token: int) -> Hold:
        held = self._find(name, token)
        if held is None:
            raise _not_held(name)
        self._end(held, forced=True)
        self._serve()
        return held.describe(name, self.now())

    async def revoke(self, name: str, token: int, grace: timedelta) -> Hold:
        if not timedelta() <= grace <= MAX_TTL:
            raise InvalidRequest(f"invalid grace {grace}: must be between 0 and 7 days", name=name)
        held, now = self._find(name, token), self.now()
        if held is None:
            raise _not_held(name)
        held.cutoff = CutoffReason.REVOKED, min(now + grace, held.cutoff[1]) if held.cutoff else now + grace
        for part in held.parts:
            self._change(part)
        return held.describe(name, now)

    async def get(self, name: str, line: int, within: float = CALL_TIME) -> Semaphore:
        validate_text("name", name, 512)
        semaphore = self._describe(name, line)
        semaphore = replace(semaphore, deadlocks=tuple(d for d in self._deadlocks() if name in _names(d)))
        requested = semaphore.waiting or semaphore.reserved
        if not semaphore.holding:
            return replace(semaphore, free=not requested)
        left = max(timedelta(), max(held.deadline for held in self._semaphores[name].holds) - self.now())
        return replace(semaphore, free=not left and not requested, expires_in=left)

    async def locked(self, name: str) -> bool:
        return not (await self.get(name, 0)).free

    async def list(self, prefix: str, after: str, line: int) -> tuple[list[Semaphore], str]:
        self._settle_all(self._semaphores)
        names = sorted(n for n, s in self._semaphores.items() if s.in_use and n.startswith(prefix) and n > after)
        page = names[:PAGE]
        return [self._describe(n, line) for n in page], page[-1] if len(names) > PAGE else ""

    async def watch(self, prefix: str, hint: bool = False) -> AsyncGenerator[Change, None]:
        with self._listen(prefix) as listener:
            while True:
                listener.names.clear()
                listener.ended.clear()
                held = sorted(n for n, s in self._semaphores.items() if s.in_use and n.startswith(prefix))
                change = Change(True, tuple(self._describe(n, MAX_LISTED) for n in held), synced=True)
                while len(change.ended) <= MAX_ENDED:
                    if change != Change():
                        yield change
                    await listener.wait(None)
                    changed = tuple(self._describe(n, MAX_LISTED) for n in sorted(listener.names))
                    change = Change(semaphores=changed, ended=tuple(listener.ended))
                    listener.names.clear()
                    listener.ended.clear()

    async def history(self, query: Query, limit: int, after: str) -> History:
        records = [
            record for record in self._records() if record.token and _memory_reports.matching_names(record, query)
        ]
        if after:
            tokens = [str(record.token) for record in records]
            if after not in tokens:
                raise InvalidRequest(f"after must be the next of an earlier result, not {after!r}")
            del records[: tokens.index(after) + 1]
        after = str(records[limit - 1].token) if len(records) > limit else ""
        return History(tuple(records[:limit]), (), after, node="n1", gaps=self._gaps)

    async def rank(self, query: Query, by: RankBy, limit: int) -> Ranking:
        return Ranking(tuple(_memory_reports.rank(self._records(), query, by)[:limit]), node="n1", gaps=self._gaps)

    async def deadlocks(self, prefix: str) -> tuple[Deadlock, ...]:
        self._settle_all(self._semaphores)
        return tuple(d for d in self._deadlocks() if any(name.startswith(prefix) for name in _names(d)))

    async def status(self) -> ClusterStatus:
        return ClusterStatus("fake", (NodeStatus("n1", "", leader=True, state="leader", term=1),))

    async def close(self) -> None:
        """Do nothing, because other clients may share this backend."""

    def _records(self) -> Iterator[HistoryRecord]:
        """Yield the current locks, and then those that have ended. Waits without a grant have token 0."""
        self._settle_all(self._semaphores)
        current = {held for semaphore in self._semaphores.values() for held in semaphore.holds}
        records = (_memory_reports.to_record(held, self.now()) for held in current)
        yield from sorted(records, key=lambda record: (record.end is EndCause.HELD, record.token), reverse=True)
        yield from (_memory_reports.to_wait(ticket, self.now(), EndCause.HELD) for ticket in self._tickets.values())
        yield from self._history

    def _deadlocks(self) -> Iterable[Deadlock]:
        nested = (ticket for ticket in self._tickets.values() if ticket.request.under)
        return _memory_reports.find_deadlocks(self._semaphores, nested, self.now())

    # The state machine.

    def _admit(self, name: str, attempt: Attempt) -> _Client:
        """Reject an attempt below the client's lowest open one, and forget the results below it."""
        if not 1 <= attempt.lowest_open <= attempt.number < attempt.lowest_open + MAX_OPEN:
            raise InvalidRequest(f"attempt {attempt.number} does not fit lowestOpen {attempt.lowest_open}", name=name)
        client = self._clients.setdefault(attempt.client, _Client())
        if attempt.lowest_open > client.lowest_open:
            client.lowest_open = attempt.lowest_open
            client.outcomes = {n: o for n, o in client.outcomes.items() if n >= attempt.lowest_open}
        if attempt.number < client.lowest_open:
            raise _finished(name)
        return client

    def _decided(self, request: Request, by: AttemptID, *, waits: bool) -> Outcome | None:
        """Return the result of an attempt that has one already."""
        name = request.name
        semaphore = self._settle(name)
        for held in semaphore.holds:
            if held.attempt == by and not held.finished:
                held.unclaimed = None
                return Outcome(Status.ACQUIRED, held.describe(name, self.now(), own=True))
        status, hold = self._clients[by[0]].outcomes.get(by[1], (None, None))
        rejected = status is Status.OWNED_BY_SOMEONE_ELSE
        if status is Status.ACQUIRED or (rejected or status is Status.RELEASED_IN_THE_MEAN_TIME) and waits:
            raise _finished(name)
        if rejected:
            busy = next((n for n in request.names if self._settle(n).in_use), None)
            return self._refuse(busy) if busy else Outcome(Status.RELEASED_IN_THE_MEAN_TIME, None, 0)
        return None if status is None else Outcome(status, hold, len(semaphore.queue))

    def _try(self, request: Request, by: AttemptID) -> Outcome:
        """Decide an acquire that does not wait. It reclaims expired locks only if nothing else is in its way."""
        self._settle_all(request.names)
        now, expired = self.now(), dict[Held, str]()
        for part in request.parts:
            semaphore = self._state(part.name)
            blockers = semaphore.expired_blockers(part, now)
            if semaphore.queue or not semaphore.fits(part, blockers):
                self._record(by, Status.OWNED_BY_SOMEONE_ELSE, None)
                return self._refuse(part.name)
            for held in blockers:
                expired.setdefault(held, part.name)
        if not expired:
            return Outcome(Status.ACQUIRED, self._grant(request, by, now).describe(request.name, now, own=True))
        for held in expired:
            self._end(held, forced=False)
        self._serve()
        hold = next(held.describe(name, now) for held, name in expired.items())
        self._record(by, Status.FORCED_RELEASED, hold)
        return Outcome(Status.FORCED_RELEASED, hold)

    def _refuse(self, name: str) -> Outcome:
        semaphore, now = self._state(name), self.now()
        first = semaphore.first()
        holder = first.describe(name, now) if first else blocker(semaphore.describe(0, now))
        return Outcome(Status.OWNED_BY_SOMEONE_ELSE, holder, len(semaphore.queue))

    async def _wait(self, ticket: Ticket, wait: float) -> Outcome:
        request, end = ticket.request, _clock.monotonic() + wait
        with self._listen("" if request.terms.also else request.name) as listener:
            self._settle(request.name)
            while ticket.attempt in self._tickets:
                left = end - _clock.monotonic()
                if left <= 0:
                    own = (d for d in self._deadlocks() if request.is_part_of(d))
                    return replace(self._refuse(ticket.wanted.name), deadlock=next(own, None))
                timers = ((at - self.now()).total_seconds() for at in self._timers(request.name))
                await listener.wait(min([left, *timers]))
                self._settle(request.name)
        return self._decided(request, ticket.attempt, waits=True) or self._refuse(request.name)

    def _related(self, names: Iterable[str]) -> Iterator[SemaphoreState]:
        """Yield these names and all that may affect them, which are those of the waiting multi-locks."""
        others = (name for ticket in self._waiting_multi_locks for name in ticket.request.names)
        return map(self._state, dict.fromkeys([*names, *others]))

    def _timers(self, name: str) -> Iterator[datetime]:
        """Yield the future times at which the queue may move without a request."""
        now = self.now()
        for semaphore in self._related([name]):
            times = [
                *(h.deadline for h in semaphore.holds),
                *(h.unclaimed + LINGER for h in semaphore.holds if h.unclaimed),
                *(t.left + LINGER for t in semaphore.queue if t.left and not t.calls),
            ]
            yield from (at for at in times if at > now)

    def _settle(self, name: str) -> SemaphoreState:
        """Return the current state of a name."""
        self._settle_all([name])
        return self._state(name)

    def _settle_all(self, names: Iterable[str]) -> None:
        """Remove the locks and waiters whose time is up, and serve the queues."""
        now = self.now()
        absent_since = now - LINGER
        for semaphore in self._related(names):
            for ticket in [t for t in semaphore.queue if not t.calls and t.left and t.left <= absent_since]:
                self._give_up(ticket)
            for held in list(semaphore.holds):
                if held.finished and held.until <= now or held.unclaimed and held.unclaimed <= absent_since:
                    self._remove(held)
                elif held.deadline <= now and not held.renewable(now):
                    self._end(held, forced=False)
            self._unserved.add(semaphore)
        self._serve()

    def _serve(self) -> None:
        """Move the heads of the queues that have changed, the oldest ticket first, until none can move."""
        now = self.now()
        while movable := {semaphore for semaphore in self._unserved if semaphore.can_move(now)}:
            self._unserved = movable
            semaphore = min(movable, key=lambda s: s.queue[0].number)
            head = semaphore.queue[0]
            if semaphore.fits(head.wanted):
                self._reserve(head, now)
            elif later := semaphore.later_reservation():
                self._roll_back(later, later.request.names.index(semaphore.name))
                self._enqueue(later)
            else:
                for held in semaphore.expired_blockers(head.wanted, now):
                    self._end(held, forced=False)
        self._unserved.clear()

    def _enqueue(self, ticket: Ticket) -> None:
        bisect.insort(self._change(ticket.wanted.name).queue, ticket, key=_by_number)

    def _reserve(self, ticket: Ticket, now: datetime) -> None:
        """Reserve the name for which a ticket is queued, and queue it for the next. The last name grants all."""
        if ticket.reserved == len(ticket.request.terms.also):
            self._leave(ticket)
            held = self._grant(ticket.request, ticket.attempt, now)
            held.unclaimed, held.waited = None if ticket.calls else now, now - ticket.since
            return
        semaphore = self._state(ticket.wanted.name)
        self._roll_back(ticket, ticket.reserved)
        bisect.insort(semaphore.reservations, ticket, key=_by_number)
        ticket.reserved += 1
        self._enqueue(ticket)

    def _roll_back(self, ticket: Ticket, keep: int) -> None:
        """Take a ticket out of its queue, and end all its reservations but the first `keep`."""
        self._change(ticket.wanted.name).queue.remove(ticket)
        while ticket.reserved > keep:
            ticket.reserved -= 1
            self._change(ticket.wanted.name).reservations.remove(ticket)
        for name in ticket.request.names[:keep]:  # these reservations now wait for another name
            self._change(name)

    def _leave(self, ticket: Ticket) -> None:
        self._roll_back(ticket, 0)
        del self._tickets[ticket.attempt]
        self._waiting_multi_locks.discard(ticket)

    def _give_up(self, ticket: Ticket) -> None:
        self._remember(_memory_reports.to_wait(ticket, self.now(), EndCause.RELEASED))
        self._leave(ticket)

    def _grant(self, request: Request, by: AttemptID, now: datetime) -> Held:
        self._last_token += 1
        token, terms = self._last_token, request.terms
        parts = {part.name: self._state(part.name).assign(part, token) for part in request.parts}
        cutoff = (CutoffReason.MAXIMUM, now + terms.at_most) if terms.at_most else None
        held = Held(request, by, token, parts, now, now, now + max(request.ttl, terms.at_least), cutoff)
        for name in parts:
            self._change(name).holds.append(held)
        self._record(by, Status.ACQUIRED, None)
        return held

    def _record(self, by: AttemptID, status: Status, hold: Hold | None) -> None:
        client, number = by
        if number >= self._clients[client].lowest_open:
            self._clients[client].outcomes[number] = (status, hold)

    def _remove(self, held: Held, end: EndCause = EndCause.RELEASED) -> None:
        for name in held.parts:
            self._change(name).holds.remove(held)
        self._remember(_memory_reports.to_record(held, self.now(), end))

    def _remember(self, record: HistoryRecord) -> None:
        self._history.appendleft(record)
        if len(self._history) > MAX_HISTORY:
            oldest = self._history.pop()
            self._gaps = (HistoryGap(None, _memory_reports.last_end(oldest), "retention"),)

    def _end(self, held: Held, *, forced: bool) -> None:
        """Remove a lock that its holder has not released, and report that to the watchers."""
        self._remove(held, EndCause.FORCED if forced else EndCause.EXPIRED)
        if held.finished and not forced:
            return
        for name, listener in itertools.product(held.parts, self._listeners):
            if name.startswith(listener.prefix) and len(listener.ended) <= MAX_ENDED:
                listener.ended.append(EndedHold(name, held.request.owner, held.token, forced, self.now()))

    def _find(self, name: str, token: int) -> Held | None:
        validate_text("name", name, 512)
        if token < 1:
            raise InvalidRequest(f"invalid token {token}: must be the token of a lock", name=name)
        return next((h for h in self._settle(name).holds if h.token == token), None)

    def _describe(self, name: str, line: int) -> Semaphore:
        return self._settle(name).describe(line, self.now())

    def _state(self, name: str) -> SemaphoreState:
        if name not in self._semaphores:
            self._semaphores[name] = SemaphoreState(name)
        return self._semaphores[name]

    def _change(self, name: str) -> SemaphoreState:
        """Return the state of a name that is about to change. Its listeners wake up, and `_serve` checks its queue."""
        for listener in self._listeners:
            if name.startswith(listener.prefix):
                listener.notify(name)
        self._unserved.add(semaphore := self._state(name))
        return semaphore

    @contextmanager
    def _listen(self, prefix: str) -> Iterator[_Listener]:
        listener = _Listener(prefix)
        self._listeners.add(listener)
        try:
            yield listener
        finally:
            self._listeners.discard(listener)


def _names(deadlock: Deadlock) -> set[str]:
    return {name for waiter in deadlock.waiters for name in (waiter.waiting_for, *waiter.holds)}


def _not_held(name: str) -> NotHeld:
    return NotHeld("no lock with this token is held: its holder must stop working", name=name)


def _finished(name: str) -> NotHeld:
    return NotHeld("the lock of this attempt has ended: use a new attempt to acquire again", name=name)
