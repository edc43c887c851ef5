"""Sends one try of a call on the caller's thread, which saves the two thread switches of the I/O thread.

It never retries or fails over. Without a response, the caller hands the call to `Failover`. Blocking acquires use it,
and so do their releases until the I/O thread takes over the lock (see `_lease`). It is not used by coroutines, under
gevent or eventlet, on Windows, with a token function or a TTL below 1 s, or while the node needs over 125 ms.
Direct tries never carry renewals, so a pause in them costs only speed.
"""

import asyncio
import sys
import traceback
from collections.abc import Callable
from typing import Any

from semanode import _credentials
from semanode._backend import DirectTry
from semanode._errors import NotHeld, RenewalRejected, SemaError
from semanode._runtime import _clock, _green, _io_thread, _native, _process
from semanode._runtime._limits import Limits
from semanode._runtime._timeouts import DIRECT_PAUSE, DIRECT_TRY_TIME, ROUTE_LIFETIME, UNSUPPORTED_PAUSE
from semanode._secret import Secret, SecretBytes
from semanode._transport._blocking import BlockingConnection
from semanode._transport._call import Call, Failed, headers_with
from semanode._transport._nodes import Node, Nodes
from semanode._transport._response import HTTPError, Malformed
from semanode._transport._results import parse_body, read_result
from semanode._transport._scout import Scout


class Direct:
    """Any thread may use it. It has no mutex, so a signal handler may use it too."""

    def __init__(
        self,
        nodes: Nodes,
        token: _credentials.TokenSource | None,
        limits: Callable[[], Limits],
        scout: Callable[[], Scout],
    ) -> None:
        self._nodes = nodes
        self._limits = limits
        self._scout = scout
        self._token = token if isinstance(token, _credentials.StoredToken) else None
        token_may_block = token is not None and self._token is None
        self._supported = hasattr(_native.select, "poll") and not token_may_block
        self._route: _Route | None = None
        self._expiry: asyncio.TimerHandle | None = None
        self._paused_until = 0.0

    def ready(self) -> bool:
        """Report whether the calling thread may block on a socket, and a responsive node is known."""
        if not self._supported or _clock.monotonic() < self._paused_until:
            return False
        if _green.library() or _process.is_uwsgi_master():
            return False
        route = self._route
        if route is None or route.node is not self._nodes.preferred:
            route = self._wait_for_route()
        return route is not None and route.node.latency.peak < DIRECT_TRY_TIME / 2

    def send[T](self, call: Call[T], tried: DirectTry) -> T | None:
        """Return the result of a call, or None. Then, and after any exception, `tried.maybe_applied` is valid."""
        route = self._route
        if route is None:
            return None
        deadline = _clock.monotonic() + DIRECT_TRY_TIME
        connection = None
        try:
            connection = route.take() or route.connect(deadline)
            if connection is None:
                return None
            return self._exchange(route, connection, call, tried, deadline)
        except (Malformed, HTTPError, Failed) as error:
            self._pause(UNSUPPORTED_PAUSE if isinstance(error, Malformed) else DIRECT_PAUSE)
            return None
        except (SemaError, OSError, UnicodeError) as error:
            if _from_signal_handler(error):
                raise
            self._pause(DIRECT_PAUSE)
            return None
        finally:
            if connection is not None:
                route.put_back(connection)

    def close(self) -> None:
        """Close the idle connections now, and the others after their responses."""
        route = self._route
        self._route = None
        if route:
            route.close()

    def _exchange[T](
        self, route: _Route, connection: BlockingConnection, call: Call[T], tried: DirectTry, deadline: float
    ) -> T:
        node = route.node
        token = self._token.read() if self._token else None
        body = call.body(0)
        request = Secret(SecretBytes, b"%s%d\r\n\r\n%s" % (route.request_start(call, token)(), len(body), body))

        call.node = node.name
        tried.maybe_applied = True  # before the request is sent, because a signal handler may raise at any point
        head, text = connection.exchange(request, deadline)
        try:
            # Retry-After does not matter, because `Failover` repeats the call after any error.
            result = read_result(call, head.status, parse_body(text), retry_after="")
        except SemaError as error:
            rejected_by_node = not _from_signal_handler(error)
            if rejected_by_node:
                tried.maybe_applied = False
                tried.not_held = isinstance(error, NotHeld) and not isinstance(error, RenewalRejected)
            raise

        node.first_contact.pending = False
        if node.note(head) != "self" and self._nodes.hinted_by(node):
            self._follow_hint(node, call.name, token)
        connection.reusable = head.keep_alive
        return result

    def _follow_hint(self, node: Node, name: str, token: Secret[str] | None) -> None:
        _io_thread.loop().submit(lambda: self._scout().follow_hint(node, name, headers_with(token)))

    def _pause(self, seconds: float) -> None:
        """Leave all calls to the I/O thread for a time."""
        self._paused_until = _clock.monotonic() + seconds
        self.close()  # the other connections are as old, and go to the same address

    def _wait_for_route(self) -> _Route | None:
        if not _io_thread.can_wait():
            return None
        job = _io_thread.Job(self._choose_route).start()
        if not job.wait(DIRECT_TRY_TIME):
            return None
        return self._route

    async def _choose_route(self) -> None:
        limits = self._limits()
        node = await self._nodes.pick((), limits)
        if node is None or (self._token and not node.confidential):
            self._pause(DIRECT_PAUSE)
            return
        previous = self._route
        if previous and previous.node is node:
            return
        self._nodes.prefer(node)
        self._route = _Route(node, limits)
        if previous:
            previous.close()
        if self._expiry:
            self._expiry.cancel()
        self._expiry = asyncio.get_running_loop().call_later(ROUTE_LIFETIME, self.close)


class _Reservation:
    """Counts as a connection while a thread connects."""


class _Route:
    """The node to which direct tries go, and the idle connections to it."""

    def __init__(self, node: Node, limits: Limits) -> None:
        self.node = node
        self.idle = node.origin.idle_blocking
        self._limits = limits
        self._closed = False
        self._request_starts: dict[tuple[str, Secret[str] | None], Secret[bytes]] = {}

    def request_start(self, call: Call[Any], token: Secret[str] | None) -> Secret[bytes]:
        """Return the start of a call's request, up to the value of Content-Length."""
        key = call.path, token
        start = self._request_starts.get(key)
        if start is None:
            head = self.node.origin.head(call.method, call.path, headers_with(token))
            start = self._request_starts[key] = Secret(bytes, head() + b"\r\nContent-Length: ")
        return start

    def take(self) -> BlockingConnection | None:
        """Return an idle connection, if there is one."""
        while True:
            try:
                connection = self.idle.pop()
            except IndexError:
                return None
            if connection.usable():
                return connection
            connection.close()

    def connect(self, deadline: float) -> BlockingConnection | None:
        """Return a new connection, or None if the process has too many or the response would probably be late."""
        counted = self._limits.direct
        reservation = _Reservation()
        counted.add(reservation)  # first, because other threads connect concurrently
        if len(counted) > self._limits.max_direct:
            return None
        connection = BlockingConnection(self.node.origin.connect_blocking(DIRECT_TRY_TIME))
        counted.add(connection)
        counted.discard(reservation)
        if deadline - _clock.monotonic() < DIRECT_TRY_TIME / 2:
            self.put_back(connection)
            return None
        return connection

    def put_back(self, connection: BlockingConnection) -> None:
        """Keep a connection for the next try, or close it."""
        if not connection.reusable:
            connection.close()
            return
        self.idle.append(connection)
        if self._closed:  # read last, so that a concurrent `close` is never missed
            self.close()

    def close(self) -> None:
        self._closed = True
        self.node.origin.close_idle_blocking()


def _from_signal_handler(error: BaseException) -> bool:
    """Report whether an error has passed through code of the program, which runs here only in a signal handler."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        module = frame.f_globals.get("__name__", "")
        in_client = module.startswith("semanode.")
        in_standard_library = module.partition(".")[0] in sys.stdlib_module_names
        if not in_client and not in_standard_library:
            return True
    return False
