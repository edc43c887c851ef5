"""The history and the deadlock reports of the in-memory cluster."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from operator import attrgetter

from semanode._fake._semaphore import Held, SemaphoreState, Ticket
from semanode._history import EndCause, HistoryRecord, Query, RankBy, Usage
from semanode._model import CutoffReason, Deadlock, DeadlockWaiter


def to_record(held: Held, now: datetime, end: EndCause = EndCause.HELD) -> HistoryRecord:
    """Describe a lock that ends now, or that is still in the state."""
    ended_at = now
    blocked_until = None
    if held.finished:
        ended_at = held.finished
        blocked_until = held.until
        end = EndCause.RELEASED
    elif held.deadline <= now and end is not EndCause.RELEASED:
        ended_at = held.deadline
        end = EndCause.EXPIRED
    if end in (EndCause.RELEASED, EndCause.EXPIRED) and held.cutoff:
        if held.cutoff.reason is CutoffReason.REVOKED or held.cutoff.at <= ended_at:
            end = EndCause(held.cutoff.reason)
    return HistoryRecord(
        parts=held.request.parts,
        token=held.token,
        owner=held.request.owner,
        granted_at=held.created,
        duration=ended_at - held.created,
        end=end,
        waited=held.waited,
        blocked_until=blocked_until,
    )


def to_wait(ticket: Ticket, now: datetime, end: EndCause) -> HistoryRecord:
    """Describe a wait without a grant, as a record with token 0."""
    waited = now - ticket.since
    return HistoryRecord((ticket.wanted,), 0, ticket.request.owner, ticket.since, waited, end, waited)


def last_end(record: HistoryRecord) -> datetime:
    """Return when a lock stopped blocking its names."""
    return record.blocked_until or record.granted_at + record.duration


def matching_names(record: HistoryRecord, query: Query) -> list[str]:
    """Return the names by which a record matches a query."""
    if query.token not in (None, record.token) or query.owner.lower() not in record.owner.lower():
        return []
    if query.until and record.granted_at > query.until:
        return []
    if query.since and last_end(record) < query.since:
        return []
    names = [part.name for part in record.parts]
    if query.exact:
        return [name for name in names if name == query.prefix]
    return [name for name in names if name.startswith(query.prefix)]


def rank(records: Iterable[HistoryRecord], query: Query, by: RankBy, now: datetime) -> list[Usage]:
    """Return the totals of each name within the query's period, highest first."""
    by_name: dict[str, list[HistoryRecord]] = {}
    for record in records:
        if query.until and record.token and record.granted_at > query.until:
            record = _wait_before_grant(record)
        for name in matching_names(record, query):
            by_name.setdefault(name, []).append(_clip(record, query, now))
    totals = [_total(name, by_name[name]) for name in sorted(by_name)]
    return sorted(totals, key=attrgetter(by), reverse=True)


def _wait_before_grant(record: HistoryRecord) -> HistoryRecord:
    """Describe the wait of a lock as if it were still in progress."""
    waited = record.waited or timedelta()
    return HistoryRecord(record.parts, 0, record.owner, record.granted_at - waited, waited, EndCause.HELD, waited)


def _clip(record: HistoryRecord, query: Query, now: datetime) -> HistoryRecord:
    """Reduce a record's durations to their parts within the query's period, unless that is an instant."""
    if query.since and query.since >= min(query.until or now, now):
        return record

    def overlap(end: datetime, length: timedelta) -> timedelta:
        start = end - length
        return max(min(end, query.until or end) - max(start, query.since or start), timedelta())

    ended_at = record.granted_at + record.duration
    wait_ended_at = record.granted_at if record.token else ended_at
    waited = overlap(wait_ended_at, record.waited or timedelta())
    return replace(record, duration=overlap(ended_at, record.duration), waited=waited)


def _total(name: str, records: list[HistoryRecord]) -> Usage:
    grants = [record for record in records if record.token]
    waits = [record for record in records if not record.token]
    expired = [record for record in records if record.end is EndCause.EXPIRED]
    open_waits = [record for record in waits if record.end is EndCause.HELD]
    return Usage(
        name,
        prefix=False,
        locks=len(grants),
        expired=len(expired),
        waited=sum((record.waited for record in records if record.waited), timedelta()),
        held=sum((record.duration for record in grants), timedelta()),
        failed_waits=len(waits) - len(open_waits),
        waiting=len(open_waits),
    )


def find_deadlocks(
    semaphores: Mapping[str, SemaphoreState], tickets: Iterable[Ticket], now: datetime
) -> list[Deadlock]:
    """Return the cycles of nested waiters that are blocked by each other's locks.

    Unlike a real leader, this misses the cycles that depend on a reservation or on the order of a queue.
    """
    stuck = {ticket: _enclosing_locks(ticket, semaphores, now) for ticket in tickets}
    _remove_movable(stuck, semaphores)
    waits_for = {}
    for ticket in stuck:
        blockers = set(semaphores[ticket.wanted.name].holds)
        waits_for[ticket] = {other for other in stuck if not blockers.isdisjoint(stuck[other])}

    deadlocks = []
    for cycle in _cycles(waits_for):
        waiters = tuple(_describe_waiter(ticket, stuck[ticket]) for ticket in cycle)
        deadlocks.append(Deadlock(max(ticket.since for ticket in cycle), waiters))
    return deadlocks


def _enclosing_locks(ticket: Ticket, semaphores: Mapping[str, SemaphoreState], now: datetime) -> list[Held]:
    """Return the locks that stay held for as long as a waiter waits."""
    enclosing = []
    for name, token in ticket.request.under:
        if name not in semaphores:
            continue
        for held in semaphores[name].holds:
            will_end = held.cutoff or held.finished or held.deadline <= now
            if held.token == token and not will_end:
                enclosing.append(held)
    return enclosing


def _remove_movable(stuck: dict[Ticket, list[Held]], semaphores: Mapping[str, SemaphoreState]) -> None:
    """Remove the waiters that fit once all locks have ended that enclose no stuck waiter."""
    while True:
        pinned = {held for holds in stuck.values() for held in holds}
        movable = []
        for ticket in stuck:
            semaphore = semaphores[ticket.wanted.name]
            if semaphore.fits_beside(ticket.wanted, pinned.intersection(semaphore.holds)):
                movable.append(ticket)
        if not movable:
            return
        for ticket in movable:
            del stuck[ticket]


def _cycles(waits_for: Mapping[Ticket, set[Ticket]]) -> list[tuple[Ticket, ...]]:
    """Return the groups in which each waiter waits for all of them, directly or through others."""
    reachable = {ticket: set(others) for ticket, others in waits_for.items()}
    for via in reachable:  # the transitive closure
        for others in reachable.values():
            if via in others:
                others |= reachable[via]
    cycles = []
    for ticket in reachable:
        cycle = tuple(other for other in reachable if other in reachable[ticket] and ticket in reachable[other])
        if cycle and cycle not in cycles:
            cycles.append(cycle)
    return cycles


def _describe_waiter(ticket: Ticket, enclosing: list[Held]) -> DeadlockWaiter:
    tokens = {held.token for held in enclosing}
    holds = tuple(name for name, token in ticket.request.under if token in tokens)
    return DeadlockWaiter(ticket.request.owner, holds, ticket.wanted.name)
