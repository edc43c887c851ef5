"""Lets every replica run Celery beat, while only one of them sends each due task. Celery is not imported."""

import hashlib
import logging
import os
import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

from semanode._client import Client
from semanode._errors import Denied, LockHeld
from semanode._model import Hold

_MAX_HOLD = timedelta(days=7)  # the cluster's limit
_MAX_NAME_BYTES = 512  # the cluster's limit
_DIGEST_LENGTH = 16
_HELD_SHARE = 0.9  # of a period
_MAX_SKEW = timedelta(minutes=1)
_ROUNDING = timedelta(milliseconds=10)  # exceeds the rounding error of a hold time that the cluster reports
_OWNER_TAG = " schedule="
_SCHEDULE_FIELDS = "run_every clocked_time minute hour day_of_week day_of_month month_of_year event lat lon".split()
_logger = logging.getLogger(__name__)


class BeatMixin:
    """A mixin for a beat scheduler: `class Scheduler(BeatMixin, PersistentScheduler)`.

    A crontab entry has one lock for each period. Other entries have one lock, which is held for 90% of the period.
    If that lock is still held under another schedule and would suppress a run, a second lock, named after the new
    schedule, takes its place. Replicas with different intervals send at least 90% of the shortest interval apart.
    If the cluster is unreachable, beat logs an error after about 10 seconds, drops that run and continues.

    Beat holds the second lock whenever it sends a task, and keeps it only if the first is still held under another
    schedule. Whether a replica sends a due task in spite of such a lock depends on its new schedule:

    - An interval: if the lock lasts longer than the new interval, and 90% of that has passed since the last run.
    - A crontab: if it has a due time after the last run.
    - A solar event, or django-celery-beat's `start_time`: if that time is more than 30 seconds after the last run.
    - A one-off time (`clocked`): if it differs from the schedule of the last run.

    That needs the `read` permission for the prefix. For a changed schedule of a custom class, also rename the entry.
    While replicas have different crontabs for an entry, both apply. Each process may add its own jitter to an interval,
    but not to a crontab or a one-off time, because each replica's time then counts as a separate run.

    No lock lasts more than 7 days. With a longer period, a replica that is due over 7 days after another repeats the
    task, and beat logs a warning. Use a crontab then, which is late only on a replica that was down when it was due.
    """

    sema_client: Client | None = None
    """The client to use. The default takes its settings from the environment."""
    sema_prefix: str = "beat/"
    """The prefix of the lock names. Applications that share a cluster need different prefixes."""

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        if any(base.__module__ == "redbeat.schedulers" for base in cls.__mro__):  # it never calls apply_entry
            raise TypeError(f"RedBeat bypasses BeatMixin: remove the mixin from {cls.__name__} and use RedBeat's lock")
        earlier_bases = cls.__mro__[: cls.__mro__.index(BeatMixin)]
        for base in earlier_bases:
            if "apply_entry" in vars(base) and base.__module__ == "celery.beat":
                raise TypeError(f"{cls.__name__} would send tasks without a lock: list BeatMixin as its first base")

    def apply_entry(self, entry: Any, producer: Any = None) -> None:
        """Send a due task, unless another replica has sent it in this period."""
        try:
            client = self.sema_client or Client()
            self.sema_client = client
            run = _Run(entry)
            runs_once = hasattr(entry.schedule, "clocked_time")
            if run.hold > _MAX_HOLD + _MAX_SKEW and not runs_once:
                _logger.warning("the period of %s exceeds 7 days, so a late replica can repeat it", entry.name)
            with _lock_run(client, f"{self.sema_prefix}{entry.name}{run.suffix}", run):
                super().apply_entry(entry, producer=producer)  # type: ignore[misc]
        except LockHeld as held:
            sender = held.holder.owner if held.holder else "another replica"
            _logger.info("skipped %s, which %s has sent in this period", entry.name, sender)
        except Exception:  # any exception would end beat
            _logger.exception("could not get or keep the lock for %s, so the task may not have been sent", entry.name)


@contextmanager
def _lock_run(client: Client, name: str, run: _Run) -> Iterator[None]:
    """Hold the locks for sending a run, or raise LockHeld if another replica has sent it or is about to.

    The entry lock is `name`, and a schedule lock is `name/VERSION`. After a send, one of the two stays held as its
    record. Both names must stay, because the replicas of the previous release take them too.
    """
    entry_name = _valid_name(name)
    hold = min(run.hold, _MAX_HOLD)
    owner = f"{socket.gethostname()}:{os.getpid()}{_OWNER_TAG}{run.version}"
    schedule_lock = client.lock(_valid_name(f"{name}/{run.version}"), wait=0, at_least=hold, owner=owner)
    with schedule_lock, ExitStack() as stack:
        schedule_lock._entry().unused = True  # no minimum hold time unless it replaces the entry lock
        own = schedule_lock.hold
        for holder, version in _earlier_schedule_locks(client, name, own):
            if not run.is_new_since(holder, version, own):
                raise LockHeld("another schedule has this run", name=holder.name, holder=holder)
        try:
            stack.enter_context(client.lock(entry_name, wait=0, at_least=hold, owner=owner))
        except LockHeld as held:
            if not _was_rescheduled(client, entry_name, run, held.holder, own):
                raise
            schedule_lock._entry().unused = False
        yield


def _earlier_schedule_locks(client: Client, name: str, own: Hold) -> list[tuple[Hold, str]]:
    """Return the entry's schedule locks that were granted before `own`, each with the version of its schedule.

    Each replica acquires its schedule lock before it lists the others. Of two replicas that are due together, the one
    with the higher token therefore sees the other's lock, unless the other has finished.
    """
    try:
        states = list(client.list(_stem(f"{name}/")))
    except Denied:  # without the read permission, a replica sends only under the entry lock
        return []
    found = []
    for state in states:
        for holder in state.holders:
            version = _version_in(holder.owner)
            same_entry = holder.name == _valid_name(f"{name}/{version}")
            if same_entry and holder.token < own.token and not holder.expired:
                found.append((holder, version))
    return found


def _was_rescheduled(client: Client, name: str, run: _Run, holder: Hold | None, own: Hold) -> bool:
    """Report whether the entry lock is held for another run. A refusal omits the holder's minimum hold time."""
    if holder and _version_in(holder.owner) == run.version:
        return False
    try:
        holders = client.get(name).result().holders
    except Denied:
        _logger.warning("cannot detect a changed schedule without the read permission for %s", name)
        return False
    return any(run.is_new_since(holder, _version_in(holder.owner), own) for holder in holders)


def _version_in(owner: str) -> str:
    """Return the version of the schedule in a lock's owner. It is empty if the owner has no tag."""
    return owner.partition(_OWNER_TAG)[2]


class _Run:
    """A due run of an entry: the suffix of its lock name, its minimum hold time, and the version of its schedule."""

    def __init__(self, entry: Any) -> None:
        schedule = entry.schedule
        self._schedule = schedule
        model = getattr(entry, "model", None)  # of django-celery-beat
        self._start_time = getattr(model, "start_time", None)
        fields = [getattr(schedule, field, None) for field in _SCHEDULE_FIELDS]
        fields.append(self._start_time)
        self.version = _digest(repr([_canonical(field) for field in fields]))
        if hasattr(schedule, "remaining_delta"):
            # A restarted beat sends a missed crontab entry at any time in the period, so the lock must cover all of it
            # without blocking the next. It is named after the end of the period, on which all replicas agree.
            self._now, delta, _ = schedule.remaining_delta(schedule.now())
            self._end = (self._now + delta).astimezone(UTC)
            self.suffix = f"/until-{self._end:%Y-%m-%dT%H:%MZ}"
            self.hold: timedelta = self._end - self._now + _MAX_SKEW
        else:
            _, period = schedule.is_due(entry.last_run_at)  # a one-off entry may have none
            self.suffix = ""
            self.hold = timedelta(seconds=_HELD_SHARE * period) if period else _MAX_SKEW

    def is_new_since(self, holder: Hold, version: str, own: Hold) -> bool:
        """Report whether this run differs from the one that `holder` sent under the schedule `version`.

        Another version does not prove that, because each process may add its own jitter to a schedule.
        `own` was granted for this run, and gives the time on the cluster's clock.
        """
        schedule = self._schedule
        hold = holder.terms.at_least
        has_other_version = version not in ("", self.version)
        if not has_other_version or not hold or not holder.created_at or not own.created_at:
            return False
        sent = holder.created_at + _MAX_SKEW / 2  # at the latest
        if self.suffix:
            return self._crontab_was_due_since(sent, hold)
        if hasattr(schedule, "clocked_time"):  # it is due only once, so a skipped run would never be made up for
            return True
        if self._start_time and _is_later(self._start_time, sent):
            return True
        if hasattr(schedule, "event"):  # look for a solar event after the holder's
            return bool(schedule.remaining_estimate(sent) <= timedelta())
        suppresses_a_run = hold > self.hold / _HELD_SHARE
        own_lock_would_have_ended = own.created_at - holder.created_at >= self.hold
        return suppresses_a_run and own_lock_would_have_ended

    def _crontab_was_due_since(self, sent: datetime, hold: timedelta) -> bool:
        """Two crontabs can have a run in common, so look for a due time after that of the holder."""
        if hold < _MAX_HOLD:  # its minimum hold time gives the time on the holder's own clock
            sent = self._end + _MAX_SKEW - hold + _ROUNDING
        start, delta, _ = self._schedule.remaining_delta(sent.astimezone(self._now.tzinfo))
        return bool(start + delta <= self._now)


def _is_later(time: datetime, other: datetime) -> bool:
    """Compare two times, of which one may lack a time zone."""
    return time.timestamp() > other.timestamp()


def _canonical(field: object) -> object:
    """Return a value whose repr is the same in every process."""
    if isinstance(field, set):
        return sorted(field)
    if isinstance(field, datetime):
        return field.timestamp()
    return field


def _valid_name(name: str) -> str:
    """Return a valid lock name unchanged. Shorten and clean any other, and append a digest that keeps it unique."""
    clean = _clean(name)
    if len(clean.encode()) <= _MAX_NAME_BYTES and clean == name:
        return name
    return f"{_stem(name)}/{_digest(name)}"


def _stem(name: str) -> str:
    """Return a prefix of `_valid_name(name + rest)` for any rest. It leaves space for a slash and a digest."""
    max_bytes = _MAX_NAME_BYTES - len("/") - _DIGEST_LENGTH
    return _clean(name).encode()[:max_bytes].decode(errors="ignore")


def _clean(name: str) -> str:
    return re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]", "?", name)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:_DIGEST_LENGTH]
