"""Warns once if a new client gets no response from any node. Its calls keep trying, which would look like a hang."""

import asyncio
import logging
import math
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext

from semanode._errors import SemaError
from semanode._runtime import _clock, _log, _process, _timeouts
from semanode._transport._call import Failed
from semanode._transport._response import REFUSED, TIMED_OUT

UNRESOLVED = "the host name does not resolve: check SEMANODE_ENDPOINTS"
SILENT = "the address does not respond: check SEMANODE_ENDPOINTS and firewalls"

_TLS_REQUIRED = "this port requires TLS"
"""The message with which a TLS port rejects plain HTTP, before the request reaches the node."""
_CAUSES = {
    REFUSED: 'connection refused: check SEMANODE_ENDPOINTS, or start a node with "semanode dev"',
    _TLS_REQUIRED: "the node requires TLS: set SEMANODE_TLS_CA, or use https://",
    "does not use TLS": "the node does not use TLS: unset SEMANODE_TLS_CA, and do not use https://",
    "unknown CA": "the node's certificate is signed by an unknown CA: check SEMANODE_TLS_CA",
    "requires a client certificate": "the node requires a client certificate: set SEMANODE_TLS_CERT and SEMANODE_TLS_KEY",
    "ALERT_UNKNOWN_CA": "the node rejected the client certificate: check SEMANODE_TLS_CERT",
    "is not valid for": "the node's certificate is for another name: check SEMANODE_TLS_SERVER_NAME",
}
"""The cause and its fix, by a part of the error message."""


class FirstContact:
    """Records why the requests of a client fail, until a node responds. It belongs to one event loop."""

    def __init__(self, targets: Callable[[], list[str]], unresolved: Callable[[], list[str]]) -> None:
        """The functions return the names of the known nodes, and the endpoints that have no address."""
        self.pending = True
        """No node has responded, and no warning was logged. Any thread may clear this."""
        self._targets = targets
        self._unresolved = unresolved
        self._causes: dict[str, str] = {}
        self._due = math.inf
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Start the time until the warning, unless it is running."""
        if not self.pending or self._due < math.inf:
            return
        self._due = _clock.monotonic() + _timeouts.FIRST_CONTACT_TIME
        # No timer may outlast a call in uWSGI's master process. There, the next failed request logs the warning.
        if not _process.is_uwsgi_master():
            self._timer = asyncio.get_running_loop().call_at(self._due, self._warn)

    def stop(self) -> None:
        """Discard the failures so far. The next request starts the time again."""
        if self._timer:
            self._timer.cancel()
        self._timer = None
        self._due = math.inf
        self._causes.clear()

    def note_response(self) -> None:
        self.pending = False
        self.stop()

    def observe(self, node: str) -> AbstractContextManager[None]:
        """Return a context for one request to a node. Leaving it without an error counts as a response."""
        return self._observe(node) if self.pending else nullcontext()

    @contextmanager
    def _observe(self, node: str) -> Iterator[None]:
        silence = asyncio.get_running_loop().call_later(_timeouts.FIRST_SILENCE_TIME, self._note_failure, node, SILENT)
        try:
            yield
        except (Failed, SemaError) as error:
            if _is_from_node(error):
                self.note_response()
            else:
                self._note_failure(node, _describe(error))
            raise
        else:
            self.note_response()
        finally:
            silence.cancel()

    def _note_failure(self, node: str, cause: str) -> None:
        self._causes[node] = cause
        self.start()
        if _clock.monotonic() >= self._due:
            self._warn()

    def _warn(self) -> None:
        causes = self._causes | dict.fromkeys(self._unresolved(), UNRESOLVED)
        self.stop()
        if not self.pending or not causes:  # without a cause, the call was cancelled before it could fail
            return
        self.pending = False
        causes = dict.fromkeys(self._targets(), "not tried yet") | causes
        details = ", ".join(f"{node} ({cause})" for node, cause in causes.items())
        _log.log(logging.WARNING, "no response from any node: %s", details)


def _is_from_node(error: Failed | SemaError) -> bool:
    if isinstance(error, Failed):
        return error.from_node
    return _TLS_REQUIRED not in str(error)


def _describe(error: Exception) -> str:
    text = str(error)
    if text in ("connection timed out", TIMED_OUT):
        return SILENT
    for sign, cause in _CAUSES.items():
        if sign in text:
            return cause
    return f"{text}: check SEMANODE_ENDPOINTS and the TLS settings"
