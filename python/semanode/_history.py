"""Queries of the lock history, and their results. All values are immutable and can be pickled."""

import enum
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal

from semanode._model import Part

MAX_PAGE = 1000

RankBy = Literal["waited", "held", "expired"]


@dataclass(frozen=True, slots=True)
class Query:
    """The validated arguments of `Client.history` and `Client.rank`."""

    prefix: str
    exact: bool
    since: datetime | None
    until: datetime | None
    token: int | None
    owner: str
    stale: bool


class EndCause(enum.StrEnum):
    """How a lock ended."""

    HELD = "held"
    """It has not ended."""
    RELEASED = "released"
    EXPIRED = "expired"
    FORCED = "forced"
    """It was released by force."""
    REVOKED = "revoked"
    """It was released or expired after a revocation."""
    MAXIMUM = "maximum"
    """It was released or expired after its maximum hold time."""
    UNKNOWN = "unknown"
    """The node reported a cause that this version does not support."""


@dataclass(frozen=True, slots=True)
class HistoryRecord:
    """One grant of a lock. Its times come from the cluster's wall clock."""

    parts: tuple[Part, ...]
    """The names and their modes. A multi-lock has several."""
    token: int
    owner: str
    granted_at: datetime
    duration: timedelta
    """The time from the grant until the end, or until now if the lock is still held."""
    end: EndCause
    waited: timedelta | None = None
    """The time in the queue, or None if the node did not see the grant."""
    identity: str = ""
    """The authenticated identity of the holder. It is empty without access control."""
    blocked_until: datetime | None = None
    """Set if the lock kept others out after it ended: the end of its minimum hold time or, if it expired, an upper
    bound that includes the periods without a leader."""

    @property
    def name(self) -> str:
        """The name of the lock, or the first name of a multi-lock."""
        return self.parts[0].name


@dataclass(frozen=True, slots=True)
class Usage:
    """The totals of a set of locks."""

    name: str
    prefix: bool
    """The locks have different names, which begin with `name`."""
    locks: int
    """The number of grants."""
    expired: int
    waited: timedelta
    held: timedelta
    failed_waits: int = field(default=0, kw_only=True)
    """In a ranking, the waits that timed out or were canceled. `waited` includes them."""
    waiting: int = field(default=0, kw_only=True)
    """In a ranking, the waits that are in progress, or were granted after the period. `waited` includes them."""


@dataclass(frozen=True, slots=True)
class HistorySummary(Usage):
    """Replaces the records of locks that were too frequent to keep individually."""

    since: datetime
    """The first grant."""
    until: datetime
    """The last end or `blocked_until`."""
    first_token: int
    last_token: int
    """Tokens between the first and the last may belong to other names."""
    owners: tuple[str, ...] = ()
    """The first few different owners."""
    more_owners: bool = False


@dataclass(frozen=True, slots=True)
class HistoryGap:
    """A period in which a matching lock may have ended without a record or summary."""

    since: datetime | None
    """None if the gap extends to the start of the cluster."""
    until: datetime | None
    reason: str
    """For example "retention", "snapshot", "overflow", "disk", "damaged", "disabled", "crash" or "restore"."""
    recorded_by: str = ""
    """The ID of another node that has the records of this period, if the leader found one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Coverage:
    node: str = ""
    """The ID of the node that responded."""
    gaps: tuple[HistoryGap, ...] = ()
    """The periods for which the result is incomplete, oldest first."""
    rules: tuple[str, ...] = ()
    """Sentences that describe which locks the node summarizes, and when it deletes records."""


@dataclass(frozen=True, slots=True)
class History(_Coverage):
    """The locks that match a query, newest first. Those that are still held come before those that have ended."""

    records: tuple[HistoryRecord, ...] = ()
    summaries: tuple[HistorySummary, ...] = ()
    """The summaries that may include a matching lock."""
    next: str = ""
    """The `after` argument that continues the query, or "" if there are no further results."""


@dataclass(frozen=True, slots=True)
class Ranking(_Coverage):
    """The names with the highest totals among the locks that match a query."""

    names: tuple[Usage, ...] = ()
    """Highest first."""
    approximate: bool = False
    """There were too many names to count each exactly, so the totals are lower bounds."""
