"""Reads a response with heartbeats, and tracks whether an address delivers them.

See docs/internals/client-policy.md for the format.
"""

import json
import math
from collections.abc import Callable
from typing import Any

from semanode._runtime import _clock
from semanode._transport._response import MAX_BODY, HTTPError, Response

REQUEST_HEADERS = {"Sema-Heartbeat": "1"}

HEARTBEAT_DISTRUST_TIME = 60.0
"""How long an address stays untrusted after it has failed to deliver heartbeats, in seconds."""


class HeartbeatTrust:
    """Whether a wait at one address can expect heartbeats, so that their absence shows a frozen node.

    A load balancer may have paths with and without a buffering proxy. Each wait that is buffered while the address is
    trusted is repeated needlessly, so trust returns only after `HEARTBEAT_DISTRUST_TIME`.
    """

    def __init__(self) -> None:
        self.trusted = False
        self._distrusted_until = -math.inf

    def gain(self) -> None:
        if _clock.monotonic() >= self._distrusted_until:
            self.trusted = True

    def lose(self) -> None:
        self.trusted = False
        self._distrusted_until = _clock.monotonic() + HEARTBEAT_DISTRUST_TIME


def has_heartbeats(reply: Response) -> bool:
    media_type = reply.headers.get("content-type", "").partition(";")[0]
    return reply.status == 200 and media_type.strip().lower() == "application/x-ndjson"


async def read_stream(
    reply: Response, deadline: float, on_heartbeat: Callable[[bool], None]
) -> tuple[int, object, str]:
    """Return the status, body and Retry-After of the result. `on_heartbeat` gets whether the node has a leader."""
    result = None
    unfinished = bytearray()
    while piece := await reply.read_some(deadline - _clock.monotonic()):
        lines = _complete_lines(unfinished, piece)
        if len(unfinished) > MAX_BODY:
            raise _invalid(f"a line has more than {MAX_BODY} bytes")
        for line in lines:
            message = _parse(line)
            if "status" in message:
                if result:
                    raise _invalid("it has two results")
                result = _to_result(message)
                reply.body = line  # for the connection, which rejects a second copy of a grant
                reply.unique = message["status"] == 200
            elif "leader" in message:
                on_heartbeat(message["leader"] is True)
    if not result or unfinished:
        raise _invalid("it ends without a result")
    return result


def _complete_lines(unfinished: bytearray, piece: bytes) -> list[bytes]:
    """Return the lines that a piece ends, and keep the rest in `unfinished`. Only the piece is searched."""
    *lines, rest = piece.split(b"\n")
    if lines:
        lines[0] = bytes(unfinished) + lines[0]
        unfinished.clear()
    unfinished.extend(rest)
    return lines


def _parse(line: bytes) -> dict[str, Any]:
    try:
        message = json.loads(line)
    except ValueError, RecursionError:
        message = None
    if not isinstance(message, dict):
        raise _invalid(f"{line[:40]!r} is not a JSON object")
    return message


def _to_result(message: dict[str, Any]) -> tuple[int, object, str]:
    if not isinstance(message["status"], int) or "body" not in message:
        raise _invalid("its result has no status or no body")
    return message["status"], message["body"], str(message.get("retryAfter", ""))


def _invalid(why: str) -> HTTPError:
    return HTTPError(f"invalid response to a wait: {why}", sent=True)
