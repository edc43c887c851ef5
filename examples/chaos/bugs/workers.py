"""Workers with common locking bugs, and their corrected forms. Usage: workers.py BUG [--fixed]"""

import random
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from store import StaleToken, Store

import semanode

TTL = 2
WORK = 0.05  # the shortest section that the manual advises
BATCH = 0.25
LAST_BATCH = 1


class Worker:
    """Each public method increments a counter. Its docstring describes the bug, and labels its row in the table."""

    def __init__(self, fixed: bool) -> None:
        self.fixed = fixed
        self.client = semanode.Client()
        self.store = Store()
        self.cached: int | None = None

    def _if_fixed(self, token: int) -> int | None:
        return token if self.fixed else None

    def _increment(self, counter: str, token: int | None) -> None:
        value = self.store.read(counter, token)
        time.sleep(WORK)
        self.store.write(counter, token, value + 1)

    def unfenced_read(self, ttl: float = TTL) -> None:
        """Fences the write but not the read"""
        with self.client.lock("job", ttl=ttl) as lock:
            value = self.store.read("job", self._if_fixed(lock.token))
            time.sleep(WORK)
            self.store.write("job", lock.token, value + 1)

    def default_ttl(self) -> None:
        """The same with the default TTL"""
        self.unfenced_read(ttl=30)

    def beside_election(self) -> None:
        """An occasional unfenced job beside an unrelated election"""

        def lead() -> None:
            with self.client.lock("leader", ttl=TTL) as lock:
                lock.lost.wait()

        def job() -> None:
            time.sleep(1 + 2 * random.random())
            with self.client.lock("job", ttl=TTL) as lock:
                self._increment("job", self._if_fixed(lock.token))

        threading.Thread(target=repeat, args=[lead], daemon=True).start()
        repeat(job)

    def leader(self) -> None:
        """An unfenced leader, kept busy"""
        with self.client.lock("leader", ttl=TTL) as lock:
            while not lock.lost.is_set():
                self._increment("job", self._if_fixed(lock.token))

    def checked_lock(self) -> None:
        """Checks its lock and writes unfenced, with a sleep in between"""
        with self.client.lock("job", ttl=TTL) as lock:
            value = self.store.read("job", self._if_fixed(lock.token))
            lock.check()
            time.sleep(WORK)
            self.store.write("job", self._if_fixed(lock.token), value + 1)

    def overwritten(self) -> None:
        """A stale write that the next holder corrects, checked in a log"""
        with self.client.lock("job", ttl=TTL) as lock:
            value = self.store.recount("job", self._if_fixed(lock.token))
            time.sleep(WORK)
            self.store.write("job", self._if_fixed(lock.token), value + 1)

    def semaphore(self) -> None:
        """Uses a semaphore's slot without fencing"""
        with self.client.lock("devices", ttl=TTL, permits=2) as lock:
            self._increment(f"device/{lock.slots[0]}", self._if_fixed(lock.token))

    def per_row(self) -> None:
        """Locks one of ten rows without fencing"""
        row = f"account/{random.randrange(10)}"
        with self.client.lock(row, ttl=TTL) as lock:
            self._increment(row, self._if_fixed(lock.token))

    def stale_cache(self) -> None:
        """A fenced leader that keeps its cache across terms"""
        with self.client.lock("leader", ttl=TTL) as lock:
            if self.cached is None or self.fixed:
                self.cached = self.store.read("job", lock.token)
            while not lock.lost.wait(WORK):
                self.store.write("job", lock.token, self.cached + 1)
                self.cached += 1

    def without_lock(self) -> None:
        """Works without the lock if Sema is unavailable"""
        try:
            with self.client.lock("job", ttl=TTL, wait=5) as lock:
                self._increment("job", lock.token)
        except semanode.Unavailable:
            if self.fixed:
                raise
            self._increment("job", None)

    def shutdown_order(self) -> None:
        """A leader that resigns at SIGTERM before its last batch of 1 s"""

        def finish(value: int, token: int | None) -> None:
            time.sleep(LAST_BATCH)
            self.store.write("job", token, value + 1)

        with self.client.lock("leader", ttl=TTL) as lock, catch_sigterm() as stopping:
            while not stopping.is_set():
                lock.check()
                self._increment("job", lock.token)
            value = self.store.read("job", lock.token)
            if self.fixed:
                finish(value, lock.token)
        if not self.fixed:
            finish(value, None)
        sys.exit()

    def shard_checkpoint(self) -> None:
        """A shard that reads its checkpoint unfenced, with batches of 250 ms"""

        def consume(shard: str, lock: semanode.Lock) -> None:
            store = Store()  # a connection belongs to one thread
            position = store.read(shard, self._if_fixed(lock.token))
            while not lock.lost.is_set():
                time.sleep(BATCH)
                position += 1
                store.write(shard, lock.token, position)

        with self.client.spread("feeds", ["0", "1", "2"], consume, ttl=TTL) as worker:
            worker.wait()


BUGS = {name: method.__doc__ for name, method in vars(Worker).items() if not name.startswith("_")}


@contextmanager
def catch_sigterm() -> Iterator[threading.Event]:
    """Within the block, SIGTERM sets the event instead of ending the process."""
    received = threading.Event()
    previous = signal.signal(signal.SIGTERM, lambda *_: received.set())
    try:
        yield received
    finally:
        signal.signal(signal.SIGTERM, previous)


def repeat(step: Callable[[], None]) -> None:
    while True:
        try:
            step()
        except (semanode.SemaError, StaleToken) as error:
            print(error, flush=True)


if __name__ == "__main__":
    repeat(getattr(Worker(fixed="--fixed" in sys.argv), sys.argv[1]))
