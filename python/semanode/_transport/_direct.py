"""Sends one try of a call on the caller's thread, which saves the two thread switches of the I/O thread.

It never retries or fails over. Without a response, the caller hands the call to `Failover`. Blocking acquires use it,
and so do their releases until the I/O thread takes over the lock (see `_lease`). It is not used by coroutines, under
gevent or eventlet, on Windows, with a token function or a TTL below 1 s, or while the node needs over 125 ms.
"""

from __future__ import annotations

import asyncio
import ssl
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, TypeVar

from semanode import _credentials
from semanode._errors import SemaError
from semanode._runtime import _clock, _green, _io_thread, _native, _process
from semanode._runtime._limits import Limits
from semanode._runtime._timeouts import DIRECT_PAUSE, DIRECT_TRY_TIME, ROUTE_LIFETIME, UNSUPPORTED_PAUSE
from semanode._transport._call import Call, Failed, headers_with, read_response
from semanode._transport._nodes import Node, Nodes
from semanode._transport._response import MAX_HEAD, Head, HTTPError, Malformed
from semanode._transport._scout import Scout

T = TypeVar("T")


class _Connection:
    """A connection that one thread uses at a time. It is closed when its last reference is dropped."""

    def __init__(self, sock: Any) -> None:
        self._socket = sock
        self._poll = _native.select.poll()
        self._poll.register(sock, _native.select.POLLIN)
        self._last = b"", b""

    def close(self) -> None:
        self._socket.close()

    __del__ = close

    def usable(self) -> bool:
        """Report whether the peer has neither closed the connection nor sent data that no request asked for."""
        return not self._poll.poll(0)

    def exchange(self, request: bytes, deadline: float) -> tuple[Head, bytes]:
        """Send a request and return its response, which must be all that arrives."""
        if self._socket.send(request) != len(request):
            raise HTTPError("the request does not fit into the send buffer", sent=True)
        data = self._receive(deadline)
        while not (found := data.partition(b"\r\n\r\n"))[1] and len(data) < MAX_HEAD:
            data += self._receive(deadline)
        head, body = Head(found[0]), found[2]
        if head.length is None or head.length > MAX_HEAD:
            raise Malformed("the body has no length, or is too long")
        while len(body) < head.length:
            body += self._receive(deadline)
        (last_request, last_body), self._last = self._last, (request, body)
        if len(body) > head.length or head.status == 200 and body == last_body and request != last_request:
            raise HTTPError("a response arrived twice", sent=True)  # a second copy of a grant must never be used
        return head, body

    def _receive(self, deadline: float) -> bytes:
        while self._poll.poll(max(0.0, deadline - _clock.monotonic()) * 1000):
            try:
                data: bytes = self._socket.recv(16384)  # the largest TLS record, so that TLS buffers nothing
            except (BlockingIOError, ssl.SSLWantReadError):
                if _clock.monotonic() < deadline:
                    continue
                break
            if not data:
                raise HTTPError("connection closed", sent=True)
            return data
        raise HTTPError("no response in time", sent=True)


class _Reservation:
    """Counts as a connection while a thread connects."""


def _from_signal_handler(error: BaseException) -> bool:
    """Report whether an error has passed through code of the program, which runs here only in a signal handler."""
    modules = [frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__)]
    packages = {name.partition(".")[0] for name in modules if not name.startswith("semanode.")}
    return not packages <= sys.stdlib_module_names


@dataclass(slots=True)
class _Route:
    node: Node
    limits: Limits
    idle: list[_Connection] = field(default_factory=list)
    heads: dict[tuple[str, str | None], bytes] = field(default_factory=dict, repr=False)
    """The encoded start of a request, by path and access token."""

    def close_idle(self) -> None:
        """Close the connections explicitly, because a free-threaded build defers finalizing another thread's objects."""
        with suppress(IndexError):
            while True:
                self.idle.pop().close()


class Direct:
    """Any thread may use it. It has no mutex, so a signal handler may use it too."""

    def __init__(
        self,
        nodes: Nodes,
        token: _credentials.TokenSource | None,
        limits: Callable[[], Limits],
        scout: Callable[[], Scout],
    ) -> None:
        self._nodes, self._limits, self._scout = nodes, limits, scout
        self._token = token if isinstance(token, _credentials.StoredToken) else None
        self._supported = self._token is token and hasattr(_native.select, "poll")  # a token function may block
        self._route: _Route | None = None
        self._expiry: asyncio.TimerHandle | None = None
        self._paused_until = 0.0

    def ready(self) -> bool:
        """Report whether the calling thread may block on a socket, and a responsive node is known."""
        if not self._supported or _clock.monotonic() < self._paused_until:
            return False
        if _green.library() or _process.is_uwsgi_master():
            return False
        if not (route := self._route) or route.node is not self._nodes.preferred:
            if not _io_thread.can_wait() or not _io_thread.Job(self._choose_route).start().wait(DIRECT_TRY_TIME):
                return False
            route = self._route
        return route is not None and route.node.latency.peak < DIRECT_TRY_TIME / 2

    def send(self, call: Call[T]) -> T | None:
        """Return the result of a call, or None. Then, and after any exception, `call.maybe_applied` is valid."""
        route, connection, keep = self._route, None, False
        deadline = _clock.monotonic() + DIRECT_TRY_TIME
        try:
            if not route or not (connection := self._take(route) or self._connect(route)):
                return None
            keep = deadline - _clock.monotonic() < DIRECT_TRY_TIME / 2
            if keep:  # connecting was slow, so the response would probably be late
                return None
            body, token = call.body(0), self._token.read() if self._token else None
            if not (start := route.heads.get(key := (call.path, token))):
                start = route.heads[key] = route.node.origin.head(call.method, call.path, headers_with(token))
            request = b"%s\r\nContent-Length: %d\r\n\r\n%s" % (start, len(body), body)
            call.node, call.unsettled = route.node.name, 1
            head, text = connection.exchange(request, deadline)
            try:
                result = read_response(head, text, call)
            except SemaError as error:  # usually, a node has rejected the request
                call.unsettled = int(_from_signal_handler(error))
                raise
            route.node.note(head)
            route.node.first_contact.pending = False
            if self._nodes.hinted_by(node := route.node):
                _io_thread.loop().submit(lambda: self._scout().follow_hint(node, call.name, headers_with(token)))
            keep = head.keep_alive
            return result
        except (Failed, HTTPError, Malformed, SemaError, OSError, UnicodeError) as error:
            if not isinstance(error, (Failed, HTTPError, Malformed)) and _from_signal_handler(error):
                raise
            pause = UNSUPPORTED_PAUSE if isinstance(error, Malformed) else DIRECT_PAUSE
            self._paused_until = _clock.monotonic() + pause
            self.close()  # the other connections are as old, and go to the same address
            return None
        finally:
            if route and connection and keep:
                route.idle.append(connection)
                if route is not self._route:  # read last, so that a concurrent `close` is never missed
                    route.close_idle()
            elif connection:
                connection.close()

    def close(self) -> None:
        """Close the idle connections now, and the others after their responses."""
        route, self._route = self._route, None
        if route:
            route.close_idle()

    def _take(self, route: _Route) -> _Connection | None:
        with suppress(IndexError):
            while not (connection := route.idle.pop()).usable():
                connection.close()
            return connection
        return None

    def _connect(self, route: _Route) -> _Connection | None:
        route.limits.direct.add(reservation := _Reservation())  # first, because other threads connect concurrently
        if len(route.limits.direct) > route.limits.max_direct:
            return None
        connection = _Connection(route.node.origin.connect_blocking(DIRECT_TRY_TIME))
        route.limits.direct.add(connection)
        route.limits.direct.discard(reservation)
        return connection

    async def _choose_route(self) -> None:
        node = await self._nodes.pick((), limits := self._limits())
        if not node or self._token and not node.confidential:
            self._paused_until = _clock.monotonic() + DIRECT_PAUSE
            self.close()
        elif not (route := self._route) or route.node is not node:
            self._nodes.prefer(node)
            self._route = _Route(node, limits)
            if route:
                route.close_idle()
            if self._expiry:
                self._expiry.cancel()
            self._expiry = asyncio.get_running_loop().call_later(ROUTE_LIFETIME, self.close)
