"""Servers that send scripted responses."""

import asyncio
import json
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Self

Script = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


class Server:
    """A TCP server that runs a script for each connection and counts the connections."""

    def __init__(self, script: Script) -> None:
        self._script = script
        self._tasks: list[asyncio.Task[None]] = []
        self.port = 0

    @property
    def connections(self) -> int:
        return len(self._tasks)

    async def __aenter__(self) -> Self:
        # asyncio.start_server would leak a connection that it has accepted just before the close.
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.setblocking(False)
        self.port = self._listener.getsockname()[1]
        asyncio.get_running_loop().add_reader(self._listener, self._accept)
        return self

    async def __aexit__(self, kind: object, *_: object) -> None:
        asyncio.get_running_loop().remove_reader(self._listener)
        self._listener.close()
        if kind:  # the client may not have been closed
            for task in self._tasks:
                task.cancel()
            return
        async with asyncio.timeout(10):
            await asyncio.gather(*self._tasks)

    def _accept(self) -> None:
        with suppress(BlockingIOError, ConnectionAbortedError):
            connection, _ = self._listener.accept()
            self._tasks.append(asyncio.create_task(self._serve(connection)))

    async def _serve(self, connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        reader, writer = await asyncio.open_connection(sock=connection)
        with suppress(EOFError, OSError):  # the client has disconnected
            await self._script(reader, writer)
        with suppress(OSError):
            writer.close()
            await writer.wait_closed()


def responding(*responses: bytes, then_close: bool = False) -> Script:
    """Return a script that sends one response per request, in order, and then keeps or closes the connection."""

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        for response in responses:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(response)
            await writer.drain()
        if not then_close:
            await reader.read()

    return script


class ScriptedNode(Server):
    """A fake node that sends scripted responses and records the requests."""

    def __init__(self, *responses: tuple[int, object] | None) -> None:
        """Each response is a status and a body, or None to close the connection. The last one is repeated."""
        super().__init__(self._respond)
        self._responses = list(responses)
        self.requests: list[Any] = []

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    async def _respond(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            head = await reader.readuntil(b"\r\n\r\n")
            _, _, length = head.partition(b"Content-Length: ")
            body = await reader.readexactly(int(length or 0))
            self.requests.append({"head": head.decode(), **json.loads(body or b"{}")})
            response = self._responses.pop(0) if len(self._responses) > 1 else self._responses[0]
            if response is None:
                return
            status, payload = response
            text = payload if isinstance(payload, bytes) else json.dumps(payload).encode()
            has_delay = status in (429, 503) and response != FULL
            retry_after = "Retry-After: 1\r\n" if has_delay else ""
            writer.write(f"HTTP/1.1 {status} X\r\n{retry_after}Content-Length: {len(text)}\r\n\r\n".encode() + text)


FULL = 429, {"error": {"code": "LIMIT", "message": "the node is full"}}
"""Unlike the response to an exceeded rate, it has no Retry-After header."""


def error(status: int, code: str) -> tuple[int, object]:
    return status, {"error": {"code": code, "message": f"this is {code}"}}
