"""Runs each acquisition as a `with` block in its own thread."""

import threading

from driver import Driver
from protocol import CHECK_INTERVAL, Acquisition


class ThreadsDriver(Driver):
    """Lacks the feature "cancel", because Python cannot interrupt a thread."""

    def __init__(self) -> None:
        super().__init__()
        self._leave: dict[str, threading.Event] = {}

    def start(self, acquisition: Acquisition) -> None:
        leave = self._leave[acquisition.id] = threading.Event()
        threading.Thread(target=_run, args=(acquisition, leave), daemon=True).start()

    def release(self, id: str) -> None:
        self._leave[id].set()


def _run(acquisition: Acquisition, leave: threading.Event) -> None:
    try:
        with acquisition.lock:
            acquisition.entered()
            _work(acquisition, leave)
            acquisition.leaving()
    except Exception as error:
        acquisition.ended(error)
    else:
        acquisition.ended(None)


def _work(acquisition: Acquisition, leave: threading.Event) -> None:
    """Return normally even after a loss, so that the end of the block has to report it too."""
    while acquisition.check():
        if leave.wait(CHECK_INTERVAL):
            return
    acquisition.lost()
    leave.wait()
