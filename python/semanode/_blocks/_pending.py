"""Prepares the acquire of one entry on the caller's thread, and runs it on the I/O thread.

The locks that enclose an acquire depend on the caller's context, which the I/O thread cannot see.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from semanode._backend import DirectTry, Request
from semanode._blocks import _caller, _deadlock, _django, _kept
from semanode._blocks._caller import Caller
from semanode._blocks._deadlock import Check, Enclosing
from semanode._errors import LockHeld, OutcomeUnknown, SelfDeadlock, SemaError, Unavailable
from semanode._leases import _nesting, _pool
from semanode._leases._deadline import Deadline
from semanode._leases._lease import Lease
from semanode._leases._renewer import Grant
from semanode._leases._session import Session
from semanode._runtime import _timeouts

Send = Callable[[Session, Request, Deadline, Sequence[Enclosing]], Awaitable[Grant]]
"""Acquires a request that is not for a pool."""

_KEPT = (
    "A Django transaction keeps the lock until it ends: take the same names through the same client and outside a "
    "coroutine, use fenced_atomic in the earlier block, or set ignore_transaction=True there if it protects none of "
    "the transaction's data"
)
_LIMITED = (
    "In a Django transaction, a wait ends after {:g} s by default, because it may be in a deadlock with the "
    "transaction's rows or locks: take the lock before the transaction, or set wait"
)


def send(session: Session, request: Request, deadline: Deadline, enclosing: Sequence[Enclosing]) -> Awaitable[Grant]:
    """Acquire a lock, but raise `SelfDeadlock` instead of waiting for one that encloses the caller."""
    if enclosing:
        return _deadlock.acquire(session, request, deadline, enclosing)
    return session.acquire(request, deadline)


class PendingAcquire:
    """An acquire that has not started. `new_lease` returns the lease that runs it."""

    __slots__ = (
        "_commands",
        "_deadline",
        "_enclosing",
        "_has_default_limit",
        "_held",
        "_kept_names",
        "_may_wait",
        "_members",
        "_pool",
        "_request",
        "_send",
        "_session",
        "_tried",
    )

    def __init__(
        self, session: Session, request: Request, wait: float | None, members: tuple[str, ...], send: Send
    ) -> None:
        """If `members` is not empty, the request names the queue of a pool."""
        self._session = session
        self._request = request
        self._has_default_limit = wait is None and bool(_django.connections_in_transaction())
        self._deadline = Deadline.after(_timeouts.WAIT_IN_TRANSACTION if self._has_default_limit else wait)
        self._may_wait = wait != 0
        self._members = members
        self._send = send
        self._commands: Sequence[_nesting.Command] = ()
        """The `semanode lock` commands that run this program."""
        self._held: Sequence[tuple[str, Lease]] = ()
        """The caller's other locks, which a wait declares to the leader."""
        self._enclosing: Sequence[Enclosing] = ()
        """The commands and locks that have one of the request's own names."""
        self._kept_names: Sequence[str] = ()
        """The names of the request, or members of its pool, that the caller's transaction keeps."""
        self._pool: tuple[Lease, Check] | None = None
        self._tried: DirectTry | None = None

    def new_lease(self, caller: Caller, *, blocking: bool) -> Lease:
        """Look at the caller's context, and return a lease whose job `acquired` has not started."""
        self._find_enclosing(caller, blocking)
        needs_checks = self._commands or self._enclosing or self._members
        if blocking and self._session.fast_path and not needs_checks:
            self._tried = DirectTry()

        lease = Lease(self._session, self._request, self._run, tried=self._tried)
        if self._members:
            self._pool = lease, _deadlock.pool_check(self._session, caller, self._request, self._members, blocking)
        return lease

    def _find_enclosing(self, caller: Caller, blocking: bool) -> None:
        self._commands = _nesting.enclosing_commands() or ()
        self._held = _caller.runs_under(caller, blocking=blocking)
        if kept := _kept.latest(caller):
            self._held = [*kept, *self._held]
            names = (*self._request.names, *self._members)
            self._kept_names = [name for name in names if _kept.leases_of(caller, name)]
        stops_other_tasks = blocking and caller.task
        if self._commands or self._held or stops_other_tasks:
            self._enclosing = _deadlock.find_enclosing(caller, self._request, self._commands, blocking=blocking)

    async def _run(self) -> Grant:
        session = self._session
        request = self._request
        waiting = session.waits.add(request, self._members)
        try:
            is_nested = self._commands or self._held
            if self._may_wait and is_nested:
                request = await _deadlock.declare(session, request, self._deadline, self._commands, self._held)
            if self._pool:
                return await self._acquire_member(request, *self._pool)
            if self._tried:
                return await session.acquire(request, self._deadline, self._tried)
            return await self._send(session, request, self._deadline, self._enclosing)
        except (LockHeld, Unavailable, OutcomeUnknown) as error:
            self._explain(error)
            raise
        finally:
            session.waits.remove(waiting)

    def _explain(self, error: SemaError) -> None:
        """Add the cause and the fix to the error of a wait that has failed because of the caller's transaction."""
        if isinstance(error, SelfDeadlock):
            if error.name in self._kept_names:
                error.args = (f"{error.args[0]}. {_KEPT}",)
        elif self._has_default_limit:
            error.args = (f"{error.args[0]}. {_LIMITED.format(_timeouts.WAIT_IN_TRANSACTION)}",)

    async def _acquire_member(self, request: Request, lease: Lease, check: Check) -> Grant:
        queue = _pool.queue_request(request)
        any_member = partial(_pool.acquire, lease, queue, self._members, self._deadline, self._may_wait)
        return await _deadlock.guard(any_member, check, self._deadline)
