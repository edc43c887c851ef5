"""One call over HTTP: the encoding of its request and the meaning of its response. See docs/http.md."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Generic, TypeVar
from urllib.parse import urlencode

from semanode._backend import Renewal
from semanode._errors import (
    Denied,
    InvalidRequest,
    LimitReached,
    NotHeld,
    OutcomeUnknown,
    RenewalRejected,
    SemaError,
    Unauthenticated,
    Unavailable,
    Upgrading,
)
from semanode._runtime._limits import Slots
from semanode._runtime._timeouts import CALL_TIME, STREAM_SILENCE
from semanode._transport import _wire
from semanode._transport._response import MAX_BODY, REFUSED, Head, HTTPError, Response

T = TypeVar("T")


encode_json = json.JSONEncoder(ensure_ascii=False).encode
_decode = json.JSONDecoder().decode


@dataclass(slots=True)
class Call(Generic[T]):
    """A request, and the record of its tries."""

    method: str
    path: str
    fields: Mapping[str, object]
    read: Callable[[dict[str, Any]], T]
    name: str = ""
    """The lock, for error messages."""
    slots: Slots | None = None
    """Bounds the connections. None if the caller has reserved one."""
    within: float = CALL_TIME
    wait: float = 0.0
    urgent: bool = False
    """The request keeps or ends a lock, so it must not wait for the program's token function."""
    exempt: bool = False
    """The request keeps a lock or a queue position, so its retries do not wait for the retry budget."""
    headers: Mapping[str, str] | None = None
    renewal: Renewal | None = None
    keeps_lease: bool = False
    """A `Renewer` sends the request, so one node's rejection must not keep it from the others."""

    unsettled: int = 0
    """The number of tries that were sent and are not known to have had no effect."""
    failures: dict[str, str] = field(default_factory=dict)
    """The last failure of each node that was tried."""
    node: str = ""
    """The node of the current try, or the one that responded."""
    date: str = ""
    """The Date header of the response."""

    @property
    def writes(self) -> bool:
        return self.method == "POST"

    @property
    def maybe_applied(self) -> bool:
        return self.writes and self.unsettled > 0

    @property
    def keeps_claim(self) -> bool:
        """Whether a delay could cost a lock or a queue position."""
        may_be_queued = self.wait > 0 and self.maybe_applied
        return self.exempt or may_be_queued

    def target(self) -> str:
        return self.path if self.writes or not self.fields else f"{self.path}?{urlencode(self.fields)}"

    def body(self, wait: float) -> bytes:
        """Encode the body of a try that waits for `wait` seconds."""
        if not self.writes:
            return b""
        return encode_json(self.fields).encode()

    def matches(self, result: dict[str, Any]) -> bool:
        """Report whether a result echoes what the request has sent. Only the calls in `_lock_calls` compare anything."""
        return True

    def nodes(self) -> list[str]:
        """Describe the nodes that were tried. The one that responded is last."""
        responded = [self.node] if self.node else []
        return [f"{name}: {why}" for name, why in self.failures.items() if name != self.node] + responded

    def no_response(self) -> SemaError:
        """Return the error for a call whose time is up."""
        if self.node:
            self.failures.setdefault(self.node, "no response in time")
            self.node = ""
        if self.maybe_applied:
            return OutcomeUnknown(
                "no response, so the request may have taken effect", name=self.name, nodes=self.nodes()
            )
        text = "no node completed the request in time"
        if not self.failures:
            text = "the request was not sent in time: this process has too many requests, or its token function is slow"
        elif set(self.failures.values()) == {REFUSED}:
            text = 'no node is listening: check the endpoints, or start a local cluster with "semanode dev"'
        return Unavailable(text, name=self.name, nodes=self.nodes())


class Failed(Exception):
    """One try has failed, and another one may succeed."""

    def __init__(
        self,
        message: str,
        *,
        maybe_applied: bool,
        stale: bool = False,
        avoid: bool = True,
        everywhere: bool = False,
        retry_after: float = 0.0,
        from_node: bool = False,
    ) -> None:
        super().__init__(message)
        self.maybe_applied = maybe_applied
        self.stale = stale
        """Only the connection was too old."""
        self.avoid = avoid
        """The node is at fault, so later calls should prefer another."""
        self.everywhere = everywhere
        """Every node would fail in the same way."""
        self.retry_after = retry_after
        """The pause before the next round of tries, in seconds."""
        self.from_node = from_node
        """A node has responded with this error."""

    @staticmethod
    def of(err: HTTPError) -> Failed:
        text = next((hint for sign, hint in _TLS_HINTS.items() if sign in str(err)), str(err))
        return Failed(text, maybe_applied=err.sent, stale=err.stale)


class Mismatch(Failed):
    """A response belongs to another request. The outcome of the try is unknown, and its connection must be closed."""

    def __init__(self) -> None:
        super().__init__("the response belongs to another request: check the proxies", maybe_applied=True)


HTTP1_REQUIRED = "the HTTP API requires HTTP/1.1: configure the proxy to use HTTP/2 only for gRPC"

_TLS_HINTS = {
    "WRONG_VERSION_NUMBER": "the node does not use TLS: use http://, or omit ca",
    "CERTIFICATE_REQUIRED": "the node requires a client certificate: pass cert and key",
    "issuer certificate": "the node's certificate is from an unknown CA: check ca",
    "self-signed": "the node's certificate is from an unknown CA: check ca",
}

_ERRORS: dict[str, type[SemaError]] = {
    "INVALID": InvalidRequest,
    "UNAUTHENTICATED": Unauthenticated,
    "DENIED": Denied,
    "NOT_FOUND": NotHeld,
    "NOT_HELD": NotHeld,
    "ATTEMPT_FINISHED": NotHeld,
    "UPGRADING": Upgrading,
    "NO_SUCH_PATH": Upgrading,
    "METHOD_NOT_ALLOWED": Upgrading,
}
"""The error codes that are final. A request that gets one has had no effect."""

_NEWER_PATHS = {
    "/v1/revoke": "revocation",
    "/v1/history": "history",
    "/v1/history/top": "history",
    "/v1/deadlocks": "deadlock reports",
}


def headers_with(token: str | None) -> dict[str, str]:
    """Return the headers that every request has."""
    return {"User-Agent": "semanode-python"} | ({"Authorization": f"Bearer {token}"} if token else {})


def stale_get(name: str) -> Call[int]:
    """Return a read that a node serves without the leader. Older nodes reject it."""
    return Call("GET", "/v1/get", {"name": name, "stale": "true"}, len)


def decode(response: Head, text: bytes, call: Call[Any]) -> tuple[int, object, str]:
    """Return the status, body and Retry-After of a response."""
    call.date = response.headers.get("date", "")
    try:
        body = _decode(text.decode())
    except ValueError:
        body = text[:80].decode(errors="replace")
    return response.status, body, response.headers.get("retry-after", "")


def read_response(response: Head, text: bytes, call: Call[T]) -> T:
    return read_result(call, *decode(response, text, call))


def read_result(call: Call[T], status: int, body: Any, retry_after: str) -> T:
    """Interpret a response. Only a node's response counts, because a proxy cannot know the outcome."""
    if status == 415 and _demands_http1(body):
        raise Failed(HTTP1_REQUIRED, maybe_applied=False)
    try:
        if _is_result(status, body):
            result = _wire.read(body, call.read)
            verify(call, status, body)
            return result
        error = _to_error(call, body["error"], retry_after)
    except (ValueError, LookupError, TypeError) as err:
        why = f"HTTP status {status} with a body that is not from a node: {str(body)[:80]!r}"
        raise Failed(why, maybe_applied=True) from err
    raise error  # outside the `try`, because some of these errors are ValueErrors too


def verify(call: Call[Any], status: int, body: Any) -> None:
    """Raise `Mismatch` if a response is the result of another request. Errors echo nothing, so they always pass."""
    if _is_result(status, body) and not call.matches(body):
        raise Mismatch


def _is_result(status: int, body: object) -> bool:
    """Report whether a response is a success or the refusal of an acquire, and not an error."""
    if not isinstance(body, dict):
        return False
    if status == 409:
        return "error" not in body
    return status == 200


def _demands_http1(body: object) -> bool:
    return not body or "HTTP1_REQUIRED" in str(body)  # an empty body comes from a node's gRPC server


def _to_error(call: Call[Any], error: dict[str, Any], retry_after: str) -> SemaError | Failed:
    """Convert a node's error. A `SemaError` ends the call."""
    code = str(error["code"])
    message = str(error["message"])
    pause = _parse_retry_after(retry_after)
    if code == "LIMIT":
        return LimitReached(message, name=call.name, retry_after=timedelta(seconds=pause) if pause else None)
    if code in ("NOT_HELD", "ATTEMPT_FINISHED") and error.get("reason"):
        return RenewalRejected(message, name=call.name, reason=_wire.to_reason(error["reason"]))
    feature = _unsupported_feature(code, message, call)
    if feature:
        return Upgrading(f"the node does not support {feature}: upgrade all nodes of the cluster", name=call.name)
    if code in _ERRORS:
        return _ERRORS[code](message, name=call.name)
    no_effect = code in ("NOT_LEADER", "OVERLOADED", "CLOSED") and not call.wait  # a waiter may be in the queue
    return Failed(
        f"{code}: {message}",
        maybe_applied=not no_effect,
        avoid=code == "CLOSED",
        everywhere=code == "OVERLOADED",
        retry_after=pause,
        from_node=True,
    )


def _parse_retry_after(header: str) -> int:
    """Return the seconds in a Retry-After header, or 0 if it has anything else."""
    is_number = header.isdecimal() and len(header) < 10
    return int(header) if is_number else 0


def _unsupported_feature(code: str, message: str, call: Call[Any]) -> str:
    """Return the feature because of which an older node has rejected a request, or "" for any other error."""
    if code == "NO_SUCH_PATH":
        return _NEWER_PATHS.get(call.path, "")
    if code == "INVALID":  # the code and the field are the same as for an invalid value
        for key, feature in ("atMost", "a maximum hold time (at_most)"), ("also", "multi-locks (also)"):
            if f'there is no field "{key}"' in message or f'unknown field "{key}"' in message:
                return feature
    return ""


async def read_events(response: Response) -> AsyncGenerator[tuple[str, bytes], None]:
    """Yield the type and data of each server-sent event."""
    kind, data = "", b""
    partial_line: list[bytes] = []
    while piece := await response.read_some(STREAM_SILENCE):
        partial_line.append(piece)
        if b"\n" not in piece:
            if sum(map(len, partial_line)) > MAX_BODY:
                raise Failed(f"an event has more than {MAX_BODY} bytes", maybe_applied=False)
            continue
        *lines, rest = b"".join(partial_line).split(b"\n")
        partial_line = [rest]
        for line in lines:
            name, _, value = line.partition(b": ")
            if name == b"event":
                kind = value.decode(errors="replace")
            elif name == b"data":
                data += value
            elif not line and data:
                yield kind, data
                kind, data = "", b""
