"""Resolves host names. One name may stand for several nodes, as in Kubernetes."""

import asyncio
import math
import socket
from contextlib import suppress

from semanode._endpoint import is_ip_address
from semanode._runtime import _native

MAX_ADDRESSES = 16


class Addresses:
    """The last known addresses of a host. It belongs to one event loop.

    Lookups run in a daemon thread. The loop's executor would be patched by gevent, would delay the exit of the process,
    and would be shut down before the last locks are released.
    """

    def __init__(self, host: str) -> None:
        self._host = host
        self._is_name = not is_ip_address(host)
        self.known = [] if self._is_name else [host]
        self.lookup: asyncio.Future[None] | None = None
        """The lookup in progress."""
        self.started = -math.inf
        """When the last lookup started."""

    def refresh(self, max_age: float) -> None:
        """Start a lookup unless one has started within `max_age` seconds."""
        if not self._is_name or self.lookup:
            return
        loop = asyncio.get_running_loop()
        if loop.time() - self.started < max_age:
            return
        self.started = loop.time()
        with suppress(RuntimeError):  # no thread can be started, for example while the process exits
            _native.start_hidden_thread(self._look_up, (loop,))
            self.lookup = loop.create_future()

    def _look_up(self, loop: asyncio.AbstractEventLoop) -> None:
        found: list[str] = []
        with suppress(OSError, UnicodeError):
            entries = _native.getaddrinfo(self._host, None, 0, socket.SOCK_STREAM)
            found = [str(socket_address[0]) for *_, socket_address in entries]
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(self._finish, found)

    def _finish(self, found: list[str]) -> None:
        if found:  # after a failed lookup, the last known addresses stay
            kept = [address for address in self.known if address in found]
            in_stable_order = list(dict.fromkeys([*kept, *found]))
            self.known = in_stable_order[:MAX_ADDRESSES]
        assert self.lookup
        self.lookup.set_result(None)
        self.lookup = None
