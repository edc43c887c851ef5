"""Lets every replica run Celery beat, while only one of them sends each due task. Celery is not imported."""

from __future__ import annotations

import logging
from datetime import UTC, timedelta
from functools import partial
from typing import Any

from semanode._client import Client

_MAX_HOLD = timedelta(days=7)  # the cluster's limit
_MAX_SKEW = timedelta(minutes=1)
_logger = logging.getLogger(__name__)


class BeatMixin:
    """A mixin for a beat scheduler: `class Scheduler(BeatMixin, PersistentScheduler)`.

    A crontab entry has one lock for each period. Other entries have one lock, which is held for 90% of the period.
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
        for base in cls.__mro__[: cls.__mro__.index(BeatMixin)]:
            if "apply_entry" in vars(base) and base.__module__ == "celery.beat":
                raise TypeError(f"{cls.__name__} would send tasks without a lock: list BeatMixin as its first base")

    def apply_entry(self, entry: Any, producer: Any = None) -> None:
        """Send a due task, unless another replica has sent it in this period."""
        send: partial[None] = partial(super().apply_entry, entry, producer=producer)  # type: ignore[misc]
        try:
            self.sema_client = self.sema_client or Client()
            suffix, hold = _period_lock(entry)
            if hold > _MAX_HOLD + _MAX_SKEW:
                _logger.warning("the period of %s exceeds 7 days, so a late replica can repeat it", entry.name)
            name = f"{self.sema_prefix}{entry.name}{suffix}".replace("{", "{{").replace("}", "}}")  # not a template
            self.sema_client.once(name, at_least=min(hold, _MAX_HOLD))(send)()
        except Exception:  # any exception would end beat
            _logger.exception("could not get or keep the lock for %s, so the task may not have been sent", entry.name)


def _period_lock(entry: Any) -> tuple[str, timedelta]:
    """Return the suffix of the lock name and the minimum hold time for a due entry."""
    schedule = entry.schedule
    if hasattr(schedule, "remaining_delta"):
        # A restarted beat sends a missed crontab entry at any time in the period, so the lock must cover all of it
        # without blocking the next. It is named after the end of the period, on which all replicas agree.
        now, delta, _ = schedule.remaining_delta(schedule.now())
        end = (now + delta).astimezone(UTC)
        return f"/until-{end:%Y-%m-%dT%H:%MZ}", end - now + _MAX_SKEW
    _, period = schedule.is_due(entry.last_run_at)
    return "", timedelta(seconds=0.9 * period) if period else _MAX_SKEW  # a one-off entry has no period
