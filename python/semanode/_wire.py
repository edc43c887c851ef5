"""Converts between the model and the JSON of docs/http.md. A missing or invalid field is a ValueError."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any, TypeVar

from semanode._backend import Outcome
from semanode._errors import InvalidRequest
from semanode._model import Change, ClusterStatus, EndedHold, Hold, NodeStatus, Semaphore, Status, Terms, Waiter

T = TypeVar("T")

_UNITS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}
_PART = re.compile(r"([0-9]+(?:\.[0-9]*)?)(h|ms|m|s|us|µs|ns)")


def read(response: object, convert: Callable[[dict[str, Any]], T]) -> T:
    """Convert a response. A ValueError means that it is not from a node of a known version."""
    if not isinstance(response, dict):
        raise ValueError("not a JSON object")
    try:
        return convert(response)
    except (KeyError, TypeError, AttributeError, OverflowError) as err:
        raise ValueError(f"unexpected response: {err!r}") from err


def duration(of: timedelta) -> str:
    """Format a duration for a request."""
    if not of.microseconds:
        return f"{of.days * 86400 + of.seconds}s"
    microseconds = of // timedelta(microseconds=1)
    return f"{microseconds}us" if microseconds % 1000 else f"{microseconds // 1000}ms"


def to_duration(text: str) -> timedelta:
    """Read a duration such as 1h0m0.5s."""
    parts = _PART.findall(text)
    if not parts or "".join(number + unit for number, unit in parts) != text:
        raise ValueError(f"invalid duration {text!r}")
    return timedelta(seconds=sum(float(number) * _UNITS[unit] for number, unit in parts))


def from_terms(terms: Terms) -> dict[str, object]:
    """Return the request fields for the sharing options, without those that have their default."""
    if terms.permits == 0 or terms.weight == 0:  # nodes would treat 0 as the default, 1
        raise InvalidRequest("permits and weight must be 1 or more")
    fields: dict[str, object] = {}
    if terms.permits != 1:
        fields["permits"] = terms.permits
    if terms.weight != 1:
        fields["weight"] = terms.weight
    if terms.shared:
        fields["shared"] = True
    if terms.at_least:
        fields["atLeast"] = duration(terms.at_least)
    return fields


def _time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None


def to_hold(of: dict[str, Any], name: str = "") -> Hold:
    """Read a lock. The token of another client's lock is called holderToken."""
    return Hold(
        name=name or of["name"],
        owner=of.get("owner", ""),
        token=int(of["token"] if "token" in of else of["holderToken"]),
        timeout=to_duration(of.get("timeout", "0s")),
        expires_at=_time(of.get("expiresAt")),
        created_at=_time(of.get("createdAt")),
        updated_at=_time(of.get("updatedAt")),
        slots=tuple(of.get("slots", ())),
        fence=of.get("fence", ""),
        terms=Terms(
            of.get("permits", 1), of.get("weight", 1), of.get("shared", False), to_duration(of.get("atLeast", "0s"))
        ),
        expired=of.get("expired", False),
    )


def to_own_hold(of: dict[str, Any]) -> Hold:
    """Read a grant to the caller, the only response that has a "token"."""
    if Status(of["status"]) is not Status.ACQUIRED or int(of["token"]) <= 0:
        raise ValueError("the response is not a grant")
    return to_hold(of)


def to_outcome(of: dict[str, Any]) -> Outcome:
    """Read the response to an acquire."""
    status = Status(of["status"])
    if status is Status.ACQUIRED:
        return Outcome(status, to_own_hold(of))
    holder = None
    if of.get("holder"):
        holder = Hold(
            name=of["name"],
            owner=of["holder"],
            token=int(of.get("holderToken", 0)),
            timeout=to_duration(of.get("holderTimeout", "0s")),
            expires_at=_time(of.get("holderExpiresAt")),
            created_at=_time(of.get("holderCreatedAt")),
            updated_at=_time(of.get("holderUpdatedAt")),
        )
    return Outcome(status, holder, of.get("waiting", 0))


def to_semaphore(of: dict[str, Any]) -> Semaphore:
    """Read the holders and the queue of a name."""
    name = of["name"]
    line = tuple(Waiter(w["position"], w["owner"], datetime.fromisoformat(w["since"])) for w in of.get("line", ()))
    return Semaphore(
        name=name,
        holders=tuple(to_hold(h, name) for h in of["holders"]),
        holding=of["holding"],
        line=line,
        waiting=of["waiting"],
        permits_in_use=of.get("permitsInUse", 0),
        permit_limit=of.get("permitLimit", 0),
        free=of.get("free"),
        expires_in=to_duration(of["expiresIn"]) if "expiresIn" in of else None,
    )


def to_page(of: dict[str, Any]) -> tuple[list[Semaphore], str]:
    """Read a page of a list and the start of the next page."""
    return [to_semaphore(s) for s in of["semaphores"]], of.get("next", "")


def to_change(of: dict[str, Any]) -> Change:
    """Read an event of a watch."""
    return Change(
        restart=of.get("restart", False),
        semaphores=tuple(to_semaphore(s) for s in of.get("semaphores", ())),
        ended=tuple(
            EndedHold(
                e["name"], e["owner"], int(e["holderToken"]), e.get("forced", False), datetime.fromisoformat(e["at"])
            )
            for e in of.get("ended", ())
        ),
        synced=of.get("synced", False),
    )


def to_status(of: dict[str, Any]) -> ClusterStatus:
    """Read the status of a cluster."""
    nodes = tuple(
        NodeStatus(
            id=node["id"],
            address=node["grpcAddr"],
            leader=node["leader"],
            state=node["state"],
            raft_address=node["raftAddr"],
            term=node["term"],
            commit_index=node["commitIndex"],
            applied_index=node["appliedIndex"],
            error=node.get("error", ""),
        )
        for node in of["nodes"]
    )
    return ClusterStatus(of["clusterId"], nodes, tuple(of.get("warnings", ())))
