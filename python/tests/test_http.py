"""The HTTP client, against scripted servers."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from scripted import Script, Server, responding

from semanode._endpoint import Endpoint
from semanode._runtime._limits import Limits
from semanode._transport import _response
from semanode._transport._http import Origin
from semanode._transport._response import HTTPError
from semanode._transport._tls import TLS


def origin_of(server: Server, **options) -> Origin:
    return Origin(Endpoint("127.0.0.1", server.port, None), "127.0.0.1", Limits(1024), **options)


@asynccontextmanager
async def serving(script: Script) -> AsyncIterator[tuple[Origin, Server]]:
    async with Server(script) as server:
        origin = origin_of(server)
        try:
            yield origin, server
        finally:
            origin.close()


async def fetch(origin: Origin, method: str = "GET", *, respond: float = 10, body: float = 10) -> tuple[int, bytes]:
    async with origin.request(method, "/x", {"X": "y"}, connect=10, respond=respond) as response:
        return response.status, await response.read(body)


LENGTH = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3;x=y\r\nllo\r\n0\r\nTrailer: x\r\n\r\n"


@pytest.mark.parametrize(
    "reply",
    [
        LENGTH,
        CHUNKED,
        b"HTTP/1.1 102 Processing\r\n\r\n" + LENGTH,
        LENGTH.replace(b"\r\n\r\n", b"\r\nX: " + b"x" * 60_000 + b"\r\n\r\n"),
    ],
)
async def test_connection_is_reused(reply: bytes) -> None:
    async with serving(responding(reply, reply, reply)) as (origin, server):
        for _ in range(3):
            assert await fetch(origin) == (200, b"hello")
        assert server.connections == 1


@pytest.mark.parametrize(
    "reply",
    [
        LENGTH.replace(b"OK\r\n", b"OK\r\nConnection: close\r\n"),
        LENGTH.replace(b"HTTP/1.1", b"HTTP/1.0"),
        b"HTTP/1.1 200 OK\r\n\r\nhello",
    ],
)
async def test_connection_without_keep_alive_is_not_reused(reply: bytes) -> None:
    async with serving(responding(reply, then_close=True)) as (origin, server):
        for _ in range(2):
            assert await fetch(origin) == (200, b"hello")
        assert server.connections == 2


async def test_concurrent_requests_use_separate_connections() -> None:
    all_arrived = asyncio.Event()
    arrived = 0

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal arrived
        await reader.readuntil(b"\r\n\r\n")
        arrived += 1
        if arrived == 3:
            all_arrived.set()
        await all_arrived.wait()
        writer.write(LENGTH)
        await reader.read()

    async with serving(script) as (origin, server):
        assert await asyncio.gather(*(fetch(origin) for _ in range(3))) == [(200, b"hello")] * 3
        assert server.connections == 3


async def test_timeout_discards_the_idle_connections() -> None:
    """An error on one connection closes the idle ones to its address.

    Motivation: they are as old, and a firewall may have dropped them too.
    """
    async with serving(responding(LENGTH)) as (origin, server):  # each connection is silent after one response
        await asyncio.gather(*(fetch(origin) for _ in range(5)))
        with pytest.raises(HTTPError, match="no response in time|incomplete response"):
            await fetch(origin, respond=0.01)
        assert await fetch(origin) == (200, b"hello")
        assert server.connections == 6


async def test_closed_idle_connection_is_replaced() -> None:
    async with serving(responding(LENGTH, then_close=True)) as (origin, server):
        await fetch(origin)
        async with asyncio.timeout(10):
            while not origin._pool._idle[0].reader.at_eof():
                await asyncio.sleep(0)
        assert await fetch(origin) == (200, b"hello")
        assert server.connections == 2


async def test_reused_connection_closed_during_a_request_is_reported_as_stale() -> None:
    """The request may have arrived, so it is up to the caller to repeat it."""
    async with serving(responding(LENGTH, b"", then_close=True)) as (origin, _):
        await fetch(origin)
        with pytest.raises(HTTPError) as failure:
            await fetch(origin)
        assert failure.value.sent and failure.value.stale


@pytest.mark.parametrize(
    "reply",
    [
        b"",
        b"HTTP/1.1 200 OK\r\nContent-Le",
        LENGTH[:-1],
        CHUNKED[:-20],
        CHUNKED[:-2],
    ],
)
async def test_truncated_response_raises(reply: bytes) -> None:
    async with serving(responding(reply, then_close=True)) as (origin, _):
        with pytest.raises(HTTPError, match="connection closed") as failure:
            await fetch(origin)
        assert failure.value.sent and not failure.value.stale
    async with serving(responding(reply)) as (origin, _):
        with pytest.raises(HTTPError, match="no response in time|incomplete response") as failure:
            await fetch(origin, respond=0.05, body=0.05)
        assert failure.value.sent


@pytest.mark.parametrize(
    "reply",
    [
        b"SSH-2.0-OpenSSH_9.2\r\n\r\n",
        b"HTTP/2 200\r\n\r\n",
        b"HTTP/1.1 OK\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nnonsense\r\n\r\n",
        LENGTH.replace(b"5", b"-5"),
        LENGTH.replace(b"5", b"five"),
        LENGTH.replace(b"OK\r\n", b"OK\r\nContent-Length: 4\r\n"),
        CHUNKED.replace(b"2\r\nhe", b"-2\r\nhe"),
        CHUNKED.replace(b"2\r\nhe", b"0x2\r\nhe"),
        CHUNKED.replace(b"he\r\n", b"hello\r\n"),
        b"HTTP/1.1 200 OK\r\nX: " + b"x" * 70_000 + b"\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n",
    ],
)
async def test_malformed_response_raises_and_closes_the_connection(reply: bytes) -> None:
    async with serving(responding(reply)) as (origin, server):
        for _ in range(2):
            with pytest.raises(HTTPError, match="invalid HTTP/1.1") as failure:
                await fetch(origin)
            assert failure.value.sent
        assert server.connections == 2


@pytest.mark.parametrize("head", [b"Content-Length: 6", b"Transfer-Encoding: chunked"])
async def test_oversized_body_is_rejected(head: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_response, "MAX_BODY", 5)
    reply = (
        b"HTTP/1.1 200 OK\r\n" + head + b"\r\n\r\n" + (b"hello!" if b"Length" in head else b"3\r\nhel\r\n3\r\nlo!\r\n")
    )
    async with serving(responding(reply)) as (origin, _):
        with pytest.raises(HTTPError, match="more than 5 bytes"):
            await fetch(origin)


async def test_refused_connection_is_reported_as_not_sent() -> None:
    async with serving(responding()) as (origin, _):
        pass
    with pytest.raises(HTTPError, match="refused") as failure:
        await fetch(origin)
    assert not failure.value.sent


async def test_tls_handshake_timeout_is_reported_as_not_sent() -> None:
    async with serving(responding()) as (_, server):
        origin = origin_of(server, tls=TLS(None, None, None))
        with pytest.raises(HTTPError, match="timed out") as failure:
            async with origin.request("GET", "/", {}, connect=0.05, respond=10):
                pass
        assert not failure.value.sent
        async with asyncio.timeout(10):
            while not server.connections:
                await asyncio.sleep(0)


async def test_read_some_returns_chunks_as_they_arrive() -> None:
    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
        await read.wait()
        writer.write(b"1\r\nb\r\n0\r\n\r\n")
        await reader.read()

    read = asyncio.Event()
    async with serving(script) as (origin, _):
        async with origin.request("GET", "/", {}, connect=10, respond=10) as response:
            assert await response.read_some(10) == b"a"
            read.set()
            assert await response.read_some(10) == b"b"
            assert await response.read_some(10) == b""


async def test_cancelled_request_closes_its_connection() -> None:
    closed = asyncio.Event()
    arrived = asyncio.Event()

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        arrived.set()
        try:
            await reader.read()
        finally:
            closed.set()

    async with serving(script) as (origin, _):
        request = asyncio.create_task(fetch(origin))
        await arrived.wait()
        request.cancel()
        async with asyncio.timeout(10):
            await closed.wait()


async def test_connection_with_unread_data_is_not_reused() -> None:
    """Otherwise a duplicated response would answer the next request."""
    stale = LENGTH.replace(b"hello", b"stale")
    async with serving(responding(LENGTH + stale)) as (origin, server):
        assert [await fetch(origin) for _ in range(2)] == [(200, b"hello")] * 2
        assert server.connections == 2


@pytest.mark.parametrize("attribute", ["_missing", "_limit"], ids=["removed", "of another type"])
async def test_no_connection_is_reused_if_the_buffer_of_asyncio_changes(
    attribute: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_response, "_BUFFER_ATTRIBUTE", attribute)
    async with serving(responding(LENGTH + LENGTH.replace(b"hello", b"stale"))) as (origin, server):
        assert [await fetch(origin) for _ in range(2)] == [(200, b"hello")] * 2
        assert server.connections == 2
    async with serving(responding(LENGTH[:-1])) as (origin, _):
        with pytest.raises(HTTPError, match="no response in time|incomplete response"):
            await fetch(origin, body=0.05)


async def test_header_with_a_line_break_is_rejected() -> None:
    async with serving(responding(LENGTH)) as (origin, server):
        with pytest.raises(ValueError, match="more than one line"):
            async with origin.request("GET", "/", {"X": "a\r\nY: b"}, connect=10, respond=10):
                pass
        assert server.connections == 0
