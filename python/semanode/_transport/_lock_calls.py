"""The calls that acquire, renew and release a lock.

Every lock needs them, so they format their JSON as text, which takes a fraction of the time of the general encoder.
Each of them also recognizes its own result, so that the result of another request never starts or extends a lease.
"""

import math
from collections.abc import Callable
from datetime import timedelta
from functools import lru_cache
from typing import Any

from semanode._backend import Attempt, Outcome, Request
from semanode._model import EXCLUSIVE
from semanode._runtime._timeouts import SHORT_WAIT
from semanode._transport import _wire
from semanode._transport._call import Call, encode_json


class AcquireCall(Call[Outcome]):
    __slots__ = ("_members", "_request")

    def __init__(self, request: Request, attempt: Attempt) -> None:
        super().__init__("POST", "/v1/acquire", {}, _wire.to_outcome, request.name)
        self._request = request
        self._members = (
            f'"name":{encode_json(request.name)},"attempt":"{attempt.number}","lowestOpen":{attempt.lowest_open},'
            f"{_recurring_members(attempt.client, request.owner, request.ttl)}"
        )
        """The members of the JSON object that are the same for each try."""
        if request.terms is not EXCLUSIVE:
            for key, value in _wire.from_terms(request.terms).items():
                self._members += f',"{key}":{encode_json(value)}'

    def body(self, wait: float) -> bytes:
        members = self._members
        if self.wait:
            # A retry gets longer, in case the cluster was too slow for the first try.
            shortest = 2 * SHORT_WAIT if self.failures else SHORT_WAIT
            milliseconds = math.ceil(1000 * max(wait, shortest))
            members += f',"wait":"{milliseconds}ms"'
        if self.unsettled > 0:
            members += ',"retry":true'
        return f"{{{members}}}".encode()

    def matches(self, result: dict[str, Any]) -> bool:
        request = self._request
        if "released" in result:
            return False
        if result.get("status") != "ACQUIRED":
            blocking_name = result.get("name")  # any name of a multi-lock
            return not blocking_name or blocking_name in request.names
        if request.owner and not _echoes(result, "owner", request.owner):
            return False
        is_multi_lock = request.terms.also or "also" in result
        if is_multi_lock and _other_names(result) != request.names[1:]:
            return False
        return _echoes(result, "name", request.name)


class TokenCall[T](Call[T]):
    """A renewal or release of the lock with a token."""

    __slots__ = ("_token",)

    def __init__(self, path: str, name: str, token: int, read: Callable[[dict[str, Any]], T]) -> None:
        super().__init__("POST", path, {}, read, name)
        self._token = str(token)

    def body(self, wait: float) -> bytes:
        return f'{{"name":{encode_json(self.name)},"token":"{self._token}"}}'.encode()

    def matches(self, result: dict[str, Any]) -> bool:
        is_release = self.path == "/v1/release"
        if is_release != ("released" in result):
            return False
        return _echoes(result, "name", self.name) and _echoes(result, "token", self._token)


class UndoCall(Call[int]):
    """A release of whatever an attempt has acquired."""

    __slots__ = ()

    def __init__(self, name: str, attempt: Attempt) -> None:
        fields = {
            "name": name,
            "client": attempt.client,
            "attempt": str(attempt.number),
            "lowestOpen": attempt.lowest_open,
        }
        super().__init__("POST", "/v1/release", fields, len, name)

    def matches(self, result: dict[str, Any]) -> bool:
        is_release_by_attempt = "released" in result and "token" not in result
        return is_release_by_attempt and _echoes(result, "name", self.name)


def _echoes(result: dict[str, Any], key: str, sent: str) -> bool:
    """Report whether a field has the value that was sent. A field that the node omits is not compared."""
    return key not in result or result[key] == sent


def _other_names(grant: dict[str, Any]) -> tuple[object, ...]:
    """Return the names of a multi-lock after the first. A missing or malformed list has none."""
    try:
        return tuple(part["name"] for part in grant["also"])
    except KeyError, TypeError:
        return ()


@lru_cache(maxsize=64)
def _recurring_members(client: str, owner: str, ttl: timedelta) -> str:
    return f'"client":{encode_json(client)},"owner":{encode_json(owner)},"timeout":"{_wire.duration(ttl)}"'
