"""The low-level interface: acquire, touch and release calls that identify a semaphore by its name."""

import enum
import inspect
import math
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, cast, overload

from semanode import _arguments
from semanode._arguments import Seconds
from semanode._backend import Backend, Outcome, Request
from semanode._client import Client
from semanode._credentials import Path
from semanode._errors import Denied, InvalidRequest, NotHeld, OutcomeUnknown
from semanode._isolate import ReportingLock
from semanode._leases._deadline import Deadline
from semanode._leases._identity import Identity
from semanode._leases._lease import Lease
from semanode._leases._renewer import Grant
from semanode._leases._session import Session
from semanode._lock import Lock, Options
from semanode._model import Cutoff, HeldPart, Hold, Part, Status, Terms, blocker
from semanode._runtime import _clock, _io_thread, _process
from semanode._runtime._results import Answer
from semanode._runtime._timeouts import lease_duration


class SemaphoreStatusEnu(enum.Enum):
    """The result of an acquire.

    A program may have its own copy of this enum. Members with the same value compare and hash as equal.
    """

    ACQUIRED = 1
    """The caller holds the semaphore."""
    RELEASE_IN_THE_MEAN_TIME = 2
    """The semaphore was released just now. The caller does not hold it, and should retry at once."""
    OWNED_BY_SOMEONE_ELSE = 3
    """Another owner holds the semaphore."""
    FORCED_RELEASE = 4
    """This call removed an expired lock. The caller does not hold the semaphore, and should retry at once."""

    RELEASED_IN_THE_MEAN_TIME = 2  # noqa: PIE796, the protocol's name
    FORCED_RELEASED = 4  # noqa: PIE796

    def __eq__(self, other: object) -> bool:
        if isinstance(other, enum.Enum) and type(other).__name__ == type(self).__name__:
            return bool(self.value == other.value)
        return NotImplemented

    def __hash__(self) -> int:
        return hash(self.name)  # the same hash as any other Enum


if TYPE_CHECKING:

    class AnyStatus(Any):  # type: ignore[misc]
        """A member of `SemaphoreStatusEnu`, which type checkers also accept as a member of a program's own enum."""

        name: str
        value: int

        def __eq__(self, other: object) -> bool: ...

        def __hash__(self) -> int: ...

else:
    AnyStatus = SemaphoreStatusEnu


@dataclass(frozen=True)
class SemaphoreInfo:
    """The current or previous holder of a semaphore. The timestamps are only informational."""

    status: AnyStatus
    name: str
    owner: str
    timeout: timedelta
    expires_at_utc: datetime
    create_date_utc: datetime
    update_date_utc: datetime
    token: int = 0
    """The fencing token if the caller holds the semaphore, and otherwise 0."""
    parts: tuple[HeldPart, ...] = field(default=(), compare=False, repr=False)
    """All names with their slots and fences, in the result of a successful acquire."""
    cutoff: Cutoff | None = field(default=None, compare=False, repr=False)
    """When renewals end, if the lock has a maximum hold time or was revoked."""


@dataclass(frozen=True, slots=True)
class _Own:
    """A lock that a service object has acquired."""

    identity: Identity
    valid_until: float
    """The end of its lease."""
    forget_after: float
    """A time by which it has certainly expired, unless it is renewed."""
    maybe_released: bool = False
    """A release that was sent during the lease had an unknown outcome."""
    also: tuple[str, ...] = ()
    """The other names of a multi-lock, each of which has its own record."""


class SemaphoreService:
    """Acquires semaphores by name.

    The cluster identifies a lock by its token, which this object remembers. `touch_semaphore_async` and
    `release_semaphore_async` therefore work through the object that acquired, in any thread or event loop of its
    process. Any other object, including a copy, must `adopt` the token first.

    If your program defines its own `SemaphoreInfo`, mypy needs a `typing.cast`. The attribute `client` has all other
    features.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        ca: Path | None = None,
        cert: Path | None = None,
        key: Path | None = None,
        token: str | Callable[[], str] | None = None,
        token_file: Path | None = None,
        status_enum: type[enum.Enum] = SemaphoreStatusEnu,
        give_up_after_timeout: bool = False,
        backend: Backend | None = None,
    ) -> None:
        """Take the arguments of `Client`, and two more.

        Args:
            status_enum: The program's own copy of `SemaphoreStatusEnu`, if it compares members with `is`.
            give_up_after_timeout: Make `isolate_work_async` raise `LockHeld` after waiting for its `timeout`.
                By default `timeout` is only the TTL, and the wait has no limit.
        """
        try:
            client = Client(endpoints, ca=ca, cert=cert, key=key, token=token, token_file=token_file, backend=backend)
        finally:
            del token, token_file  # error reporters show the variables of each frame
        self.client = client
        """The underlying client, for features that this class lacks."""
        self._status_enum = status_enum
        self._give_up = give_up_after_timeout
        self._own_by_process: dict[_process.Process, dict[str, _Own]] = {}
        self._prune_at = 1000

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_own_by_process": {}}

    async def acquire_semaphore_async(
        self,
        name: str,
        owner: str,
        timeout: timedelta,
        *,
        at_most: Seconds | None = None,
        also: Iterable[Part | str] = (),
    ) -> SemaphoreInfo:
        """Try once to acquire a semaphore. The caller holds it only if the status is ACQUIRED.

        `timeout` is the TTL, counted from before this call. The lock is not renewed: use `touch_semaphore_async`.
        `at_most` and `also` are those of `Client.lock`. Any name of a multi-lock renews or releases all of them.
        """
        session = self.client._session()
        request = _request(name, owner, timeout, at_most, also)
        lease = Lease(session, request, partial(_try_once, session, request), renew=False)
        try:
            await lease.acquired.start()
            lease.acquired.result()
        except _Refused as refused:
            return self._to_info(refused.outcome, request)
        except BaseException:  # a cancelled caller never learns whether it has the lock
            await lease.abandon()
            raise
        assert lease.grant
        self._remember(lease.hold, lease.grant.since)
        return self._to_info(Outcome(Status.ACQUIRED, lease.hold), request)

    async def touch_semaphore_async(self, name: str) -> None:
        """Renew the lock. Raises `NotHeld` if it has ended, in which case the work must stop.

        After a revocation or the maximum hold time, the error is a `RenewalRejected`: stop, and then release the lock.
        """
        name = _arguments.text("name", name)
        own = self._own.get(name)
        if own is None:
            raise _not_acquired(name, "touch")
        since = _clock.now()
        hold = await Answer(partial(own.identity.renew, self._backend, name))
        was_acquired_again = self._own.get(name, own).identity is not own.identity
        if not was_acquired_again:
            self._remember(hold, since, own.identity)

    async def release_semaphore_async(self, name: str) -> None:
        """Release a semaphore. Without a lock to release, this returns normally if the semaphore is free.

        Raises `NotHeld` if another owner holds the semaphore, or if the caller's own lock was lost.
        """
        name = _arguments.text("name", name)
        own = self._own.get(name)
        if own is None:
            try:
                if not (await self.client.get(name)).holding:
                    return
            except Denied:  # the caller may not find out
                pass
            raise _not_acquired(name, "release")
        valid = _clock.now() < own.valid_until
        released = _io_thread.complete(partial(self._release, name, own, valid))
        await released
        released.result()

    async def _release(self, name: str, own: _Own, valid: bool) -> None:
        """Release on the I/O thread, which continues if the caller is cancelled."""
        try:
            try:
                own.identity.check_release(name)
                confirmed = await self._backend.release(name, own.identity.token)
            except NotHeld:
                if not own.maybe_released:
                    raise
                confirmed = False
            if not (confirmed or valid or own.maybe_released):
                raise NotHeld("the lock may have expired before it was released", name=name)
        except Exception as error:
            if isinstance(error, NotHeld):
                self._forget(name, own.identity)
            elif isinstance(error, OutcomeUnknown) and valid and self._own.get(name) is own:
                self._store(name, replace(own, maybe_released=True))
            raise
        self._forget(name, own.identity)

    async def get_semaphore_async(self, name: str) -> SemaphoreInfo | None:
        """Return the holder of a semaphore, or the multi-lock that has reserved it, or None if there is neither.

        The holder may have expired up to 24 hours ago. To check whether the semaphore is available, use `free` in the
        result of `client.get`.
        """
        semaphore = await self.client.get(name)
        own = self._own.get(name)
        for hold in semaphore.holders:
            if own and hold.token == own.identity.token:
                own.identity.compare(hold)
                status = Status.OWNED_BY_SOMEONE_ELSE if own.identity.replaced else Status.ACQUIRED
                return self._to_info(Outcome(status, hold))
        other = semaphore.holders[0] if semaphore.holders else blocker(semaphore)
        return self._to_info(Outcome(Status.OWNED_BY_SOMEONE_ELSE, other)) if other else None

    @overload
    async def isolate_work_async[T](
        self,
        semaphore_name: str,
        owner: str,
        timeout: timedelta,
        work_async: Callable[[], Awaitable[T]],
        notify: Callable[[str], None] | None = None,
        sleep_between_attempts: timedelta = timedelta(seconds=15),
        *,
        at_most: Seconds | None = None,
        also: Iterable[Part | str] = (),
    ) -> T: ...

    @overload
    async def isolate_work_async[T](
        self,
        semaphore_name: str,
        owner: str,
        timeout: timedelta,
        work_async: Callable[[], T],
        notify: Callable[[str], None] | None = None,
        sleep_between_attempts: timedelta = timedelta(seconds=15),
        *,
        at_most: Seconds | None = None,
        also: Iterable[Part | str] = (),
    ) -> T: ...

    async def isolate_work_async(
        self,
        semaphore_name: str,
        owner: str,
        timeout: timedelta,
        work_async: Callable[[], Any],
        notify: Callable[[str], None] | None = None,
        sleep_between_attempts: timedelta = timedelta(seconds=15),
        *,
        at_most: Seconds | None = None,
        also: Iterable[Part | str] = (),
    ) -> Any:
        """Acquire a semaphore, run the work, release the semaphore, and return the result of the work.

        `timeout` is the TTL. It limits the wait only if the service was created with `give_up_after_timeout=True`.
        The lock is renewed during the work. If it is lost, the work is cancelled and `LockLost` is raised.
        `at_most` and `also` are those of `Client.lock`. The work gets slots and fences from `current_lock`.

        While another owner holds the semaphore, the call waits in its queue. `notify` gets a line of text at once, and
        another one after each `sleep_between_attempts`.
        """
        interval = _arguments.seconds("sleep_between_attempts", sleep_between_attempts)
        if interval < 0:
            raise InvalidRequest(f"sleep_between_attempts must be 0 or more, not {sleep_between_attempts}")
        request = _request(semaphore_name, owner, timeout, at_most, also)
        wait = request.ttl.total_seconds() if self._give_up else None
        options = Options(request, wait=wait, wind_down=_arguments.wind_down(None, request.ttl, request.name))
        lock = ReportingLock(self.client, options, notify, interval) if notify else Lock(self.client, options)
        async with lock:
            lease = lock._entry().lease
            identity = Identity(lease.hold.token, lease.hold.created_at, lease=lease)
            self._store(request.name, _Own(identity, math.inf, math.inf, also=request.names[1:]))
            try:
                result = work_async()
                return await result if inspect.isawaitable(result) else result
            finally:
                self._forget(request.name, identity)

    def adopt(self, name: str, token: int) -> None:
        """Let this object renew and release a lock that another object or process acquired.

        `token` comes from the `SemaphoreInfo` of the acquire. The first renewal or read accepts any grant with that
        token, and later ones accept only the same grant.
        """
        self._own[_arguments.text("name", name)] = _Own(Identity(token, adopted=True), -math.inf, math.inf)

    @property
    def _own(self) -> dict[str, _Own]:
        return self._own_by_process.setdefault(_process.current(), {})

    @property
    def _backend(self) -> Backend:
        return self.client._session().backend

    def _to_info(self, outcome: Outcome, request: Request | None = None) -> SemaphoreInfo:
        """Convert an outcome. If the holder is unknown, the timestamps are the current time."""
        now = datetime.now(UTC)
        hold = outcome.hold or _unknown_holder(request)
        created = hold.created_at or now
        expires = hold.expires_at or now
        if hold.never_expires:
            expires = datetime.max.replace(tzinfo=UTC)
        is_own = outcome.status is Status.ACQUIRED
        return SemaphoreInfo(
            status=cast(AnyStatus, self._status_enum(SemaphoreStatusEnu[outcome.status.name].value)),
            name=hold.name,
            owner=hold.owner,
            timeout=hold.timeout,
            expires_at_utc=expires,
            create_date_utc=created,
            update_date_utc=hold.updated_at or created,
            token=hold.token if is_own else 0,
            parts=hold.parts if request and is_own else (),
            cutoff=hold.cutoff,
        )

    def _remember(self, hold: Hold, since: float, identity: Identity | None = None) -> None:
        """Record a lock, and occasionally drop the records of locks that were left to expire."""
        now = _clock.now()
        ttl = hold.timeout.total_seconds()
        own = self._own
        if len(own) >= self._prune_at:
            for name, old in list(own.items()):
                if old.forget_after <= now:
                    self._forget(name, old.identity)
            self._prune_at = 1000 + 2 * len(own)
        also = tuple(part.name for part in hold.also)
        identity = identity or Identity(hold.token, hold.created_at)
        self._store(hold.name, _Own(identity, since + lease_duration(ttl), now + 2 * ttl, also=also))

    def _store(self, name: str, own: _Own) -> None:
        """Record a lock under each of its names."""
        self._own[name] = own
        for other in own.also:
            self._own[other] = replace(own, also=tuple(n for n in (name, *own.also) if n != other))

    def _forget(self, name: str, identity: Identity) -> None:
        own = self._own.get(name)
        if own and own.identity is identity:
            self._own.pop(name, None)
            for other in own.also:
                self._forget(other, identity)


def _request(name: str, owner: str, timeout: timedelta, at_most: Seconds | None, also: Iterable[Part | str]) -> Request:
    name = _arguments.text("name", name)
    owner = _arguments.text("owner", owner or "")
    terms = Terms(at_most=_arguments.at_most(at_most), also=_arguments.also(also))
    return Request(name, owner, _arguments.duration("timeout", timeout), terms)


def _unknown_holder(request: Request | None) -> Hold:
    if request is None:
        return Hold("", "", 0, timedelta())
    return Hold(request.name, "", 0, request.ttl)


def _not_acquired(name: str, verb: str) -> NotHeld:
    return NotHeld(
        f"cannot {verb} a semaphore that this SemaphoreService does not hold: use the object that acquired it, or pass "
        "its SemaphoreInfo.token to adopt() first",
        name=name,
    )


class _Refused(Exception):
    """The response to an acquire was not a grant."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__(outcome)
        self.outcome = outcome


async def _try_once(session: Session, request: Request) -> Grant:
    result = await session.try_once(request, Deadline.after(0))
    if isinstance(result, Outcome):
        raise _Refused(result)
    return result
