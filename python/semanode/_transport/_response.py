"""Reads HTTP/1.1 responses from an asyncio stream."""

import asyncio
import errno
import os
import re
import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import lru_cache

MAX_HEAD = 64 << 10
"""The size limit for the status line and headers of a response, in bytes."""
MAX_BODY = 64 << 20
"""The size limit for a body that is read whole. A page of a list with long queues can have several megabytes."""
REFUSED = os.strerror(errno.ECONNREFUSED).lower()
TIMED_OUT = "no response in time"
"""The text of the error for a refused connection."""
CALLER_REJECTED = (401, 403)
"""The statuses for invalid credentials and for a missing permission."""
_BUFFER_ATTRIBUTE = "_buffer"


class HTTPError(Exception):
    """There is no valid response."""

    def __init__(self, message: str, *, sent: bool, stale: bool = False) -> None:
        super().__init__(message)
        self.sent = sent
        """The request may have reached the server."""
        self.stale = stale
        """The connection had been used before, and the server has probably closed it for being idle."""


class Malformed(Exception):
    """The data is not HTTP/1.1."""


class Head:
    """The status line and headers of a response."""

    headers: Mapping[str, str]
    """The names are in lower case."""
    keep_alive: bool
    """Another request may follow on the connection."""
    length: int | None
    """The size of the body, or None if the headers do not give it."""

    def __init__(self, head: bytes) -> None:
        self.status, self.headers, self.keep_alive, self.length = _parse_head(head)


@lru_cache(maxsize=16)  # the heads of one node differ only in their date and length
def _parse_head(head: bytes) -> tuple[int, Mapping[str, str], bool, int | None]:
    line, *fields = head.decode("latin-1").removesuffix("\r\n\r\n").split("\r\n")
    version, _, rest = line.partition(" ")
    if version not in ("HTTP/1.1", "HTTP/1.0") or not re.match(r"[1-5][0-9][0-9]\b", rest):
        raise Malformed(f"{line[:40]!r}")
    headers = _read_headers(fields)
    keep_alive = version == "HTTP/1.1" and "close" not in headers.get("connection", "").lower()
    length = None
    if "content-length" in headers and "transfer-encoding" not in headers:
        length = _read_size(headers["content-length"], 10)
    return int(rest[:3]), headers, keep_alive, length


class Response(Head):
    """A response whose body has not been read yet."""

    def __init__(self, reader: asyncio.StreamReader, method: str, head: bytes) -> None:
        super().__init__(head)
        self.ended = method == "HEAD" or self.status in (204, 304)
        """The whole body has been read."""
        self.body = b""
        """The result of `read`."""
        self.unique = self.status == 200
        """No different write can have the same response."""
        self.rejects_caller = self.status in CALLER_REJECTED
        self._reader = reader
        self._chunked = self.headers.get("transfer-encoding", "").lower() == "chunked"
        self._left: int | None = 0
        """The unread size of the body or of its current chunk. None if the body ends with the connection."""
        if self.ended or self._chunked:
            return
        self._left = self.length
        self.ended = self.length == 0
        if self.length is None:
            self.keep_alive = False

    async def read_some(self, within: float) -> bytes:
        """Return the next piece of the body as soon as it arrives, or b"" at the end."""
        with as_http_error(begun=True):
            async with asyncio.timeout(within):
                return await self._read_some()

    async def read(self, within: float) -> bytes:
        """Return the whole body."""
        with as_http_error(begun=True):
            if self._has_arrived():  # the usual case needs no timer
                self.body = await self._read_all()
            else:
                async with asyncio.timeout(within):
                    self.body = await self._read_all()
        return self.body

    def _has_arrived(self) -> bool:
        if self._chunked or self._left is None:
            return False
        available = buffered(self._reader)
        return available is not None and available >= self._left

    async def _read_all(self) -> bytes:
        pieces = []
        size = 0
        while piece := await self._read_some():
            size += len(piece)
            if size > MAX_BODY:
                raise Malformed(f"the body has more than {MAX_BODY} bytes")
            pieces.append(piece)
        return b"".join(pieces)

    async def _read_some(self) -> bytes:
        if self._chunked and self._left == 0 and not self.ended:
            await self._begin_chunk()
        if self.ended:
            return b""
        if self._left is None:
            piece = await self._reader.read(MAX_HEAD)
            self.ended = not piece
            return piece
        piece = await self._reader.read(min(self._left, MAX_HEAD))
        if not piece:
            raise EOFError
        self._left -= len(piece)
        if self._left > 0:
            return piece
        if not self._chunked:
            self.ended = True
        elif await self._read_line():
            raise Malformed("a chunk is longer than its declared size")
        return piece

    async def _begin_chunk(self) -> None:
        size, _, _extensions = (await self._read_line()).partition(";")
        self._left = _read_size(size, 16)
        if self._left == 0:
            while await self._read_line():
                pass  # trailers
            self.ended = True

    async def _read_line(self) -> str:
        return (await self._reader.readuntil(b"\r\n"))[:-2].decode("latin-1")


def buffered(reader: asyncio.StreamReader) -> int | None:
    """Return the number of bytes that can be read without waiting, or None if that is unknown.

    asyncio has no public interface for this. If its private buffer changes, every read gets a timer and no connection
    is reused, which is slower but safe.
    """
    buffer = getattr(reader, _BUFFER_ATTRIBUTE, None)
    return len(buffer) if isinstance(buffer, bytearray) else None


def _read_headers(lines: list[str]) -> dict[str, str]:
    headers: dict[str, str] = {}
    for line in lines:
        name, colon, value = line.partition(":")
        if not colon:
            raise Malformed(f"invalid header {line[:40]!r}")
        name = name.strip().lower()
        value = value.strip()
        headers[name] = f"{headers[name]}, {value}" if name in headers else value
    return headers


def _read_size(text: str, base: int) -> int:
    digits = "[0-9]{1,15}" if base == 10 else "[0-9A-Fa-f]{1,15}"
    if not re.fullmatch(digits, text.strip()):
        raise Malformed(f"invalid length {text[:40]!r}")
    return int(text, base)


@contextmanager
def as_http_error(*, begun: bool = False, stale: bool = False) -> Iterator[None]:
    """Convert the errors of a request that has been sent. `begun` means that the response has begun."""
    try:
        yield
    except TimeoutError as err:
        raise HTTPError("incomplete response" if begun else TIMED_OUT, sent=True) from err
    except (OSError, EOFError) as err:
        why = "connection closed before the end of the response" if isinstance(err, EOFError) else describe(err)
        cause = err.with_traceback(None)  # the frames of a failed write have the request, with its access token
        raise HTTPError(why, sent=True, stale=stale) from cause
    except (Malformed, asyncio.LimitOverrunError) as err:
        raise HTTPError(f"invalid HTTP/1.1 response: {err}", sent=True) from err


def describe(err: BaseException) -> str:
    """Describe a connection error."""
    if isinstance(err, ssl.SSLCertVerificationError):
        return f"invalid certificate: {err.verify_message}"
    if isinstance(err, ssl.SSLError):
        return f"TLS: {err.reason or err}"
    if isinstance(err, OSError) and err.errno:
        return os.strerror(err.errno).lower()  # asyncio replaces the text
    if isinstance(err, OSError) and err.strerror:
        return err.strerror
    return str(err) or type(err).__name__
