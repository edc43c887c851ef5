"""Acquires any one member of a pool, by the same protocol as the Go client and the CLI.

An ordinary lock serves as the queue. Its holder, the head, polls the members and releases it once it has one. Exclusion
depends only on the member's lock, so the head needs no lease: it stays first until the cluster rejects a renewal.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from datetime import timedelta
from functools import partial

from semanode._backend import Backend, Renewal, Request, validate_text
from semanode._errors import InvalidRequest, LockHeld, NotHeld, OutcomeUnknown, RenewalRejected, SemaError, Unavailable
from semanode._leases import _creation
from semanode._leases._deadline import Deadline
from semanode._leases._lease import Lease
from semanode._leases._pool_hints import Hints
from semanode._leases._renewer import Grant
from semanode._leases._session import Session
from semanode._model import Hold
from semanode._runtime import _io_thread, _log, _timeouts

MAX_MEMBERS = 32

heads: set[tuple[Backend, int]] = set()
"""The tokens of the queue locks that are being renewed. Only the I/O thread uses it."""


def validate(request: Request, members: Sequence[str]) -> None:
    if not 1 <= len(members) <= MAX_MEMBERS:
        raise InvalidRequest(f"one_of must have 1 to {MAX_MEMBERS} members, not {len(members)}", name=request.name)
    if len({request.name, *members}) <= len(members):
        raise InvalidRequest("the names in one_of must differ from the queue and from each other", name=request.name)
    if request.terms.also:
        raise InvalidRequest("one_of cannot be combined with also", name=request.name)
    for member in members:  # the cluster would reject a name only when a round happens to reach it
        validate_text("pool member", member, 512)


def queue_request(request: Request) -> Request:
    """Return the request for the queue lock. The caller's options apply only to the member."""
    return Request(request.name, request.owner, timedelta(seconds=_timeouts.QUEUE_TTL), under=request.under)


async def acquire(lease: Lease, queue: Request, members: Sequence[str], deadline: Deadline, waits: bool) -> Grant:
    """Acquire a member, and make it the subject of `lease.request`. A failure or cancellation leaves nothing behind."""
    session, backend = lease.session, lease.session.backend
    while True:
        head = await (session.acquire(queue, deadline) if waits else _try_queue(session, queue, deadline))
        if head.renewer:
            head.renewer.cancel()
        heads.add((backend, token := head.hold.token))
        renewals = asyncio.create_task(_renew(backend, queue.name, head.hold))
        hints = Hints(backend, members)
        try:
            if grant := await _poll(lease, hints, deadline, waits, renewals):
                return grant
        finally:  # this must not suspend, because nothing would renew or undo the grant meanwhile
            gone = renewals.done() and not renewals.cancelled() and renewals.result()
            renewals.cancel()
            hints.close()
            heads.discard((backend, token))
            if not gone:  # otherwise the token may belong to another grant
                patience = min(_timeouts.UNDO_PATIENCE, deadline.within())
                lease.cleanup = _io_thread.clean_up(partial(_release, backend, queue.name, token), patience)


async def _try_queue(session: Session, queue: Request, deadline: Deadline) -> Grant:
    """Acquire the queue lock, waiting only for callers that pass through. A head that has renewed it is a waiter."""
    try:
        return await session.acquire(queue, deadline)
    except LockHeld as held:
        if held.holder and held.holder.updated_at != held.holder.created_at:
            raise
    return await session.acquire(queue, replace(deadline, wait=deadline.wait + _timeouts.QUEUE_GRACE))


async def _poll(
    lease: Lease, hints: Hints, deadline: Deadline, waits: bool, renewals: asyncio.Task[bool]
) -> Grant | None:
    """Try the members until one is granted. Return None if the queue lock is lost."""
    queue, pause = lease.request.name, 0.0
    latest: SemaError = LockHeld("the wait ended in the queue of the pool", name=queue)
    while True:
        async with aclosing(hints.round(pause)) as names:
            async for name in names:
                if waits and deadline.within() <= _timeouts.RESPONSE_TIME:  # a cut-off try looks like an outage
                    raise latest
                if renewals.done():
                    return None
                request = replace(lease.request, name=name)
                try:
                    grant = await lease.session.acquire(request, replace(deadline, wait=0))
                except LockHeld as held:
                    latest = LockHeld(f"found no free member: {held}", name=queue, holder=held.holder)
                    if waits:
                        hints.start()
                except (Unavailable, OutcomeUnknown) as error:
                    if deadline.passed():
                        raise
                    _log.log(logging.WARNING, "still trying to acquire a member of %r: %s", queue, latest := error)
                else:
                    lease.request = request
                    return grant
        if deadline.passed():
            raise latest
        pause = min(_timeouts.POOL_POLL_INTERVAL, deadline.left())


async def _renew(backend: Backend, name: str, head: Hold) -> bool:
    """Renew the queue lock until it is lost. Return True if the cluster no longer has it."""
    state = Renewal(_timeouts.renewal_switch_time(_timeouts.QUEUE_TTL))
    while True:
        await asyncio.sleep(_timeouts.QUEUE_RENEWAL_INTERVAL)
        try:
            renewed = await backend.renew(name, head.token, _timeouts.QUEUE_TTL, state)
        except NotHeld as error:
            return not isinstance(error, RenewalRejected)
        except Exception as error:
            _log.log(logging.WARNING, "could not renew %r, the queue of a pool: %s", name, error)
        else:
            if _creation.differs(head.created_at, renewed.created_at):
                return True


async def _release(backend: Backend, name: str, token: int) -> None:
    try:
        with suppress(NotHeld):
            await backend.release(name, token, _timeouts.QUEUE_TTL)
    except Exception as error:
        _log.log(logging.WARNING, "could not release %r, which will expire: %s", name, error)
