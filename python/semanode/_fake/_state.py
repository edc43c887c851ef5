"""The state machine of the in-memory cluster: the rules by which locks are granted and end.

It has no timers. Instead, `settle` applies the passage of time to the names that a request is about to use.
"""

import bisect
import itertools
from collections import deque
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from operator import attrgetter

from semanode._attempts import MAX_OPEN
from semanode._backend import Attempt, Outcome, Request
from semanode._errors import InvalidRequest, NotHeld
from semanode._fake import _memory_reports
from semanode._fake._listeners import Listeners
from semanode._fake._semaphore import AttemptID, Held, HeldCutoff, SemaphoreState, Ticket
from semanode._history import EndCause, HistoryGap, HistoryRecord
from semanode._model import Cutoff, CutoffReason, Deadlock, EndedHold, Status, blocker
from semanode._runtime import _clock

MAX_HISTORY = 10_000
LINGER = timedelta(seconds=5)
"""How long a queue position is kept between two requests of its waiter."""

_by_number = attrgetter("number")


@dataclass(slots=True)
class _Client:
    """The results of the attempts that a client may still retry."""

    lowest_open: int = 1
    outcomes: dict[int, Outcome] = field(default_factory=dict)


class State:
    """It belongs to one event loop."""

    def __init__(self, last_token: int = 0) -> None:
        self.semaphores: dict[str, SemaphoreState] = {}
        self.tickets: dict[AttemptID, Ticket] = {}
        self.listeners = Listeners()
        self.gaps: tuple[HistoryGap, ...] = ()
        self._epoch = datetime.now(UTC)
        self._offset = -_clock.monotonic()
        self._clients: dict[str, _Client] = {}
        self._waiting_multi_locks: set[Ticket] = set()
        self._unserved: set[SemaphoreState] = set()
        """The names whose queues may be able to move."""
        self._ticket_numbers = itertools.count(1)
        self._last_token = last_token
        self._history: deque[HistoryRecord] = deque()
        """The locks that have ended, newest first."""

    # Time.

    def clock(self) -> float:
        return _clock.monotonic() + self._offset

    def now(self) -> datetime:
        """Return the time of the cluster."""
        return self._epoch + timedelta(seconds=self.clock())

    def advance(self, by: timedelta, keep: Collection[int]) -> dict[int, Cutoff | None]:
        """Move the clock forward, and renew the locks with the tokens in `keep` for as long as they can be renewed.

        Returns the cutoffs of those locks, which their holders would have seen during that time.
        """
        if by < timedelta():
            raise InvalidRequest(f"time cannot move backward: {by}")
        self._offset += by.total_seconds()
        now = self.now()
        cutoffs = {}
        for name, semaphore in self.semaphores.items():
            for held in semaphore.holds:
                if held.token in keep and not held.finished:
                    held.renew_throughout(now - by, now)
                    cutoffs[held.token] = held.describe(name, now).cutoff
        self.settle_all()
        return cutoffs

    def settle(self, name: str) -> SemaphoreState:
        """Return the current state of a name."""
        self._settle([name])
        return self._semaphore(name)

    def settle_all(self) -> None:
        self._settle(self.semaphores)

    def timers(self, name: str) -> list[datetime]:
        """Return the future times at which the queue of a name may move without a request."""
        times = []
        for semaphore in self._related([name]):
            for held in semaphore.holds:
                times.append(held.deadline)
                if held.unclaimed:
                    times.append(held.unclaimed + LINGER)
            for ticket in semaphore.queue:
                if ticket.absent_since:
                    times.append(ticket.absent_since + LINGER)
        now = self.now()
        return [time for time in times if time > now]

    def _settle(self, names: Iterable[str]) -> None:
        """Remove the locks and waiters whose time is up, and serve the queues."""
        now = self.now()
        for semaphore in self._related(names):
            for ticket in list(semaphore.queue):
                if _has_lingered(ticket.absent_since, now):
                    self._give_up(ticket)
            for held in list(semaphore.holds):
                minimum_is_over = held.finished and held.until <= now
                if minimum_is_over or _has_lingered(held.unclaimed, now):
                    self._remove(held)
                elif held.deadline <= now and not held.renewable(now):
                    self._end(held, forced=False)
            self._unserved.add(semaphore)
        self._serve()

    def _related(self, names: Iterable[str]) -> list[SemaphoreState]:
        """Return these names and all that may affect them, which are those of the waiting multi-locks."""
        related = list(names)
        for ticket in self._waiting_multi_locks:
            related += ticket.request.names
        return [self._semaphore(name) for name in dict.fromkeys(related)]

    # Acquiring.

    def admit(self, name: str, attempt: Attempt) -> None:
        """Reject an attempt below the client's lowest open one, and forget the results below it."""
        if not 1 <= attempt.lowest_open <= attempt.number < attempt.lowest_open + MAX_OPEN:
            raise InvalidRequest(f"attempt {attempt.number} does not fit lowestOpen {attempt.lowest_open}", name=name)
        client = self._clients.setdefault(attempt.client, _Client())
        if attempt.lowest_open > client.lowest_open:
            client.lowest_open = attempt.lowest_open
            for number in list(client.outcomes):
                if number < attempt.lowest_open:
                    del client.outcomes[number]
        if attempt.number < client.lowest_open:
            raise _finished(name)

    def decided(self, request: Request, by: AttemptID, *, waits: bool) -> Outcome | None:
        """Return the result of an attempt that has one already."""
        name = request.name
        semaphore = self.settle(name)
        for held in semaphore.holds:
            if held.attempt == by and not held.finished:
                held.unclaimed = None
                return Outcome(Status.ACQUIRED, held.describe(name, self.now(), own=True))

        earlier = self._clients[by.client].outcomes.get(by.number)
        if earlier is None:
            return None
        if earlier.status is Status.ACQUIRED:
            raise _finished(name)
        if waits and earlier.status is not Status.FORCED_RELEASED:
            raise _finished(name)
        if earlier.status is not Status.OWNED_BY_SOMEONE_ELSE:
            return Outcome(earlier.status, earlier.hold, len(semaphore.queue))
        for each in request.names:
            if self.settle(each).in_use:
                return self.refusal(each)
        return Outcome(Status.RELEASED_IN_THE_MEAN_TIME)

    def try_acquire(self, request: Request, by: AttemptID) -> Outcome:
        """Decide an acquire that does not wait. It reclaims expired locks only if nothing else is in its way."""
        self._settle(request.names)
        now = self.now()
        expired: dict[Held, str] = {}
        for part in request.parts:
            semaphore = self._semaphore(part.name)
            blockers = semaphore.expired_blockers(part, now)
            if semaphore.queue or not semaphore.fits(part, blockers):
                self._record(by, Outcome(Status.OWNED_BY_SOMEONE_ELSE))
                return self.refusal(part.name)
            for held in blockers:
                expired.setdefault(held, part.name)
        if not expired:
            granted = self._grant(request, by, now)
            return Outcome(Status.ACQUIRED, granted.describe(request.name, now, own=True))

        for held in expired:
            self._end(held, forced=False)
        self._serve()
        first, name = next(iter(expired.items()))
        outcome = Outcome(Status.FORCED_RELEASED, first.describe(name, now))
        self._record(by, outcome)
        return outcome

    def refusal(self, name: str) -> Outcome:
        semaphore = self._semaphore(name)
        now = self.now()
        first = semaphore.first()
        holder = first.describe(name, now) if first else blocker(semaphore.describe(0, now))
        return Outcome(Status.OWNED_BY_SOMEONE_ELSE, holder, len(semaphore.queue))

    def join_queue(self, request: Request, by: AttemptID) -> Ticket:
        """Return the waiter of an attempt. A repeated request finds it at its earlier position."""
        if by in self.tickets:
            return self.tickets[by]
        ticket = Ticket(request, by, self.now(), next(self._ticket_numbers))
        self.tickets[by] = ticket
        if request.terms.also:
            self._waiting_multi_locks.add(ticket)
        self._enqueue(ticket)
        return ticket

    def _grant(self, request: Request, by: AttemptID, now: datetime) -> Held:
        self._last_token += 1
        token = self._last_token
        terms = request.terms
        held = Held(
            request=request,
            attempt=by,
            token=token,
            parts={part.name: self._semaphore(part.name).assign(part, token) for part in request.parts},
            created=now,
            updated=now,
            deadline=now + max(request.ttl, terms.at_least),
            cutoff=HeldCutoff(CutoffReason.MAXIMUM, now + terms.at_most) if terms.at_most else None,
        )
        for name in held.parts:
            self._change(name).holds.append(held)
        self._record(by, Outcome(Status.ACQUIRED))
        return held

    def _record(self, by: AttemptID, outcome: Outcome) -> None:
        client = self._clients[by.client]
        if by.number >= client.lowest_open:
            client.outcomes[by.number] = outcome

    # Ending locks.

    def undo(self, name: str, attempt: Attempt) -> None:
        client = self._clients.setdefault(attempt.client, _Client())
        if attempt.number >= client.lowest_open:
            self.admit(name, attempt)
            client.outcomes.setdefault(attempt.number, Outcome(Status.RELEASED_IN_THE_MEAN_TIME))
        semaphore = self.settle(name)
        by = AttemptID(attempt.client, attempt.number)
        ticket = self.tickets.get(by)
        if ticket and ticket.request.name == name:
            self._give_up(ticket)
        for held in list(semaphore.holds):
            if held.attempt == by and not held.finished:
                self._remove(held)
        self._serve()

    def release(self, held: Held) -> None:
        """Remove a lock, or keep it until the end of its minimum hold time."""
        if held.until <= self.now():
            self._remove(held)
        elif not held.finished:
            held.finished = self.now()
            held.deadline = held.until
            self._report_change(held)
        self._serve()

    def take_away(self, held: Held, *, forced: bool) -> None:
        """End a lock by force, or as if it had expired."""
        self._end(held, forced=forced)
        self._serve()

    def revoke(self, held: Held, at: datetime) -> None:
        if held.cutoff:
            at = min(at, held.cutoff.at)
        held.cutoff = HeldCutoff(CutoffReason.REVOKED, at)
        self._report_change(held)

    def _remove(self, held: Held, end: EndCause = EndCause.RELEASED) -> None:
        for name in held.parts:
            self._change(name).holds.remove(held)
        self._remember(_memory_reports.to_record(held, self.now(), end))

    def _end(self, held: Held, *, forced: bool) -> None:
        """Remove a lock that its holder has not released, and report that to the watchers."""
        self._remove(held, EndCause.FORCED if forced else EndCause.EXPIRED)
        if held.finished and not forced:
            return
        for name in held.parts:
            self.listeners.report_end(EndedHold(name, held.request.owner, held.token, forced, self.now()))

    # Queues.

    def _serve(self) -> None:
        """Move the heads of the queues that have changed, the oldest ticket first, until none can move."""
        now = self.now()
        while True:
            self._unserved = {semaphore for semaphore in self._unserved if semaphore.can_move(now)}
            if not self._unserved:
                return
            oldest = min(self._unserved, key=lambda semaphore: semaphore.queue[0].number)
            self._move_head(oldest, now)

    def _move_head(self, semaphore: SemaphoreState, now: datetime) -> None:
        head = semaphore.queue[0]
        later = semaphore.later_reservation()
        if semaphore.fits(head.wanted):
            self._reserve(head, now)
        elif later:
            self._roll_back(later, keep=later.request.names.index(semaphore.name))
            self._enqueue(later)
        else:
            for held in semaphore.expired_blockers(head.wanted, now):
                self._end(held, forced=False)

    def _enqueue(self, ticket: Ticket) -> None:
        bisect.insort(self._change(ticket.wanted.name).queue, ticket, key=_by_number)

    def _reserve(self, ticket: Ticket, now: datetime) -> None:
        """Reserve the name for which a ticket is queued, and queue it for the next. The last name grants all."""
        if ticket.reserved == len(ticket.request.terms.also):
            self._leave(ticket)
            held = self._grant(ticket.request, ticket.attempt, now)
            if ticket.has_waited:
                held.waited = now - ticket.since
            if not ticket.calls:
                held.unclaimed = now
            return
        semaphore = self._semaphore(ticket.wanted.name)
        self._roll_back(ticket, keep=ticket.reserved)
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
        self._roll_back(ticket, keep=0)
        del self.tickets[ticket.attempt]
        self._waiting_multi_locks.discard(ticket)

    def _give_up(self, ticket: Ticket) -> None:
        self._remember(_memory_reports.to_wait(ticket, self.now(), EndCause.RELEASED))
        self._leave(ticket)

    # Reports.

    def records(self) -> Iterator[HistoryRecord]:
        """Yield the current locks, and then those that have ended. Waits without a grant have token 0."""
        self.settle_all()
        current = {held for semaphore in self.semaphores.values() for held in semaphore.holds}
        records = [_memory_reports.to_record(held, self.now()) for held in current]
        yield from sorted(records, key=lambda record: (record.end is EndCause.HELD, record.token), reverse=True)
        for ticket in self.tickets.values():
            yield _memory_reports.to_wait(ticket, self.now(), EndCause.HELD)
        yield from self._history

    def deadlocks(self) -> list[Deadlock]:
        nested = [ticket for ticket in self.tickets.values() if ticket.request.under]
        return _memory_reports.find_deadlocks(self.semaphores, nested, self.now())

    def _remember(self, record: HistoryRecord) -> None:
        self._history.appendleft(record)
        if len(self._history) > MAX_HISTORY:
            oldest = self._history.pop()
            self.gaps = (HistoryGap(None, _memory_reports.last_end(oldest), "retention"),)

    # Access to one name.

    def _semaphore(self, name: str) -> SemaphoreState:
        if name not in self.semaphores:
            self.semaphores[name] = SemaphoreState(name)
        return self.semaphores[name]

    def _change(self, name: str) -> SemaphoreState:
        """Return the state of a name that is about to change. Its listeners wake up, and `_serve` checks its queue."""
        self.listeners.report_change(name)
        semaphore = self._semaphore(name)
        self._unserved.add(semaphore)
        return semaphore

    def _report_change(self, held: Held) -> None:
        for name in held.parts:
            self._change(name)


def _has_lingered(since: datetime | None, now: datetime) -> bool:
    return since is not None and since + LINGER <= now


def _finished(name: str) -> NotHeld:
    return NotHeld("the lock of this attempt has ended: use a new attempt to acquire again", name=name)
