"""A small HTTP/1.1 client on asyncio streams, with a pool of connections for one address."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass

from semanode._endpoint import Endpoint
from semanode._runtime import _clock, _native, _process
from semanode._runtime._limits import Limits
from semanode._transport._response import MAX_HEAD, HTTPError, Response, as_http_error, buffered, describe
from semanode._transport._tls import TLS

MAX_IDLE_TIME = 60.0
"""How long a connection stays in the pool, in seconds. Nodes and most proxies keep an idle connection longer."""


@dataclass(eq=False, slots=True)
class _Connection:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    used: float = 0.0
    """The time of its last response, or 0 before the first."""

    last_write: tuple[bytes, bytes] = (b"", b"")
    """The bodies of its last successful POST and of the response."""

    def usable(self, now: float) -> bool:
        unread = buffered(self.reader)  # it would be taken for the next response
        return not (now - self.used >= MAX_IDLE_TIME or unread or self.reader.at_eof() or self.writer.is_closing())

    def reject_duplicate(self, request: bytes, response: Response) -> None:
        """Raise if a proxy has delivered the previous response again. A second copy of a grant must never be used."""
        if request and response.unique:
            (last_request, last_response), self.last_write = self.last_write, (request, response.body)
            if response.body == last_response and request != last_request:
                raise HTTPError("the previous response arrived again", sent=True, stale=True)

    def close(self) -> None:
        # With TLS, writer.close() would wait for the peer, which may be gone.
        if not self.writer.is_closing():
            self.writer.transport.abort()


class Origin:
    """One IP address of an endpoint, and its connections. It belongs to one event loop."""

    def __init__(
        self,
        endpoint: Endpoint,
        address: str,
        limits: Limits,
        tls: TLS | None = None,
        server_name: str | None = None,
    ) -> None:
        """With `tls`, the certificate must contain `server_name`, by default the host."""
        self._address, self._port, self._path, self._limits = address, endpoint.port, endpoint.path, limits
        host = endpoint.host.partition("%")[0]
        self._host = f"[{host}]" if ":" in host else host
        if endpoint.port != (443 if tls else 80):
            self._host += f":{endpoint.port}"
        self._tls, self._server_name = tls, server_name or host
        self._idle: list[_Connection] = []
        """The most recently used connection is last."""
        self._in_use: set[_Connection] = set()
        self._sweep: asyncio.TimerHandle | None = None

    @asynccontextmanager
    async def request(
        self,
        method: str,
        target: str,
        headers: Mapping[str, str],
        body: Callable[[], bytes] = bytes,
        *,
        connect: float,
        respond: float,
    ) -> AsyncIterator[Response]:
        """Send a request, and yield the response as soon as its head has arrived. Every failure is an HTTPError.

        A new connection may take `connect` seconds, and the head `respond` seconds. `body` is called just before the
        request is sent, so that it can account for the time until then.
        """
        head = self.head(method, target, headers)
        connection, response = self._take() or await self._connect(connect), None
        self._in_use.add(connection)
        try:
            content = body()
            length = b"\r\nContent-Length: %d" % len(content) if method == "POST" else b""
            with as_http_error(stale=connection.used > 0):
                connection.writer.write(b"".join((head, length, b"\r\n\r\n", content)))
                response = await _read_head(connection, method, respond)
            yield response
            connection.reject_duplicate(content, response)
        except HTTPError:
            response = None
            self.close_idle()  # they are as old, and go to the same address
            raise
        finally:
            self._in_use.discard(connection)
            # uWSGI forks without regard for other threads, so nothing may wake this one later in its master process.
            keep = response and response.ended and response.keep_alive and not _process.is_uwsgi_master()
            if keep:
                self._keep(connection)
            else:
                connection.close()
        if not keep:
            await asyncio.sleep(0)  # the loop closes the socket in its next iteration

    def head(self, method: str, target: str, headers: Mapping[str, str]) -> bytes:
        """Encode a request line and headers, without the last line break. Any thread may call this."""
        lines = [f"{method} {self._path}{target} HTTP/1.1", f"Host: {self._host}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        head = "\r\n".join(lines).encode("latin-1")
        if head.count(b"\n") != len(lines) - 1:
            raise ValueError("a header has more than one line")
        return head

    def connect_blocking(self, within: float) -> socket.socket:
        """Connect on the calling thread, and return a non-blocking socket that is not part of the pool."""
        deadline, sock = _clock.monotonic() + within, self._socket()
        try:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.settimeout(within)
            sock.connect(self._socket_address())
            if self._tls:
                sock.settimeout(max(0.001, deadline - _clock.monotonic()))
                sock = self._tls.wrap(sock, self._server_name)
                _native.sockets.add(sock)
            sock.setblocking(False)
        except BaseException as err:
            sock.close()
            # An earlier TimeoutError comes from a signal handler.
            if isinstance(err, ValueError) or isinstance(err, TimeoutError) and _clock.monotonic() >= deadline - 0.001:
                raise HTTPError(describe(err), sent=False) from err
            raise
        return sock

    def close(self) -> None:
        """Close all connections. Requests in progress fail."""
        self.close_idle()
        for connection in self._in_use:
            connection.close()

    async def _connect(self, within: float) -> _Connection:
        try:
            address, sock = self._socket_address(), self._socket()
            async with asyncio.timeout(within):
                try:
                    await asyncio.get_running_loop().sock_connect(sock, address)
                except BaseException:
                    # The loop unregisters the socket in a callback, by a number that must not be reused before that.
                    asyncio.get_running_loop().call_soon(sock.close)
                    raise
                if self._tls:
                    reader, writer = await self._tls.open(sock, self._server_name, limit=MAX_HEAD)
                else:
                    reader, writer = await asyncio.open_connection(sock=sock, limit=MAX_HEAD)
            if hasattr(writer.transport, "max_size"):  # its default of 256 KiB makes every read map fresh memory
                writer.transport.max_size = MAX_HEAD // 2
            return _Connection(reader, writer)
        except TimeoutError as err:
            raise HTTPError("connection timed out", sent=False) from err
        except (OSError, ValueError) as err:
            raise HTTPError(describe(err), sent=False) from err

    def _socket(self) -> socket.socket:
        family = socket.AF_INET6 if ":" in self._address else socket.AF_INET
        return _native.Socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)

    def _socket_address(self) -> tuple[str | int, ...]:
        address, _, zone = self._address.partition("%")
        scope = (0, int(zone) if zone.isdecimal() else socket.if_nametoindex(zone)) if zone else ()
        return address, self._port, *scope

    def _take(self) -> _Connection | None:
        now = asyncio.get_running_loop().time()
        while self._idle:
            connection = self._idle.pop()
            self._limits.remove_idle(connection.close)
            if connection.usable(now):
                return connection
            connection.close()
        return None

    def _keep(self, connection: _Connection) -> None:
        loop = asyncio.get_running_loop()
        connection.used = loop.time()
        self._idle.append(connection)
        self._limits.add_idle(connection.close)
        if self._sweep is None:
            self._sweep = loop.call_later(MAX_IDLE_TIME, self.close_idle, True)

    def close_idle(self, only_unusable: bool = False) -> None:
        loop = asyncio.get_running_loop()
        idle, self._idle = self._idle, []
        for connection in idle:
            if only_unusable and connection.usable(loop.time()):
                self._idle.append(connection)
            else:
                self._limits.remove_idle(connection.close)
                connection.close()
        if self._sweep:
            self._sweep.cancel()
        self._sweep = loop.call_later(MAX_IDLE_TIME, self.close_idle, True) if self._idle else None


async def _read_head(connection: _Connection, method: str, within: float) -> Response:
    async with asyncio.timeout(within):
        await connection.writer.drain()
        while True:
            response = Response(connection.reader, method, await connection.reader.readuntil(b"\r\n\r\n"))
            if response.status >= 200:  # a proxy may send interim responses
                return response
