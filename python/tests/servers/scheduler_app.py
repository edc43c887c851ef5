"""One replica of a scheduler with one job. It appends what it does to the file `events`.

Arguments: SCHEDULER TRIGGER NAME REPLICA PERIOD START LAG, with times in seconds. If the file `clock` exists, it
replaces the scheduler's clock. The replica then starts at START on that clock, and its own clock is LAG behind.
"""

import json
import logging
import os
import sys
import threading
import time
from datetime import UTC, datetime, tzinfo
from pathlib import Path
from typing import Any

import semanode

SCHEDULER, TRIGGER, NAME = sys.argv[1:4]
REPLICA, PERIOD, START, LAG = map(int, sys.argv[4:])
EPOCH = datetime(2030, 1, 1, tzinfo=UTC).timestamp()
CLOCK = Path("clock")


class Clock(datetime):
    @classmethod
    def now(cls, tz: tzinfo | None = UTC) -> Any:
        if not CLOCK.exists():
            return datetime.now(tz)
        return datetime.fromtimestamp(EPOCH + max(int(CLOCK.read_text()), START) - LAG, tz)


def record(event: str) -> None:
    with open("events", "a") as events:
        events.write(json.dumps({"event": event, "replica": REPLICA, "time": time.monotonic()}) + "\n")


class RecordErrors(logging.Handler):
    def emit(self, _: logging.LogRecord) -> None:
        record("error")


def job() -> None:
    hang = os.path.exists("hang")
    record("run")
    if hang:
        threading.Event().wait()


def apscheduler() -> None:
    from apscheduler import events
    from apscheduler.schedulers import background, base
    from apscheduler.triggers import interval

    base.datetime = interval.datetime = Clock
    once = semanode.Client().once(NAME, at_least=PERIOD * (0.5 if TRIGGER == "cron" else 0.9))(job)

    def attempt() -> None:
        record("due")
        once()

    cron = {"minute": 0} if PERIOD == 3600 else {"second": f"*/{PERIOD}"}
    scheduler = background.BackgroundScheduler(timezone="UTC", job_defaults={"misfire_grace_time": None})
    scheduler.add_job(attempt, TRIGGER, **(cron if TRIGGER == "cron" else {"seconds": PERIOD}))
    scheduler.add_listener(lambda _: record("done"), events.EVENT_JOB_EXECUTED | events.EVENT_JOB_ERROR)
    scheduler.start()
    record("ready")
    while True:
        time.sleep(0.02)
        scheduler.wakeup()


def celery() -> None:
    from celery import Celery, beat, schedules, signals

    from semanode.celery import BeatMixin

    class Scheduler(BeatMixin, beat.PersistentScheduler):
        sema_prefix = NAME

        def tick(self) -> float:
            self._heap = None  # each due time in it comes from two readings of the clock, which may jump between them
            return super().tick()

        def apply_entry(self, entry: Any, producer: Any = None) -> None:
            record("due")
            super().apply_entry(entry, producer)
            record("done")

    app = Celery(broker="memory://")
    app.now = Clock.now
    cron = schedules.crontab(minute=f"*/{PERIOD // 60 or 1}")
    app.conf.result_expires = None
    app.conf.beat_schedule = {"job": {"task": "job", "schedule": cron if TRIGGER == "cron" else PERIOD}}
    signals.after_task_publish.connect(lambda **_: job(), weak=False)
    signals.beat_init.connect(lambda **_: record("ready"), weak=False)
    beat.Service(app, max_interval=0.02, schedule_filename=f"schedule{REPLICA}", scheduler_cls=Scheduler).start()


if __name__ == "__main__":
    logging.basicConfig(handlers=[logging.StreamHandler(), RecordErrors(logging.ERROR)])
    {"apscheduler": apscheduler, "celery": celery}[SCHEDULER]()
