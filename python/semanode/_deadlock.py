"""Detects an acquire that would wait for a lock which cannot be released during the wait."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from urllib.parse import unquote

from semanode._backend import Request
from semanode._errors import Denied, LockHeld, NotHeld, SelfDeadlock
from semanode._lease import Lease
from semanode._model import Hold, Semaphore, Terms, fit_together
from semanode._session import Deadline, Grant, Session

CHECK_INTERVAL = 1.0
CHECK_TIME = 1.0


@dataclass(frozen=True, slots=True)
class Enclosing:
    """The locks of one name that stay held while the caller waits.

    They may belong to another cluster, or may have been released by force, so the cluster has to confirm them.
    """

    leases: Sequence[Lease]
    commands: Sequence[tuple[int, str]]
    """The token and owner of each `semanode lock` command that runs this program."""

    def __bool__(self) -> bool:
        return bool(self.leases or self.commands)

    def __contains__(self, hold: Hold) -> bool:
        key = hold.token, hold.owner, hold.created_at
        return key[:2] in self.commands or any(
            key == (lease.hold.token, lease.hold.owner, lease.hold.created_at) for lease in self.leases
        )


def enclosing_commands(name: str) -> list[tuple[int, str]]:
    """Return the token and owner of each lock of this name that `semanode lock` has put into the environment."""
    entries = [[unquote(part) for part in entry.split("/")] for entry in os.environ.get("SEMA_HOLDS", "").split()]
    if os.environ.get("SEMA_NAME") == name:
        entries.append([name, os.environ.get("SEMA_TOKEN", ""), os.environ.get("SEMA_OWNER", "")])
    valid = (entry for entry in entries if len(entry) == 3 and entry[0] == name and entry[1].isdecimal())
    return list(dict.fromkeys((int(token), owner) for _, token, owner in valid))


async def acquire(session: Session, request: Request, deadline: Deadline, enclosing: Enclosing) -> Grant:
    """Acquire a lock like `Session.acquire`, but raise `SelfDeadlock` instead of waiting for an enclosing lock."""
    if deadline.passed():
        try:
            return await session.acquire(request, deadline)
        except LockHeld as held:
            raise await _check(session, request, enclosing) or held from None

    deadlock: SelfDeadlock | None = None
    interrupt = asyncio.timeout(None)

    async def watch() -> None:
        nonlocal deadlock
        # Other holders and waiters come and go, so a deadlock can also form later.
        while not (deadlock := await _check(session, request, enclosing)):
            await asyncio.sleep(CHECK_INTERVAL)
        interrupt.reschedule(0)

    try:
        async with interrupt:
            watcher = asyncio.create_task(watch())
            try:
                return await session.acquire(request, deadline)
            finally:
                watcher.cancel()
    except TimeoutError as timeout:
        raise deadlock or timeout from None


async def _check(session: Session, request: Request, enclosing: Enclosing) -> SelfDeadlock | None:
    enclosing = replace(enclosing, leases=[lease for lease in enclosing.leases if lease.grant and not lease.lost])
    if not enclosing:
        return None
    try:
        try:
            semaphore = await session.backend.get(request.name, 0, CHECK_TIME)
        except Denied:
            semaphore = Semaphore(request.name, holding=-1)
        own = [hold for hold in semaphore.holders if hold in enclosing]
        if semaphore.holding != len(semaphore.holders):  # the list is incomplete
            own = await _confirm_by_renewal(session, request, enclosing)
    except Exception:  # without a response, only the leases of this client are known to be in this cluster
        semaphore, own = Semaphore(request.name), [lease.hold for lease in enclosing.leases if lease.session is session]
    if not own:
        return None
    if not fit_together([request.terms, *(hold.terms for hold in own)]):
        text = "the caller already holds the lock and would wait for itself"
    elif semaphore.waiting and semaphore.holding == len(own):
        text = "the caller already holds the lock and would queue behind a request that waits for it"
    else:
        return None
    return SelfDeadlock(f"{text} (held by {own[0].owner!r})", name=request.name, holder=own[0])


async def _confirm_by_renewal(session: Session, request: Request, enclosing: Enclosing) -> list[Hold]:
    """Return the enclosing locks that are still held. A renewal needs no permission to read."""
    known = {lease.hold.token: lease.request.terms for lease in enclosing.leases}
    own = []
    for token in [*known, *(token for token, _ in enclosing.commands)]:
        try:
            hold = await session.backend.renew(request.name, token, CHECK_TIME)
        except NotHeld:
            continue
        if hold in enclosing:
            # The response lacks the permit limit of a command. Assume that it equals the caller's.
            assumed = Terms(request.terms.permits, len(hold.slots) or 1, shared=not hold.slots)
            own.append(replace(hold, terms=known.get(token, assumed)))
    return own
