"""An event loop with virtual time, and fake nodes that the real HTTP client reaches through socket pairs."""

from __future__ import annotations

import asyncio
import json
import selectors
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

Reply = tuple[float, int, object]
"""The delay, status and body of a response."""

MAX_TIME = 3600


class VirtualLoop(asyncio.SelectorEventLoop):
    """Advances its clock whenever no socket is ready. A socket pair delivers data at once, so none is in transit."""

    def __init__(self) -> None:
        self._now = 0.0
        loop = self

        class Selector(selectors.DefaultSelector):
            def select(self, timeout: float | None = None) -> Any:
                if not (ready := super().select(0)):
                    assert timeout is not None and loop._now < MAX_TIME, "the test is stuck"
                    loop._now += timeout
                return ready

        super().__init__(Selector())

    def time(self) -> float:
        return self._now


def now() -> float:
    return asyncio.get_running_loop().time()


@dataclass
class FakeNode:
    reply: Callable[[str, dict[str, Any]], Reply]
    """Gets the operation, such as "acquire", and the fields of each request."""
    handshake: float = 0
    """The time that a new connection takes."""
    requests: list[tuple[float, str]] = field(default_factory=list)
    """The time and operation of each request."""
    connections: list[asyncio.Task[None]] = field(default_factory=list)

    def times(self, operation: str) -> list[float]:
        return [at for at, requested in self.requests if requested == operation]

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        ours, theirs = socket.socketpair()
        self.connections.append(asyncio.create_task(self._serve(ours)))
        return await asyncio.open_connection(sock=theirs)

    async def _serve(self, sock: socket.socket) -> None:
        reader, writer = await asyncio.open_connection(sock=sock)
        timer = None
        with suppress(EOFError, OSError):
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                fields = json.loads(await reader.readexactly(int(head.partition(b"Content-Length: ")[2] or 0)) or b"{}")
                operation = head.split()[1].partition(b"?")[0].decode().removeprefix("/v1/")
                self.requests.append((now(), operation))
                delay, status, body = self.reply(operation, fields)
                text = body if isinstance(body, bytes) else json.dumps(body).encode()
                response = b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(text), text)
                timer = asyncio.get_running_loop().call_later(delay, writer.write, response)
        if timer:
            timer.cancel()
        writer.close()
