"""One lock of the in-memory cluster: its holders, its queue and the grant rule."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from semanode._backend import Request, validate_text
from semanode._errors import InvalidRequest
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

MAX_PERMITS = 10_000
MAX_NAMES, MAX_NAMES_BYTES = 32, 2048
MAX_LISTED = 100
"""How many other holders a fence names, and how many holders a response lists."""
MIN_TTL, MAX_TTL = timedelta(milliseconds=100), timedelta(days=7)


AttemptID = tuple[str, int]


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
    cutoff: tuple[CutoffReason, datetime] | None
    """Why and when renewals end."""
    finished: datetime | None = None
    """When it was released before the end of its minimum hold time."""
    """It was released before `until`."""
    unclaimed: datetime | None = None
    """The time of the grant, if its waiter had no request in progress and has not returned since."""
    waited: timedelta = timedelta()

    @property
    def until(self) -> datetime:
        """The end of the minimum hold time."""
        return self.created + self.request.terms.at_least

    def renewable(self, now: datetime) -> bool:
        return not self.cutoff or now < self.cutoff[1]

    def renew(self, now: datetime) -> None:
        self.deadline, self.updated, self.unclaimed = max(self.deadline, now + self.request.ttl), now, None

    def describe(self, name: str, now: datetime, *, own: bool = False) -> Hold:
        """Describe the lock under one of its names. Only its holder gets the slots and fences of the others."""
        part, terms = self.parts[name], self.request.terms
        also = tuple(p for p in self.request.parts if p.name != name)
        cutoff = self.cutoff and Cutoff(*self.cutoff, max(timedelta(), self.cutoff[1] - now))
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
            terms=Terms(part.permits, part.weight, part.shared, terms.at_least, terms.at_most, also),
            expired=self.deadline <= now,
            finished=bool(self.finished),
            cutoff=cutoff,
            also=tuple(self.parts[p.name] if own else HeldPart(p.name, p.permits, p.weight, p.shared) for p in also),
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
    calls: int = 0
    """The number of calls that wait for it. A retry may arrive before the first call has ended."""
    left: datetime | None = None
    """When the last call ended."""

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
        held = (h.parts[self.name] for h in self.holds if h not in without)
        return fit_together([wanted, *held, *(t.part(self.name) for t in self.reservations)])

    def fits_beside(self, wanted: Part, holds: Collection[Held]) -> bool:
        """Report whether a request would fit if these were the only holders."""
        return fit_together([wanted, *(h.parts[self.name] for h in holds)])

    def expired_blockers(self, wanted: Part, now: datetime) -> list[Held]:
        """Return the fewest expired locks whose removal lets a request in, or none if that does not suffice."""
        expired = sorted((h for h in self.holds if not h.finished and h.deadline <= now), key=lambda h: h.deadline)
        for count in range(len(expired) + 1):
            if self.fits(wanted, expired[:count]):
                return expired[:count]
        return []

    def can_move(self, now: datetime) -> bool:
        """Report whether the head of the queue can reserve, roll back a later ticket, or reclaim expired locks."""
        if not self.queue:
            return False
        wanted = self.queue[0].wanted
        return self.fits(wanted) or bool(self.later_reservation() or self.expired_blockers(wanted, now))

    def later_reservation(self) -> Ticket | None:
        """Return the latest reservation if its ticket is later than the head of the queue."""
        if self.reservations and self.reservations[-1].number > self.queue[0].number:
            return self.reservations[-1]
        return None

    def usage(self) -> tuple[int, int]:
        """Return the permits in use and the smallest limit. Both are 0 for a plain exclusive lock."""
        if [h.request.terms for h in self.holds] == [Terms()]:
            return 0, 0
        parts = [h.parts[self.name] for h in self.holds]
        return sum(p.weight for p in parts), min((p.permits for p in parts if not p.shared), default=0)

    def first(self) -> Held | None:
        """Return the oldest holder, preferring those that have not released."""
        return next((h for h in self.holds if not h.finished), self.holds[0] if self.holds else None)

    def assign(self, part: Part, token: int) -> HeldPart:
        """Return the lowest free slots, and a fence that admits all concurrent holders."""
        taken = {slot for h in self.holds for slot in h.parts[self.name].slots}
        free = (slot for slot in range(MAX_PERMITS) if slot not in taken)
        slots = () if part.shared else tuple(next(free) for _ in range(part.weight))
        # A resource identifies a holder by the first number of its fence.
        in_use = {int(h.parts[self.name].fence.split(",")[0]) for h in self.holds if not h.finished}
        # If the fence has no room for the token, the holder shares the newest number.
        fence = sorted(in_use if len(in_use) > MAX_LISTED else {token, *in_use}, reverse=True)
        return HeldPart(part.name, part.permits, part.weight, part.shared, slots, ",".join(map(str, fence)))

    def describe(self, line: int, now: datetime) -> Semaphore:
        """Describe the name with its first `line` waiters."""
        waiters = enumerate(self.queue[:line], 1)
        return Semaphore(
            self.name,
            tuple(h.describe(self.name, now) for h in self.holds[:MAX_LISTED]),
            len(self.holds),
            tuple(Waiter(i, t.request.owner, t.since, len(t.request.names)) for i, t in waiters),
            len(self.queue),
            *self.usage(),
            reservations=tuple(self._describe_reservation(t) for t in self.reservations[:MAX_LISTED]),
            reserved=len(self.reservations),
        )

    def _describe_reservation(self, ticket: Ticket) -> Reservation:
        request = ticket.request
        terms = replace(ticket.part(self.name).terms, at_least=request.terms.at_least, at_most=request.terms.at_most)
        return Reservation(request.owner, ticket.since, ticket.wanted.name, terms)


def validate(request: Request) -> None:
    """Raise `InvalidRequest` if a cluster would reject the request."""
    validate_text("name", request.name, 512)
    validate_text("owner", request.owner, 256)
    ttl, terms, names = request.ttl, request.terms, request.names
    for name in names[1:]:
        validate_text("also", name, 512)
    rules = [
        (MIN_TTL <= ttl <= MAX_TTL, f"invalid timeout {ttl}: the TTL must be between 100 ms and 7 days"),
        (timedelta() <= terms.at_least <= MAX_TTL, f"invalid at_least {terms.at_least}: must be at most 7 days"),
        (timedelta() <= terms.at_most <= MAX_TTL, f"invalid at_most {terms.at_most}: must be at most 7 days"),
        (len(names) <= MAX_NAMES, f"invalid also: at most {MAX_NAMES} names in one request"),
        (len(names) == len(set(names)), "invalid also: each name only once in a request"),
        (len("".join(names).encode()) <= MAX_NAMES_BYTES, f"invalid also: at most {MAX_NAMES_BYTES} bytes of names"),
    ]
    for part in request.parts:
        rules += [
            (1 <= part.permits <= MAX_PERMITS, f"invalid permits {part.permits}: must be between 1 and {MAX_PERMITS}"),
            (not part.shared or part.permits == 1, "permits cannot be combined with shared, which has no limit"),
            (1 <= part.weight <= MAX_PERMITS, f"invalid weight {part.weight}: must be between 1 and {MAX_PERMITS}"),
            (part.shared or part.weight <= part.permits, f"invalid weight {part.weight}: must not exceed permits"),
        ]
    slots = sum(part.weight for part in request.parts if not part.shared)
    rules.append((slots <= MAX_PERMITS, f"invalid weight {slots}: at most {MAX_PERMITS} for all names together"))
    for valid, message in rules:
        if not valid:
            raise InvalidRequest(message, name=request.name)
