"""Runs each acquisition as a `with` block in its own thread."""

import threading
import time
from contextlib import suppress

import semanode

from candidate import Candidate
from driver import Driver
from protocol import READ_TIME, Acquisition
from shard_worker import ShardWorker


class ThreadsDriver(Driver):
    """Lacks the feature "cancel", because Python cannot interrupt a thread."""

    def __init__(self) -> None:
        super().__init__()
        self._leave: dict[str, threading.Event] = {}
        self._shutdown = threading.Event()

    def start(self, acquisition: Acquisition) -> None:
        leave = threading.Event()
        self._leave[acquisition.id] = leave
        if acquisition.block == "detaching":
            threading.Thread(target=_detach, args=(acquisition,), daemon=True).start()
        else:
            threading.Thread(target=self._run, args=(acquisition, leave), daemon=True).start()

    def campaign(self, candidate: Candidate | ShardWorker) -> None:
        candidate.run()

    def release(self, id: str) -> None:
        self._leave[id].set()

    def stop_blocks(self) -> None:
        self._shutdown.set()

    def watch(self, client: semanode.Client, until: str) -> None:
        changes = client.watch()
        for change in changes:
            if any(lock.name == until for lock in change.semaphores):
                changes.close()
            elif change.synced and not until:
                threading.Timer(READ_TIME, changes.close).start()

    def _run(self, acquisition: Acquisition, leave: threading.Event) -> None:
        background = threading.Thread(target=_work_in_background, args=(acquisition,), daemon=True)
        try:
            with acquisition.lock:
                if acquisition.block == "reentering":
                    _reenter(acquisition.lock)
                if acquisition.block == "background":
                    background.start()
                acquisition.entered()
                self._work(acquisition, leave)
                acquisition.leaving()
        except Exception as error:
            acquisition.ended(error)
            return
        if background.is_alive():
            background.join()
        acquisition.ended(None)

    def _work(self, acquisition: Acquisition, leave: threading.Event) -> None:
        """Return normally even after a loss, so that the end of the block has to report it too."""
        while True:
            if not acquisition.check():
                acquisition.lost()
                break
            if self._shutdown.is_set():
                acquisition.stopping()
                break
            if leave.wait(acquisition.interval):
                break
        leave.wait()


def _detach(acquisition: Acquisition) -> None:
    try:
        acquisition.lock.acquire()
        acquisition.entered()
        acquisition.lock.detach()
    except Exception as error:
        acquisition.ended(error)
    else:
        acquisition.ended(None)


def _reenter(lock: semanode.Lock) -> None:
    """Wait for a lock under itself, until the client reports the deadlock."""
    with suppress(semanode.SelfDeadlock), lock:
        raise AssertionError("the lock was granted within itself")


def _work_in_background(acquisition: Acquisition) -> None:
    while acquisition.check():
        time.sleep(acquisition.interval)
