"""Lets every replica run Celery beat, while only one of them sends each due task. Celery is not imported."""

from __future__ import annotations

import hashlib
import logging
import os
import re
import socket
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from typing import Any

from semanode._client import Client
from semanode._errors import Denied, LockHeld
from semanode._model import Hold

_MAX_HOLD, _MAX_NAME_BYTES = timedelta(days=7), 512  # the cluster's limits
_MAX_SKEW = timedelta(minutes=1)
_ROUNDING = timedelta(milliseconds=10)  # exceeds the rounding error of a hold time that the cluster reports
_OWNER_TAG = " schedule="
_SCHEDULE_FIELDS = "run_every clocked_time minute hour day_of_week day_of_month month_of_year event lat lon".split()
_logger = logging.getLogger(__name__)


class BeatMixin:
    """A mixin for a beat scheduler: `class Scheduler(BeatMixin, PersistentScheduler)`.

    A crontab entry has one lock for each period. Other entries have one lock, which is held for 90% of the period.
    If that lock is still held under another schedule, a second lock, named after the new schedule, takes its place.
    If the cluster is unreachable, beat logs an error after about 10 seconds, drops that run and continues.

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
        for base in cls.__mro__[: cls.__mro__.index(BeatMixin)]:
            if "apply_entry" in vars(base) and base.__module__ == "celery.beat":
                raise TypeError(f"{cls.__name__} would send tasks without a lock: list BeatMixin as its first base")

    def apply_entry(self, entry: Any, producer: Any = None) -> None:
        """Send a due task, unless another replica has sent it in this period."""
        try:
            client = self.sema_client = self.sema_client or Client()
            run = _Run(entry)
            if run.hold > _MAX_HOLD + _MAX_SKEW and not hasattr(entry.schedule, "clocked_time"):
                _logger.warning("the period of %s exceeds 7 days, so a late replica can repeat it", entry.name)
            # Replicas of earlier versions take only the lock with this name, so it must not change.
            name, hold = f"{self.sema_prefix}{entry.name}{run.suffix}", min(run.hold, _MAX_HOLD)
            owner = f"{socket.gethostname()}:{os.getpid()}{_OWNER_TAG}{run.version}"
            schedule_lock = client.lock(_valid_name(f"{name}/{run.version}"), wait=0, at_least=hold)
            with schedule_lock, ExitStack() as stack:
                schedule_lock._entry().unused = True  # no minimum hold time unless it replaces the other lock
                try:
                    stack.enter_context(client.lock(_valid_name(name), wait=0, at_least=hold, owner=owner))
                except LockHeld as held:
                    if not _was_rescheduled(client, _valid_name(name), run, held.holder):
                        raise
                    schedule_lock._entry().unused = False
                super().apply_entry(entry, producer=producer)  # type: ignore[misc]
        except LockHeld as held:
            sender = held.holder.owner if held.holder else "another replica"
            _logger.info("skipped %s, which %s has sent in this period", entry.name, sender)
        except Exception:  # any exception would end beat
            _logger.exception("could not get or keep the lock for %s, so the task may not have been sent", entry.name)


def _was_rescheduled(client: Client, name: str, run: _Run, holder: Hold | None) -> bool:
    """Report whether the entry's lock is held for another schedule. A refusal omits the holder's minimum hold time."""
    if holder and holder.owner.endswith(_OWNER_TAG + run.version):
        return False
    try:
        return any(map(run.was_rescheduled_since, client.get(name).result().holders))
    except Denied:
        _logger.warning("cannot detect a changed schedule without the read permission for %s", name)
        return False


class _Run:
    """A due run of an entry: the suffix of its lock name, its minimum hold time, and the version of its schedule."""

    def __init__(self, entry: Any) -> None:
        self._schedule = schedule = entry.schedule
        fields = [getattr(schedule, field, None) for field in _SCHEDULE_FIELDS]
        fields.append(getattr(getattr(entry, "model", None), "start_time", None))  # of django-celery-beat
        self.version = _digest(repr([_canonical(field) for field in fields]))
        if hasattr(schedule, "remaining_delta"):
            # A restarted beat sends a missed crontab entry at any time in the period, so the lock must cover all of it
            # without blocking the next. It is named after the end of the period, on which all replicas agree.
            self._now, delta, _ = schedule.remaining_delta(schedule.now())
            self._end = (self._now + delta).astimezone(UTC)
            self.suffix, self.hold = f"/until-{self._end:%Y-%m-%dT%H:%MZ}", self._end - self._now + _MAX_SKEW
        else:
            _, period = schedule.is_due(entry.last_run_at)  # a one-off entry may have none
            self.suffix, self.hold = "", timedelta(seconds=0.9 * period) if period else _MAX_SKEW

    def was_rescheduled_since(self, holder: Hold) -> bool:
        """Report whether the holder of the entry's lock sent a different run, under another schedule."""
        schedule, hold = self._schedule, holder.terms.at_least
        version = holder.owner.partition(_OWNER_TAG)[2]
        if version == self.version or not hold or not holder.created_at:
            return False
        sent = holder.created_at + (_MAX_SKEW / 2 if version else _MAX_SKEW)  # at the latest
        if self.suffix:  # two crontabs can have a run in common, so look for a due time after the holder's
            if hold < _MAX_HOLD:  # it gives the time on the holder's own clock
                sent = self._end + _MAX_SKEW - hold + _ROUNDING
            start, delta, _ = schedule.remaining_delta(sent.astimezone(self._now.tzinfo))
            return bool(start + delta <= self._now)
        if version:
            return True
        # A replica of an earlier version does not record its schedule.
        if hasattr(schedule, "clocked_time"):
            return bool(schedule.clocked_time > sent)
        # A subclass may have periods longer than run_every.
        plain = type(schedule).__module__ == "celery.schedules" and hasattr(schedule, "run_every")
        return plain and bool(hold > 0.9 * schedule.run_every + _ROUNDING)


def _canonical(field: object) -> object:
    """Return a value whose repr is the same in every process."""
    return sorted(field) if isinstance(field, set) else field.timestamp() if isinstance(field, datetime) else field


def _valid_name(name: str) -> str:
    """Return a valid lock name unchanged. Shorten and clean any other, and append a digest that keeps it unique."""
    clean = re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]", "?", name).encode()
    if len(clean) <= _MAX_NAME_BYTES and clean.decode() == name:
        return name
    suffix = f"/{_digest(name)}"
    return clean[: _MAX_NAME_BYTES - len(suffix)].decode(errors="ignore") + suffix


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:16]
