"""The history and the deadlock reports of the in-memory cluster."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from operator import attrgetter

from semanode._fake._semaphore import Held, SemaphoreState, Ticket
from semanode._history import EndCause, HistoryRecord, Query, RankBy, Usage
from semanode._model import Deadlock, DeadlockWaiter


def to_record(held: Held, now: datetime, end: EndCause = EndCause.HELD) -> HistoryRecord:
    """Describe a lock that ends now, or that is still in the state."""
    if held.finished:
        now, end = held.finished, EndCause.RELEASED
    elif held.deadline <= now and end is not EndCause.RELEASED:
        now, end = held.deadline, EndCause.EXPIRED
    if end in (EndCause.RELEASED, EndCause.EXPIRED) and held.cutoff:
        if held.cutoff[0] == EndCause.REVOKED.value or held.cutoff[1] <= now:
            end = EndCause(held.cutoff[0])
    parts, owner, blocked = held.request.parts, held.request.owner, held.until if held.finished else None
    return HistoryRecord(parts, held.token, owner, held.created, now - held.created, end, held.waited, "", blocked)


def to_wait(ticket: Ticket, now: datetime, end: EndCause) -> HistoryRecord:
    """Describe a wait without a grant, as a record with token 0."""
    waited = now - ticket.since
    return HistoryRecord((ticket.wanted,), 0, ticket.request.owner, ticket.since, waited, end, waited)


def last_end(record: HistoryRecord) -> datetime:
    """Return when a lock stopped blocking its names."""
    return record.blocked_until or record.granted_at + record.duration


def matching_names(record: HistoryRecord, query: Query) -> list[str]:
    """Return the names by which a record matches a query."""
    if (
        query.token not in (None, record.token)
        or query.owner not in record.owner
        or (query.until and record.granted_at > query.until)
        or (query.since and last_end(record) < query.since)
    ):
        return []
    names = (part.name for part in record.parts)
    return [name for name in names if (name == query.prefix if query.exact else name.startswith(query.prefix))]


def rank(records: Iterable[HistoryRecord], query: Query, by: RankBy) -> list[Usage]:
    """Return the totals of each name, highest first."""
    by_name: dict[str, list[HistoryRecord]] = {}
    for record in records:
        for name in matching_names(record, query):
            by_name.setdefault(name, []).append(record)
    totals = (
        Usage(
            name,
            prefix=False,
            locks=sum(lock.token > 0 for lock in locks),
            expired=sum(lock.end is EndCause.EXPIRED for lock in locks),
            waited=sum((lock.waited for lock in locks if lock.waited), timedelta()),
            held=sum((lock.duration for lock in locks if lock.token), timedelta()),
            failed_waits=sum(not lock.token and lock.end is not EndCause.HELD for lock in locks),
            waiting=sum(not lock.token and lock.end is EndCause.HELD for lock in locks),
        )
        for name, locks in sorted(by_name.items())
    )
    return sorted(totals, key=attrgetter(by), reverse=True)


def find_deadlocks(
    semaphores: Mapping[str, SemaphoreState], tickets: Iterable[Ticket], now: datetime
) -> list[Deadlock]:
    """Return the cycles of nested waiters that are blocked by each other's locks.

    Unlike a real leader, this misses the cycles that depend on a reservation or on the order of a queue.
    """
    stuck = {
        ticket: [
            held
            for name, token in ticket.request.under
            for held in (semaphores[name].holds if name in semaphores else ())
            if held.token == token and not held.cutoff and not held.finished and held.deadline > now
        ]
        for ticket in tickets
    }
    while True:  # remove the waiters that fit once all other locks have ended
        pinned = {held for holds in stuck.values() for held in holds}
        states = {ticket: semaphores[ticket.wanted.name] for ticket in stuck}
        movable = [t for t, s in states.items() if s.fits_beside(t.wanted, pinned.intersection(s.holds))]
        if not movable:
            break
        for ticket in movable:
            del stuck[ticket]

    reachable = {t: {u for u in stuck if set(stuck[u]).intersection(states[t].holds)} for t in stuck}
    for via in stuck:  # the transitive closure
        for others in reachable.values():
            if via in others:
                others |= reachable[via]
    cycles = dict.fromkeys(tuple(u for u in stuck if u in reachable[t] and t in reachable[u]) for t in stuck)

    def describe(ticket: Ticket) -> DeadlockWaiter:
        tokens = {held.token for held in stuck[ticket]}
        holds = tuple(name for name, token in ticket.request.under if token in tokens)
        return DeadlockWaiter(ticket.request.owner, holds, ticket.wanted.name)

    return [Deadlock(max(t.since for t in cycle), tuple(map(describe, cycle))) for cycle in cycles if cycle]
