"""Runs python/worker.py so that the result of a pause does not depend on timing.

One worker at a time waits between its read and its write until another has made a deposit. It renews its lock
meanwhile, so it remains a target until a fault takes the lock away. After that, a late write is certain.
Without a fault it gives up after a few seconds, or the run would report its lock as stuck.
"""

import fcntl
import os
import time
from unittest import mock

import psycopg
import worker

POLLS = 30  # a count instead of a deadline, so that a pause does not use it up


def work(seconds: float) -> None:
    with open("waiting", "a") as waiting:
        try:
            fcntl.flock(waiting, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:  # another worker is waiting for this deposit
            time.sleep(seconds)
            return
        with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
            deposits = db.execute("SELECT 1 FROM ledger").rowcount
            for _ in range(POLLS):
                if db.execute("SELECT 1 FROM ledger").rowcount != deposits:
                    return
                time.sleep(0.1)


with mock.patch("worker.time", mock.Mock(sleep=work)):
    worker.main()
