"""The `Backend` that calls real nodes over HTTP."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import TypeVar

from semanode._backend import Attempt, DirectTry, Outcome, Renewal, Request
from semanode._errors import NotHeld
from semanode._history import History, Query, RankBy, Ranking
from semanode._model import Change, ClusterStatus, Deadlock, Hold, Semaphore, Status
from semanode._runtime import _clock
from semanode._runtime._limits import Limits
from semanode._runtime._timeouts import CALL_TIME, SHORT_WAIT
from semanode._settings import Settings
from semanode._transport import _status, _wire
from semanode._transport._call import Call
from semanode._transport._failover import Failover

T = TypeVar("T")


class Cluster:
    """Apart from the constructor, which connects to nothing, and the methods of `FastPath`, it belongs to one event loop."""

    short_wait = SHORT_WAIT

    def __init__(self, settings: Settings) -> None:
        self._failover = Failover(settings)
        self._send = self._failover.send
        token = id(settings.token) if callable(settings.token) else settings.token
        self.identity = settings.ca, settings.cert, settings.key, settings.server_name, settings.token_file, token

    @property
    def limits(self) -> Limits:
        return self._failover.limits

    def clock(self) -> float:
        return _clock.now()

    def ready(self) -> bool:
        return self._failover.direct.ready()

    def try_acquire(self, request: Request, attempt: Attempt, tried: DirectTry) -> Outcome | None:
        outcome = self._try(call := self._acquire_call(request, attempt, 0, CALL_TIME), tried)
        return outcome and _complete(outcome, request, call)

    def try_release(self, name: str, token: int, tried: DirectTry) -> bool:
        return self._try(Call("POST", "/v1/release", _hold(name, token), len, name), tried) is not None

    def _try(self, call: Call[T], tried: DirectTry) -> T | None:
        try:
            return self._failover.direct.send(call)
        finally:
            tried.maybe_applied = call.maybe_applied

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        call = self._acquire_call(request, attempt, wait, within)
        return _complete(await self._send(call), request, call)

    def _acquire_call(self, request: Request, attempt: Attempt, wait: float, within: float) -> Call[Outcome]:
        name, terms = request.name, request.terms
        fields = _attempt(name, attempt) | _wire.from_terms(terms)
        fields.update(owner=request.owner, timeout=_wire.duration(request.ttl))
        slots = None if wait > SHORT_WAIT else self.limits.calls  # a longer wait has reserved its connection
        call = Call("POST", "/v1/acquire", fields, _wire.to_outcome, name, slots, within, wait)
        call.unsettled, call.exempt = int(attempt.retry), attempt.queued
        if wait and request.under:
            call.headers = {"Sema-Under": _wire.from_under(request.under)}
        if attempt.until_queued:
            call.headers = {**(call.headers or {}), "Sema-Wait-Until": "queued"}
        return call

    async def undo(self, name: str, attempt: Attempt, within: float = CALL_TIME) -> None:
        call = Call("POST", "/v1/release", _attempt(name, attempt), len, name, self.limits.undos, within, urgent=True)
        with suppress(NotHeld):  # the attempt had not acquired the lock
            await self._send(call)

    async def renew(self, name: str, token: int, within: float = CALL_TIME, renewal: Renewal | None = None) -> Hold:
        fields, slots = _hold(name, token), self.limits.renewals
        call = Call("POST", "/v1/touch", fields, _wire.to_own_hold, name, slots, within, urgent=True, exempt=True)
        call.renewal, call.keeps_lease = renewal or Renewal(), renewal is not None
        return await self._send(call)

    async def release(self, name: str, token: int, within: float = CALL_TIME, retry: bool = False) -> bool:
        call = Call("POST", "/v1/release", _hold(name, token), len, name, self.limits.releases, within, urgent=True)
        call.unsettled = int(retry)
        try:
            await self._send(call)
        except NotHeld:
            if not call.maybe_applied:
                raise
            return False
        return True

    async def force_release(self, name: str, token: int) -> Hold:
        return await self._end_hold("/v1/force-release", name, token)

    async def revoke(self, name: str, token: int, grace: timedelta) -> Hold:
        return await self._end_hold("/v1/revoke", name, token, grace=_wire.duration(grace))

    async def _end_hold(self, path: str, name: str, token: int, **fields: object) -> Hold:
        """Send a request that ends another client's lock, so that its retry may find the lock gone."""
        call = Call("POST", path, _hold(name, token) | fields, _wire.to_hold, name, self.limits.calls)
        try:
            return await self._send(call)
        except NotHeld:
            if not call.maybe_applied:
                raise
            return Hold(name, "", token, timedelta())  # the response with the details was lost

    async def get(self, name: str, line: int, within: float = CALL_TIME) -> Semaphore:
        fields = {"name": name, "line": line}
        return await self._send(Call("GET", "/v1/get", fields, _wire.to_semaphore, name, self.limits.calls, within))

    async def locked(self, name: str) -> bool:
        call = Call("GET", "/v1/get", {"name": name}, _wire.to_semaphore, name, self.limits.calls)
        semaphore = await self._send(call)
        if semaphore.free is not None:
            return not semaphore.free
        try:  # older nodes do not report expiry, so compare the deadlines with the node's wall clock
            now = parsedate_to_datetime(call.date).replace(tzinfo=UTC)
        except ValueError:
            now = datetime.min.replace(tzinfo=UTC)
        return semaphore.holding > sum(1 for hold in semaphore.holders if hold.expires_at and hold.expires_at <= now)

    async def list(self, prefix: str, after: str, line: int) -> tuple[list[Semaphore], str]:
        fields = {"prefix": prefix, "after": after, "line": line}
        return await self._send(Call("GET", "/v1/list", fields, _wire.to_page, slots=self.limits.calls))

    def watch(self, prefix: str, hint: bool = False) -> AsyncGenerator[Change, None]:
        return self._failover.watch(Call("GET", "/v1/watch", {"prefix": prefix}, _wire.to_change), hint)

    async def history(self, query: Query, limit: int, after: str) -> History:
        fields = _wire.from_query(query) | {"pageSize": limit} | ({"pageToken": after} if after else {})
        return await self._send(Call("GET", "/v1/history", fields, _wire.to_history, slots=self.limits.calls))

    async def rank(self, query: Query, by: RankBy, limit: int) -> Ranking:
        fields = _wire.from_query(query) | {"pageSize": limit, "by": by}
        return await self._send(Call("GET", "/v1/history/top", fields, _wire.to_ranking, slots=self.limits.calls))

    async def deadlocks(self, prefix: str) -> tuple[Deadlock, ...]:
        fields = {"prefix": prefix}
        return await self._send(Call("GET", "/v1/deadlocks", fields, _wire.to_deadlocks, slots=self.limits.calls))

    async def status(self) -> ClusterStatus:
        call = Call("GET", "/v1/status", {}, _status.to_view, slots=self.limits.calls)
        return _status.combine(await self._failover.survey(call), call.failures)

    async def close(self) -> None:
        await self._failover.close()


def _complete(outcome: Outcome, request: Request, call: Call[Outcome]) -> Outcome:
    """Add what a response omits: the nodes that were tried to a refusal, and the lock options to a grant."""
    if outcome.status is not Status.ACQUIRED or not outcome.hold:
        return replace(outcome, nodes=tuple(call.nodes()))
    terms = request.terms
    return outcome if outcome.hold.terms == terms else replace(outcome, hold=replace(outcome.hold, terms=terms))


def _attempt(name: str, attempt: Attempt) -> dict[str, object]:
    return {"name": name, "client": attempt.client, "attempt": str(attempt.number), "lowestOpen": attempt.lowest_open}


def _hold(name: str, token: int) -> dict[str, object]:
    return {"name": name, "token": str(token)}
