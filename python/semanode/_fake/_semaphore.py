"""One lock of the in-memory cluster: its holders, its queue and the grant rule."""

import itertools
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import NamedTuple

from semanode._backend import Request
from semanode._model import (
    Cutoff,
    CutoffReason,
    HeldPart,
    Hold,
    Part,
    Reservation,
    Semaphore,
    Terms,
    Waiter,
    fit_together,
)
from semanode._validation import MAX_PERMITS

MAX_LISTED = 100
"""How many other holders a fence names, and how many holders a response lists."""


class AttemptID(NamedTuple):
    client: str
    number: int


class HeldCutoff(NamedTuple):
    """Why and when the renewals of a lock end."""

    reason: CutoffReason
    at: datetime


@dataclass(eq=False, slots=True)
class Held:
    """A grant, with the state that only the cluster has. All names of a multi-lock share one."""

    request: Request
    attempt: AttemptID
    token: int
    parts: dict[str, HeldPart]
    created: datetime
    updated: datetime
    deadline: datetime
    cutoff: HeldCutoff | None
    finished: datetime | None = None
    """When it was released before the end of its minimum hold time."""
    unclaimed: datetime | None = None
    """The time of the grant, if its waiter had no request in progress and has not returned since."""
    waited: timedelta = timedelta()

    @property
    def until(self) -> datetime:
        """The end of the minimum hold time."""
        return self.created + self.request.terms.at_least

    def renewable(self, now: datetime) -> bool:
        return not self.cutoff or now < self.cutoff.at

    def renew(self, now: datetime) -> None:
        self.deadline = max(self.deadline, now + self.request.ttl)
        self.updated = now
        self.unclaimed = None

    def renew_throughout(self, start: datetime, end: datetime) -> None:
        """Apply the last renewal that its holder would have made in a span of time."""
        if self.renewable(end):
            self.renew(end)
        elif self.cutoff and self.cutoff.at > start:
            self.renew(self.cutoff.at)

    def describe(self, name: str, now: datetime, *, own: bool = False) -> Hold:
        """Describe the lock under one of its names. Only its holder gets the slots and fences of the others."""
        part = self.parts[name]
        terms = self.request.terms
        others = tuple(other for other in self.request.parts if other.name != name)
        if own:
            also = tuple(self.parts[other.name] for other in others)
        else:
            also = tuple(HeldPart(other.name, other.permits, other.weight, other.shared) for other in others)
        cutoff = None
        if self.cutoff:
            reason, at = self.cutoff
            cutoff = Cutoff(reason, at, renewable_for=max(timedelta(), at - now))
        return Hold(
            name=name,
            owner=self.request.owner,
            token=self.token,
            timeout=self.request.ttl,
            expires_at=self.deadline,
            created_at=self.created,
            updated_at=self.updated,
            slots=part.slots,
            fence=part.fence,
            terms=Terms(part.permits, part.weight, part.shared, terms.at_least, terms.at_most, others),
            expired=self.deadline <= now,
            finished=bool(self.finished),
            cutoff=cutoff,
            also=also,
        )


@dataclass(eq=False, slots=True)
class Ticket:
    """A waiter. It has reserved its first `reserved` names, and is in the queue of the next one."""

    request: Request
    attempt: AttemptID
    since: datetime
    number: int
    """Orders all queues. An older ticket has a lower number."""
    reserved: int = 0
    has_waited: bool = False
    """It was not granted on arrival."""
    calls: int = 0
    """The number of calls that wait for it. A retry may arrive before the first call has ended."""
    left: datetime | None = None
    """When the last call ended."""

    @property
    def absent_since(self) -> datetime | None:
        """When the last call ended, or None while one is in progress."""
        return None if self.calls else self.left

    @property
    def wanted(self) -> Part:
        """The name for which it is queued."""
        return self.request.parts[self.reserved]

    def part(self, name: str) -> Part:
        return self.request.parts[self.request.names.index(name)]


@dataclass(eq=False, slots=True)
class SemaphoreState:
    """The holders, reservations and waiters of one name. Each list has the oldest first."""

    name: str
    holds: list[Held] = field(default_factory=list)
    reservations: list[Ticket] = field(default_factory=list)
    queue: list[Ticket] = field(default_factory=list)

    @property
    def in_use(self) -> bool:
        return bool(self.holds or self.reservations or self.queue)

    def fits(self, wanted: Part, without: Collection[Held] = ()) -> bool:
        """Report whether a request fits beside the reservations, and the holders other than those in `without`."""
        holding = [self._part_of(held) for held in self.holds if held not in without]
        reserved = [ticket.part(self.name) for ticket in self.reservations]
        return fit_together([wanted, *holding, *reserved])

    def fits_beside(self, wanted: Part, holds: Collection[Held]) -> bool:
        """Report whether a request would fit if these were the only holders."""
        return fit_together([wanted, *map(self._part_of, holds)])

    def expired_blockers(self, wanted: Part, now: datetime) -> list[Held]:
        """Return the fewest expired locks whose removal lets a request in, or none if that does not suffice."""
        expired = [held for held in self.holds if not held.finished and held.deadline <= now]
        expired.sort(key=lambda held: held.deadline)
        for count in range(len(expired) + 1):
            if self.fits(wanted, expired[:count]):
                return expired[:count]
        return []

    def can_move(self, now: datetime) -> bool:
        """Report whether the head of the queue can reserve, roll back a later ticket, or reclaim expired locks."""
        if not self.queue:
            return False
        wanted = self.queue[0].wanted
        return bool(self.fits(wanted) or self.later_reservation() or self.expired_blockers(wanted, now))

    def later_reservation(self) -> Ticket | None:
        """Return the latest reservation if its ticket is later than the head of the queue."""
        if self.reservations and self.reservations[-1].number > self.queue[0].number:
            return self.reservations[-1]
        return None

    def usage(self) -> tuple[int, int]:
        """Return the permits in use and the smallest limit. Both are 0 for a plain exclusive lock."""
        if len(self.holds) == 1 and self.holds[0].request.terms == Terms():
            return 0, 0
        parts = [self._part_of(held) for held in self.holds]
        in_use = sum(part.weight for part in parts)
        limit = min((part.permits for part in parts if not part.shared), default=0)
        return in_use, limit

    def first(self) -> Held | None:
        """Return the oldest holder, preferring those that have not released."""
        for held in self.holds:
            if not held.finished:
                return held
        return self.holds[0] if self.holds else None

    def assign(self, part: Part, token: int) -> HeldPart:
        """Return the slots and the fence for a new holder."""
        slots = () if part.shared else self._lowest_free_slots(part.weight)
        return HeldPart(part.name, part.permits, part.weight, part.shared, slots, self._fence_for(token))

    def describe(self, line: int, now: datetime) -> Semaphore:
        """Describe the name with its first `line` waiters."""
        waiters = tuple(
            Waiter(position, ticket.request.owner, ticket.since, len(ticket.request.names))
            for position, ticket in enumerate(self.queue[:line], 1)
        )
        permits_in_use, permit_limit = self.usage()
        return Semaphore(
            name=self.name,
            holders=tuple(held.describe(self.name, now) for held in self.holds[:MAX_LISTED]),
            holding=len(self.holds),
            line=waiters,
            waiting=len(self.queue),
            permits_in_use=permits_in_use,
            permit_limit=permit_limit,
            reservations=tuple(map(self._describe_reservation, self.reservations[:MAX_LISTED])),
            reserved=len(self.reservations),
        )

    def _part_of(self, held: Held) -> HeldPart:
        return held.parts[self.name]

    def _lowest_free_slots(self, count: int) -> tuple[int, ...]:
        taken = {slot for held in self.holds for slot in self._part_of(held).slots}
        free = (slot for slot in range(MAX_PERMITS) if slot not in taken)
        return tuple(itertools.islice(free, count))

    def _fence_for(self, token: int) -> str:
        """Return a fence that admits all concurrent holders. A resource identifies a holder by its first number."""
        fences = [self._part_of(held).fence for held in self.holds if not held.finished]
        numbers = {int(fence.partition(",")[0]) for fence in fences}
        if len(numbers) <= MAX_LISTED:  # otherwise the holder shares the newest number
            numbers.add(token)
        return ",".join(map(str, sorted(numbers, reverse=True)))

    def _describe_reservation(self, ticket: Ticket) -> Reservation:
        request = ticket.request
        terms = replace(ticket.part(self.name).terms, at_least=request.terms.at_least, at_most=request.terms.at_most)
        return Reservation(request.owner, ticket.since, ticket.wanted.name, terms)
