"""Bounds on the connections of one process to one cluster.

HTTP/1.1 needs a connection for every request in progress. Each kind of request has its own share, so that waiters can
neither delay renewals and releases nor use up the files of the process.
"""

import asyncio
import math
import sys
import weakref
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Hashable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

from semanode._runtime import _clock

if sys.platform != "win32":
    import resource

MIN_BURST = 8
"""A batch with this many calls indicates a burst."""
BURST_TIME = 1.0
"""How long after such a batch further concurrent calls are expected, in seconds."""


class NewestFirst:
    """A LIFO semaphore for renewals. In FIFO order, a backlog would make all of them late, and not only the excess."""

    def __init__(self, count: int) -> None:
        self._free = count
        self._waiting: dict[asyncio.Future[None], None] = {}

    async def acquire(self) -> None:
        if self._free:
            self._free -= 1
            return
        turn: asyncio.Future[None] = asyncio.Future()
        self._waiting[turn] = None
        try:
            await turn
        except asyncio.CancelledError:
            self._waiting.pop(turn, None)
            if not turn.cancelled():  # the slot arrived together with the cancellation
                self.release()
            raise

    def release(self) -> None:
        while self._waiting:
            turn, _ = self._waiting.popitem()
            if not turn.done():
                turn.set_result(None)
                return
        self._free += 1

    __aenter__ = acquire

    async def __aexit__(self, *_: object) -> None:
        self.release()


Slots = asyncio.Semaphore | NewestFirst


@dataclass
class SharedNode:
    """What the clients of a process share about one node. Requests that hang there delay none to other nodes."""

    renewals: NewestFirst
    """For the tries of renewals that already have an open try."""
    probes: asyncio.Semaphore
    """For probes and pings."""
    probe_sent: float = -math.inf
    probe_returned: float = -math.inf
    """The times of the latest successful probe."""

    def note_probe(self, sent: float, returned: float) -> None:
        self.probe_sent = max(self.probe_sent, sent)
        self.probe_returned = max(self.probe_returned, returned)


class Limits:
    """The shares add up to less than half of the open file limit. They stop growing at a limit of 4,096 files."""

    def __init__(self, open_files: int) -> None:
        self._open_files = min(open_files, 4096)
        self.max_waits = self._share(192)
        self.waits = 0
        """The number of waiters that have a connection of their own."""
        self.renewals = NewestFirst(self._share(32))
        self.releases = asyncio.Semaphore(self._share(64))
        self.undos = asyncio.Semaphore(self._share(16))
        self.calls = asyncio.Semaphore(self._share(64))
        """For all other short requests."""
        self.polls = asyncio.Semaphore(self._share(32))
        """The part of `calls` that waiters without a connection may use."""

        # The following kinds of connections have one share together. Idle ones give way first, then overdue ones.
        self._max_spare = self._share(128)
        self.max_direct = self._share(32)
        self.direct: weakref.WeakSet[object] = weakref.WeakSet()
        """The connections that the program's own threads use."""
        self._borrowed = 0
        """The slots of `SharedNode`s that are in use."""
        self._overdue: dict[asyncio.Future[Any], None] = {}
        self._idle: OrderedDict[Callable[[], None], None] = OrderedDict()
        """The function that closes each idle connection, oldest first."""

        self._nodes: weakref.WeakValueDictionary[str, SharedNode] = weakref.WeakValueDictionary()
        self._burst_ends = -math.inf

    def _share(self, of_1024: int) -> int:
        """Scale a number of connections from an open file limit of 1,024 to the actual one."""
        return max(2, of_1024 * self._open_files // 1024)

    def note_batch(self, calls: int) -> None:
        if calls >= MIN_BURST:
            self._burst_ends = _clock.monotonic() + BURST_TIME

    def in_burst(self) -> bool:
        """Report whether an acquire without a wait would probably share its request with others."""
        return _clock.monotonic() < self._burst_ends

    def node(self, name: str, count: int) -> SharedNode:
        """Return the state of one of `count` nodes."""
        renewals = NewestFirst(self._share(60 // count))
        probes = asyncio.Semaphore(self._share(10))
        return self._nodes.setdefault(name, SharedNode(renewals, probes))

    @asynccontextmanager
    async def borrow(self, slots: Slots) -> AsyncIterator[None]:
        """Take a slot of a `SharedNode`, at the expense of an idle connection."""
        async with slots:
            self._borrowed += 1
            try:
                self._evict()
                yield
            finally:
                self._borrowed -= 1

    def add_idle(self, close: Callable[[], None]) -> None:
        """Count an idle connection, and close the oldest one if there are too many."""
        self._idle[close] = None
        self._evict()

    def add_overdue(self, task: asyncio.Future[Any]) -> None:
        """Count the connection of a try that has given up its share, and cancel the try if there are too many."""
        self._overdue[task] = None
        task.add_done_callback(lambda _: self._overdue.pop(task, None))
        self._evict()

    def remove_idle(self, close: Callable[[], None]) -> None:
        self._idle.pop(close, None)

    def _evict(self) -> None:
        capacity = max(0, self._max_spare - len(self.direct) - self._borrowed)
        while len(self._overdue) > capacity:
            newest, _ = self._overdue.popitem()  # the oldest is closest to its response
            newest.cancel()
        while len(self._idle) + len(self._overdue) > capacity:
            close_oldest, _ = self._idle.popitem(last=False)
            close_oldest()


_shared: weakref.WeakValueDictionary[Hashable, Limits] = weakref.WeakValueDictionary()


def shared(cluster: Hashable) -> Limits:
    """Return the limits of the running event loop for a cluster. They last as long as a reference to them."""
    key = asyncio.get_running_loop(), cluster
    limits = _shared.get(key)
    if limits is None:
        limits = Limits(_open_file_limit())
        _shared[key] = limits
    return limits


def _open_file_limit() -> int:
    if sys.platform == "win32":
        return 512  # the limit of select()
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft
