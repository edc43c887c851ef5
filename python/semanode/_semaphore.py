"""One lock of the in-memory cluster: its holders, its queue and the grant rule."""

from __future__ import annotations

import unicodedata
from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from semanode._backend import Request
from semanode._errors import InvalidRequest
from semanode._model import Hold, Terms, fit_together

MAX_PERMITS = 10_000
MAX_LISTED = 100
"""How many other holders a fence names, and how many holders a response lists."""
MIN_TTL, MAX_TTL = timedelta(milliseconds=100), timedelta(days=7)


AttemptID = tuple[str, int]


@dataclass(slots=True)
class Held:
    """A grant, with the state that only the cluster has."""

    hold: Hold
    deadline: datetime
    attempt: AttemptID
    until: datetime
    """The end of the minimum hold time."""
    finished: bool = False
    """It was released before `until`."""
    unclaimed: datetime | None = None
    """The time of the grant, if its waiter had no request in progress and has not returned since."""

    @property
    def identity(self) -> int:
        """The number by which a resource identifies the holder: the first one of its fence."""
        return int(self.hold.fence.split(",")[0])


@dataclass(slots=True)
class Ticket:
    """A waiter in the queue."""

    request: Request
    attempt: AttemptID
    since: datetime
    calls: int = 0
    """The number of calls that wait for it. A retry may arrive before the first call has ended."""
    left: datetime | None = None
    """When the last call ended."""


@dataclass(slots=True)
class SemaphoreState:
    holds: list[Held] = field(default_factory=list)
    """Oldest first."""
    queue: list[Ticket] = field(default_factory=list)

    def fits(self, terms: Terms, without: Collection[int] = ()) -> bool:
        """Report whether a request can be granted, ignoring the holders with the tokens in `without`."""
        return fit_together([terms, *(h.hold.terms for h in self.holds if h.hold.token not in without)])

    def expired_blockers(self, terms: Terms, now: datetime) -> list[Held]:
        """Return the fewest expired locks whose removal lets a request in, or none if that does not suffice."""
        expired = sorted((h for h in self.holds if not h.finished and h.deadline <= now), key=lambda h: h.deadline)
        for count in range(len(expired) + 1):
            if self.fits(terms, {h.hold.token for h in expired[:count]}):
                return expired[:count]
        return []

    def usage(self) -> tuple[int, int]:
        """Return the permits in use and the smallest limit. Both are 0 for a plain exclusive lock."""
        terms = [h.hold.terms for h in self.holds]
        if terms == [Terms()]:
            return 0, 0
        return sum(t.weight for t in terms), min((t.permits for t in terms if not t.shared), default=0)

    def first(self) -> Held | None:
        """Return the oldest holder, preferring those that have not released."""
        return next((h for h in self.holds if not h.finished), self.holds[0] if self.holds else None)

    def grant(self, request: Request, attempt: AttemptID, token: int, now: datetime) -> Held:
        """Add a holder, with the lowest free slots and a fence that admits all concurrent holders."""
        taken = {slot for h in self.holds for slot in h.hold.slots}
        free = (slot for slot in range(MAX_PERMITS) if slot not in taken)
        in_use = {h.identity for h in self.holds if not h.finished}
        # If the fence has no room for the token, the holder shares the newest number.
        fence = sorted(in_use if len(in_use) > MAX_LISTED else {token, *in_use}, reverse=True)
        until = now + request.terms.at_least
        deadline = max(now + request.ttl, until)
        hold = Hold(
            name=request.name,
            owner=request.owner,
            token=token,
            timeout=request.ttl,
            expires_at=deadline,
            created_at=now,
            updated_at=now,
            slots=() if request.terms.shared else tuple(next(free) for _ in range(request.terms.weight)),
            fence=",".join(map(str, fence)),
            terms=request.terms,
        )
        held = Held(hold, deadline, attempt, until)
        self.holds.append(held)
        return held


def validate(request: Request) -> None:
    """Raise `InvalidRequest` if a cluster would reject the request."""
    validate_text("name", request.name, 512)
    validate_text("owner", request.owner, 256)
    ttl, terms = request.ttl, request.terms
    rules = [
        (MIN_TTL <= ttl <= MAX_TTL, f"invalid timeout {ttl}: the TTL must be between 100 ms and 7 days"),
        (1 <= terms.permits <= MAX_PERMITS, f"invalid permits {terms.permits}: must be between 1 and {MAX_PERMITS}"),
        (not terms.shared or terms.permits == 1, "permits cannot be combined with shared, which has no limit"),
        (1 <= terms.weight <= MAX_PERMITS, f"invalid weight {terms.weight}: must be between 1 and {MAX_PERMITS}"),
        (terms.shared or terms.weight <= terms.permits, f"invalid weight {terms.weight}: must not exceed permits"),
        (timedelta() <= terms.at_least <= MAX_TTL, f"invalid at_least {terms.at_least}: must be at most 7 days"),
    ]
    for valid, message in rules:
        if not valid:
            raise InvalidRequest(message, name=request.name)


def validate_text(field: str, text: str, longest: int) -> None:
    """Raise `InvalidRequest` unless the text is valid as a name or owner."""
    try:
        size = len(text.encode())
    except UnicodeEncodeError:
        size = 0
    if not 1 <= size <= longest or any(unicodedata.category(c) == "Cc" for c in text):
        raise InvalidRequest(
            f"invalid {field} {text[:64]!r}: must be 1 to {longest} bytes of UTF-8 without control characters"
        )
