"""An HTTP/1.1 connection on which the calling thread blocks. It reads only short responses with a Content-Length."""

import socket
import ssl
from functools import lru_cache

from semanode._runtime import _clock, _native
from semanode._secret import Secret, SecretBytes
from semanode._transport._response import MAX_HEAD, TIMED_OUT, Head, HTTPError, Malformed

_MAX_TLS_RECORD = 16384
"""A read of this size leaves nothing in the buffer of TLS, where `poll` would not see it."""

_read_head = lru_cache(maxsize=16)(Head)  # the heads of one node differ only in their date and length


class BlockingConnection:
    """One thread uses it at a time. It is closed when its last reference is dropped."""

    def __init__(self, sock: socket.socket) -> None:
        self.reusable = True
        """`exchange` clears this, and its caller sets it again after it has accepted the response."""
        self._socket = sock
        self._poll = _native.select.poll()
        self._poll.register(sock, _native.select.POLLIN)
        self._last_request: Secret[SecretBytes] | None = None
        self._last_body = b""

    def close(self) -> None:
        self._socket.close()

    __del__ = close

    def usable(self) -> bool:
        """Report whether the peer has neither closed the connection nor sent unrequested data."""
        return not self._poll.poll(0)

    def exchange(self, request: Secret[SecretBytes], deadline: float) -> tuple[Head, bytes]:
        """Send a request and return the head and body of its response, which must be all that arrives."""
        self.reusable = False
        if self._socket.send(request()) != len(request()):
            raise HTTPError("the request does not fit into the send buffer", sent=True)

        data = self._receive(deadline)
        head_text, separator, body = data.partition(b"\r\n\r\n")
        while not separator and len(data) < MAX_HEAD:
            data += self._receive(deadline)
            head_text, separator, body = data.partition(b"\r\n\r\n")
        head = _read_head(head_text)
        if head.length is None or head.length > MAX_HEAD:
            raise Malformed("the body has no length, or is too long")
        while len(body) < head.length:
            body += self._receive(deadline)

        # A second copy of a grant must never be used.
        is_copy = body == self._last_body and head.status == 200 and request != self._last_request
        if is_copy or len(body) > head.length:
            raise HTTPError("a response arrived twice", sent=True)
        self._last_request = request
        self._last_body = body
        return head, body

    def _receive(self, deadline: float) -> bytes:
        while True:
            milliseconds = (deadline - _clock.monotonic()) * 1000
            if not self._poll.poll(milliseconds if milliseconds > 0 else 0):  # a negative time has no limit
                break
            try:
                data = self._socket.recv(_MAX_TLS_RECORD)
            except BlockingIOError, ssl.SSLWantReadError:
                if _clock.monotonic() >= deadline:
                    break
                continue
            if not data:
                raise HTTPError("connection closed", sent=True)
            return data
        raise HTTPError(TIMED_OUT, sent=True)
