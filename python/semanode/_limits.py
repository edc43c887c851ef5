"""Bounds on the connections of one process to one cluster.

HTTP/1.1 needs a connection for every request in progress. Each kind of request has its own share, so that waiters can
neither delay renewals and releases nor use up the files of the process.
"""

from __future__ import annotations

import asyncio
import sys
import weakref
from collections import OrderedDict
from collections.abc import Callable, Hashable

if sys.platform != "win32":
    import resource


class Limits:
    """The shares add up to less than half of the open file limit. They stop growing at a limit of 4,096 files."""

    def __init__(self, open_files: int) -> None:
        def share(of_1024: int) -> int:
            return max(2, of_1024 * min(open_files, 4096) // 1024)

        self.max_waits = share(192)
        self.waits = 0
        """The number of waiters that have a connection of their own."""
        self.renewals = asyncio.Semaphore(share(32))
        self.releases = asyncio.Semaphore(share(64))
        self.undos = asyncio.Semaphore(share(16))
        self.probes = asyncio.Semaphore(share(8))
        self.calls = asyncio.Semaphore(share(64))
        """For all other short requests."""
        self.polls = asyncio.Semaphore(share(32))
        """The part of `calls` that waiters without a connection may use."""
        self.max_direct = share(32)
        self.direct: weakref.WeakSet[object] = weakref.WeakSet()
        """The connections that the program's own threads use. They count as idle."""
        self._max_idle = share(128)
        self._idle: OrderedDict[Callable[[], None], None] = OrderedDict()

    def add_idle(self, close: Callable[[], None]) -> None:
        """Count an idle connection, and close the oldest one if there are too many."""
        self._idle[close] = None
        while self._idle and len(self._idle) + len(self.direct) > self._max_idle:
            self._idle.popitem(last=False)[0]()

    def remove_idle(self, close: Callable[[], None]) -> None:
        self._idle.pop(close, None)


_shared: weakref.WeakValueDictionary[Hashable, Limits] = weakref.WeakValueDictionary()


def shared(cluster: Hashable) -> Limits:
    """Return the limits of the running event loop for a cluster. They last as long as a reference to them."""
    key = asyncio.get_running_loop(), cluster
    limits = _shared.get(key)
    if limits is None:
        limits = _shared[key] = Limits(_open_file_limit())
    return limits


def _open_file_limit() -> int:
    if sys.platform == "win32":
        return 512  # the limit of select()
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft
