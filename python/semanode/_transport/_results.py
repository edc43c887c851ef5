"""Interprets a response: as the result of a call, as its final error, or as the failure of one try."""

import json
from datetime import timedelta
from typing import Any

from semanode._errors import (
    Denied,
    InvalidRequest,
    LimitReached,
    NotHeld,
    RenewalRejected,
    SemaError,
    Unauthenticated,
    Upgrading,
)
from semanode._transport import _wire
from semanode._transport._call import Call, Failed, Mismatch
from semanode._transport._response import Head

_decode_prefix = json.JSONDecoder().raw_decode

HTTP1_REQUIRED = "the HTTP API requires HTTP/1.1: configure the proxy to use HTTP/2 only for gRPC"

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


def decode(response: Head, text: bytes) -> tuple[int, object, str]:
    """Return the status, body and Retry-After of a response."""
    return response.status, parse_body(text), response.headers.get("retry-after", "")


def parse_body(text: bytes) -> object:
    """Return the JSON value in a body, or else the start of its text."""
    try:
        document = text.decode().strip()
        value, end = _decode_prefix(document)  # `json.loads` is slower, because it skips whitespace with a regex
        if end == len(document):
            return value
    except ValueError:
        pass
    return text[:80].decode(errors="replace")


def read_response[T](response: Head, text: bytes, call: Call[T]) -> T:
    return read_result(call, *decode(response, text))


def read_result[T](call: Call[T], status: int, body: Any, retry_after: str) -> T:
    """Interpret a response. Only a node's response counts, because a proxy cannot know the outcome."""
    if status == 415 and _demands_http1(body):
        raise Failed(HTTP1_REQUIRED, maybe_applied=False)
    try:
        if is_result(status, body):
            if not call.matches(body):
                raise Mismatch
            return call.read(body)
        error = _to_error(call, body["error"], retry_after)
    except (ValueError, LookupError, TypeError, AttributeError, OverflowError) as err:
        why = f"HTTP status {status} with a body that is not from a node: {str(body)[:80]!r}"
        raise Failed(why, maybe_applied=True) from err
    raise error  # outside the `try`, because some of these errors are ValueErrors too


def is_result(status: int, body: object) -> bool:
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
