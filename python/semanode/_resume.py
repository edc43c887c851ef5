"""The lock that `Client.resume` returns, which renews an existing grant instead of acquiring one."""

from dataclasses import replace
from types import FrameType
from typing import Any

from semanode import _arguments
from semanode._backend import Attempt, Backend, Request
from semanode._blocks._caller import Caller, Entry
from semanode._blocks._watchdog import Watchdog
from semanode._errors import InvalidRequest, LockLost, NotHeld, RenewalRejected
from semanode._leases import _renewer
from semanode._leases._deadline import Deadline
from semanode._leases._lease import Lease
from semanode._leases._renewer import Grant
from semanode._lock import Lock, Options, _Client
from semanode._model import Hold
from semanode._runtime import _clock

_NO_ATTEMPT = Attempt("", 0, 0)


class ResumedLock(Lock):
    """A lock whose entries share a grant with other processes. Only an explicit `release` ends that grant."""

    def __init__(self, client: _Client, options: Options, token: int, *, default_wind_down: bool = False) -> None:
        """With `default_wind_down`, the wind-down depends on the TTL of the grant instead of the options."""
        super().__init__(client, options)
        self._token = token
        self._default_wind_down = default_wind_down

    def __reduce__(self) -> tuple[Any, ...]:
        return ResumedLock, (self._client, self._options, self._token), {"_default_wind_down": self._default_wind_down}

    def _new_entry(self, wait: float | None, frame: FrameType | None, *, blocking: bool) -> Entry:
        deadline = Deadline.after(wait or 0)
        lease: Lease = Lease(self._client._session(), self._options.request, lambda: self._resume(lease, deadline))
        lease.detaches = True
        entry = Entry(self, lease, Caller.current(), frame, set())
        lease.on_renewal = Watchdog(entry.siblings, frame).on_renewal
        return entry

    async def _resume(self, lease: Lease, deadline: Deadline) -> Grant:
        backend = lease.session.backend
        try:
            grant = await self._renew(backend, deadline)
            lease.set_request(self._request_of(grant.hold))
            if _renewer.is_due(lease.request, grant):  # a slow response has used up much of the lease
                return await _renewer.confirm(backend, lease.request, grant, deadline)
        except RenewalRejected:  # this is a `LockLost` already
            raise
        except NotHeld as error:
            text = f"cannot resume token {self._token}: its lock has ended, or another identity acquired it"
            raise LockLost(text, name=self.name) from error
        return grant

    async def _renew(self, backend: Backend, deadline: Deadline) -> Grant:
        since = _clock.now()
        hold = await backend.renew(self.name, self._token, deadline.within())
        return Grant(hold, since, _NO_ATTEMPT)

    def _request_of(self, hold: Hold) -> Request:
        if not hold.timeout:
            raise InvalidRequest("cannot resume a lock that has no TTL", name=self.name)
        given = None if self._default_wind_down else self._options.wind_down
        wind_down = _arguments.wind_down(given, hold.timeout, self.name)
        return replace(self._options.request, owner=hold.owner, ttl=hold.timeout, terms=hold.terms, wind_down=wind_down)
