"""An event loop with virtual time, and fake nodes that the real HTTP client reaches through socket pairs."""

import asyncio
import functools
import itertools
import json
import logging
import random
import socket
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any
from unittest.mock import patch

from semanode import _settings
from semanode._runtime import _clock, _io_thread, _limits, _log, _process, _retry
from semanode._runtime._loop import Loop
from semanode._transport import _http
from semanode._transport._cluster import Cluster
from semanode._transport._connections import Connection
from semanode._transport._response import HTTPError

Warnings = list[tuple[float, str]]
Reply = tuple[float, int, object]
"""The delay, status and body of a response."""

MAX_TIME = 3600
NEVER = 2.0 * MAX_TIME
serial = itertools.count(1)


class VirtualLoop(Loop):
    """Advances its clock whenever no socket is ready. A socket pair delivers data at once, so none is in transit."""

    def __init__(self) -> None:
        self._now = 0.0
        super().__init__()
        self._clock_resolution = 1e-12
        poll = self.selector.select

        def select(timeout: float | None = None) -> Any:
            if not (ready := poll(0)):
                assert timeout is not None and self._now < MAX_TIME, "the test is stuck"
                self.stalls.expect_within(timeout)
                self._now += timeout
            return ready

        self.selector.select = select

    def stall(self, seconds: float) -> None:
        """Let time pass while the loop cannot run."""
        self._now += seconds

    def time(self) -> float:
        return self._now

    def call_later(self, delay: float, *args: Any, **options: Any) -> asyncio.TimerHandle:
        """Advance by at least a nanosecond, so that a rounding error cannot make a timer repeat forever."""
        return super().call_later(delay and max(delay, 1e-9), *args, **options)


def now() -> float:
    return asyncio.get_running_loop().time()


@contextmanager
def recorded_warnings() -> Iterator[Warnings]:
    """Yield the virtual time and text of each warning of this thread. Clients of earlier tests log in other threads."""
    seen: Warnings = []
    thread = threading.get_ident()

    def log(level: int, message: str, *args: object, **_: object) -> None:
        if level >= logging.WARNING and threading.get_ident() == thread:
            seen.append((now(), message % args))

    with patch.object(_log, "log", log):
        yield seen


class Template(dict[str, object]):
    """A result into which a `FakeNode` copies what a real node echoes from the request."""

    def fill(self, operation: str, fields: dict[str, Any]) -> dict[str, object]:
        echo = {key: fields[key] for key in ("name", "owner", "token", "also") if key in fields}
        if operation == "release":
            return {**echo, "released": True}
        return {**self, **echo}


@dataclass
class FakeNode:
    reply: Callable[[str, dict[str, Any]], Reply]
    """Gets the operation, such as "acquire", and the fields of each request."""
    handshake: float = 0
    """The time that a new connection takes."""
    requests: list[tuple[float, str]] = field(default_factory=list)
    """The time and operation of each request."""
    connections: list[asyncio.Task[None]] = field(default_factory=list)
    leader: str = ""
    """The Sema-Leader header. Without it, the node rejects batches and stale reads, as a strict proxy does."""
    ping: float = 0
    """The time that such a node takes to reject them."""
    proxy: Callable[[list[Any]], Reply | None] = lambda _: None
    """Gets the calls of each batch, and may respond instead of the node. Status 0 closes the connection."""

    def _respond(self, operation: str, fields: dict[str, Any]) -> Reply:
        if operation == "stale" and not self.leader:
            return self.ping, 400, {"error": {"code": "INVALID", "message": 'unknown field "stale"'}}
        if operation != "batch":
            return self._reply_to(operation, fields)
        if not self.leader:
            return self.ping, 404, {"error": {"code": "NO_SUCH_PATH", "message": "no such path"}}
        calls = fields["calls"]
        assert len(calls) <= 256 and len({call["method"] for call in calls}) == 1
        if reply := self.proxy(calls):
            return reply
        replies = [self._reply_to(call["method"], call["request"]) for call in calls]
        return max(r[0] for r in replies), 200, {"results": [{"status": r[1], "body": r[2]} for r in replies]}

    def _reply_to(self, operation: str, fields: dict[str, Any]) -> Reply:
        delay, status, body = self.reply(operation, fields)
        if isinstance(body, Template):
            body = body.fill(operation, fields)
        return delay, status, body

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
                operation = "stale" if b"&stale=true " in head else operation
                self.requests.append((now(), operation))
                delay, status, body = self._respond(operation, fields)
                if not status:
                    break
                leader = f"Sema-Leader: {self.leader}\r\n".encode() if self.leader else b""
                text = body if isinstance(body, bytes) else json.dumps(body).encode()
                response = b"HTTP/1.1 %d X\r\n%sContent-Length: %d\r\n\r\n%s" % (status, leader, len(text), text)
                timer = asyncio.get_running_loop().call_later(delay, writer.write, response)
        if timer:
            timer.cancel()
        writer.close()


def in_virtual_time(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Run a test on a virtual loop, which is also its I/O thread. Threads of earlier tests keep the real clock."""

    def in_this_thread(module: object, name: str, fake: Callable[[], object]) -> Any:
        real, thread = getattr(module, name), threading.get_ident()
        return patch.object(module, name, lambda: fake() if threading.get_ident() == thread else real())

    @functools.wraps(test)
    def run(**arguments: object) -> None:
        loop, process, errors = VirtualLoop(), object(), []
        loop.set_exception_handler(lambda _, context: errors.append(context))
        with (
            in_this_thread(_clock, "now", loop.time),
            in_this_thread(_clock, "monotonic", loop.time),
            in_this_thread(_clock, "wall", loop.time),
            in_this_thread(_process, "current", lambda: process),
            patch.object(_retry, "_random", random.Random(1)),
            patch.object(_limits, "_open_file_limit", lambda: 1024),
        ):
            _io_thread._loops[process] = loop
            try:
                with asyncio.Runner(loop_factory=lambda: loop) as runner:
                    runner.run(test(**arguments))
            finally:
                del _io_thread._loops[process]
        assert not errors, errors

    return run


@asynccontextmanager
async def connected(*nodes: FakeNode) -> AsyncIterator[Cluster]:
    async def connect(origin: _http.Origin, within: float) -> Connection:
        node = nodes[origin._port - 1]
        await asyncio.sleep(min(within, node.handshake))
        if within < node.handshake:
            raise HTTPError("connection timed out", sent=False)
        return Connection(*await node.connect())

    backend = Cluster(_settings.read([f"127.0.0.1:{port + 1}" for port in range(len(nodes))]))
    with patch.object(_http.Origin, "_connect", connect):
        try:
            yield backend
        finally:
            while _io_thread.loop().cleanups:
                await asyncio.sleep(1)
            await backend.close()
            await asyncio.gather(*(task for node in nodes for task in node.connections))


def success(delay: float) -> Reply:
    return (
        delay,
        200,
        Template(status="ACQUIRED", name="a", owner="me", token=str(next(serial)), timeout="30s", weight=1),
    )


def no_leader(delay: float = 0) -> Reply:
    return delay, 503, {"error": {"code": "NOT_LEADER", "message": "no leader"}}
