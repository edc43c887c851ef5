"""An in-memory `Backend` for tests. It gives the responses of real nodes, and never fails."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import NoReturn

from semanode import _clock, _limits
from semanode._attempts import MAX_OPEN
from semanode._backend import CALL_TIME, Attempt, Outcome, Request
from semanode._errors import InvalidRequest, NotHeld
from semanode._model import Change, ClusterStatus, EndedHold, Hold, NodeStatus, Semaphore, Status, Waiter
from semanode._semaphore import MAX_LISTED, AttemptID, Held, SemaphoreState, Ticket, validate, validate_text

MAX_ENDED = 1000
"""How many ended locks are kept for a watcher. A watcher that falls further behind restarts."""
PAGE = 1000
LINGER = timedelta(seconds=5)
"""How long a queue position is kept between two requests of its waiter."""


@dataclass(slots=True)
class _Client:
    """The results of the attempts that a client may still retry."""

    lowest_open: int = 1
    outcomes: dict[int, tuple[Status, Hold | None]] = field(default_factory=dict)


class _Listener:
    """A watcher or waiter that is notified of changes to names with a prefix."""

    def __init__(self, prefix: str) -> None:
        self.prefix = prefix
        self.names: set[str] = set()
        self.ended: list[EndedHold] = []
        self._event = asyncio.Event()

    def notify(self, name: str) -> None:
        self.names.add(name)
        self._event.set()

    async def wait(self, timeout: float | None) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._event.wait()
        self._event.clear()


class Memory:
    """Any number of clients may share it, from one event loop.

    Locks expire by its own clock, which `advance` moves. Waits take real time.
    """

    short_wait = 0.001
    identity = None

    def __init__(self) -> None:
        self._epoch = datetime.now(UTC)
        self._offset = -_clock.monotonic()
        self._semaphores: dict[str, SemaphoreState] = {}
        self._clients: dict[str, _Client] = {}
        self._listeners: set[_Listener] = set()
        self._last_token = 0
        self._limits: _limits.Limits | None = None

    def __deepcopy__(self, memo: object) -> Memory:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError("a FakeCluster cannot be pickled, because its locks exist only in this process")

    # The controls for tests.

    def now(self) -> datetime:
        """Return the time of the cluster."""
        return self._epoch + timedelta(seconds=self.clock())

    def advance(self, by: timedelta, keep: Collection[int] = ()) -> None:
        """Move the clock forward. The locks with the tokens in `keep` are renewed meanwhile."""
        if by < timedelta():
            raise InvalidRequest(f"time cannot move backward: {by}")
        self._offset += by.total_seconds()
        for semaphore in self._semaphores.values():
            for held in semaphore.holds:
                if held.hold.token in keep and not held.finished:
                    self._renew(held)
        for name in list(self._semaphores):
            self._settle(name)

    def lose(self, name: str, token: int = 0) -> Hold:
        """End a lock as if it had expired. Without a token, end the oldest one."""
        held = self._find(name, token) if token else self._settle(name).first()
        if held is None:
            raise NotHeld("the lock is not held", name=name)
        self._end(name, held, forced=False)
        return held.hold

    # The methods of a Backend.

    @property
    def limits(self) -> _limits.Limits:
        self._limits = _limits.shared(id(self))  # looked up each time, because a forked child has another loop
        return self._limits

    def clock(self) -> float:
        return _clock.monotonic() + self._offset

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        request = replace(request, owner=request.owner or "127.0.0.1")  # as nodes do
        validate(request)
        name, by = request.name, (attempt.client, attempt.number)
        self._admit(name, attempt)
        if outcome := self._decided(name, by, waits=wait > 0):
            return outcome
        if wait <= 0:
            return self._try(request, by)
        ticket = self._ticket(name, by)
        if ticket is None:
            ticket = Ticket(request, by, self.now())
            self._settle(name).queue.append(ticket)
            self._notify(name)
        ticket.calls += 1
        try:
            return await self._wait(ticket, wait)
        finally:
            ticket.calls -= 1
            ticket.left = self.now()

    async def undo(self, name: str, attempt: Attempt, within: float = CALL_TIME) -> None:
        validate_text("name", name, 512)
        client = self._clients.setdefault(attempt.client, _Client())
        if attempt.number >= client.lowest_open:
            self._admit(name, attempt).outcomes.setdefault(attempt.number, (Status.RELEASED_IN_THE_MEAN_TIME, None))
        semaphore, by = self._settle(name), (attempt.client, attempt.number)
        semaphore.queue = [t for t in semaphore.queue if t.attempt != by]
        semaphore.holds = [h for h in semaphore.holds if h.attempt != by or h.finished]
        self._notify(name)
        self._settle(name)

    async def renew(self, name: str, token: int, within: float = CALL_TIME) -> Hold:
        held = self._find(name, token)
        if held is None or held.finished:
            raise _not_held(name)
        self._renew(held)
        return held.hold

    async def release(self, name: str, token: int, within: float = CALL_TIME) -> bool:
        held = self._find(name, token)
        if held is None:
            raise _not_held(name)
        if held.until <= self.now():
            self._settle(name).holds.remove(held)
            self._settle(name)
        elif not held.finished:
            held.finished, held.deadline = True, held.until
            held.hold = replace(held.hold, expires_at=held.until)
        self._notify(name)
        return True

    async def force_release(self, name: str, token: int) -> Hold:
        held = self._find(name, token)
        if held is None:
            raise _not_held(name)
        self._end(name, held, forced=True)
        return held.hold

    async def get(self, name: str, line: int, within: float = CALL_TIME) -> Semaphore:
        validate_text("name", name, 512)
        semaphore = self._describe(name, line)
        if not semaphore.holding:
            return replace(semaphore, free=True)
        left = max(timedelta(), max(held.deadline for held in self._semaphores[name].holds) - self.now())
        return replace(semaphore, free=not left and not semaphore.waiting, expires_in=left)

    async def locked(self, name: str) -> bool:
        return not (await self.get(name, 0)).free

    async def list(self, prefix: str, after: str, line: int) -> tuple[list[Semaphore], str]:
        for name in list(self._semaphores):
            self._settle(name)
        names = sorted(n for n, s in self._semaphores.items() if s.holds and n.startswith(prefix) and n > after)
        page = names[:PAGE]
        return [self._describe(n, line) for n in page], page[-1] if len(names) > PAGE else ""

    async def watch(self, prefix: str) -> AsyncGenerator[Change, None]:
        with self._listen(prefix) as listener:
            while True:
                listener.names.clear()
                listener.ended.clear()
                held = sorted(n for n, s in self._semaphores.items() if s.holds and n.startswith(prefix))
                change = Change(True, tuple(self._describe(n, MAX_LISTED) for n in held), synced=True)
                while len(change.ended) <= MAX_ENDED:
                    if change != Change():
                        yield change
                    await listener.wait(None)
                    changed = tuple(self._describe(n, MAX_LISTED) for n in sorted(listener.names))
                    change = Change(semaphores=changed, ended=tuple(listener.ended))
                    listener.names.clear()
                    listener.ended.clear()

    async def status(self) -> ClusterStatus:
        return ClusterStatus("fake", (NodeStatus("n1", "", leader=True, state="leader", term=1),))

    async def close(self) -> None:
        """Do nothing, because other clients may share this backend."""

    # The state machine.

    def _admit(self, name: str, attempt: Attempt) -> _Client:
        """Reject an attempt below the client's lowest open one, and forget the results below it."""
        if not 1 <= attempt.lowest_open <= attempt.number < attempt.lowest_open + MAX_OPEN:
            raise InvalidRequest(f"attempt {attempt.number} does not fit lowestOpen {attempt.lowest_open}", name=name)
        client = self._clients.setdefault(attempt.client, _Client())
        if attempt.lowest_open > client.lowest_open:
            client.lowest_open = attempt.lowest_open
            client.outcomes = {n: o for n, o in client.outcomes.items() if n >= attempt.lowest_open}
        if attempt.number < client.lowest_open:
            raise _finished(name)
        return client

    def _decided(self, name: str, by: AttemptID, *, waits: bool) -> Outcome | None:
        """Return the result of an attempt that has one already."""
        semaphore = self._settle(name)
        for held in semaphore.holds:
            if held.attempt == by and not held.finished:
                held.unclaimed = None
                return Outcome(Status.ACQUIRED, held.hold)
        status, hold = self._clients[by[0]].outcomes.get(by[1], (None, None))
        rejected = status is Status.OWNED_BY_SOMEONE_ELSE
        if status is Status.ACQUIRED or (rejected or status is Status.RELEASED_IN_THE_MEAN_TIME) and waits:
            raise _finished(name)
        if rejected:
            return self._refuse(name) if semaphore.holds else Outcome(Status.RELEASED_IN_THE_MEAN_TIME, None, 0)
        return None if status is None else Outcome(status, hold, len(semaphore.queue))

    def _try(self, request: Request, by: AttemptID) -> Outcome:
        """Decide an acquire that does not wait."""
        semaphore = self._settle(request.name)
        if not semaphore.queue:
            if semaphore.fits(request.terms):
                return Outcome(Status.ACQUIRED, self._grant(request, by).hold)
            expired = semaphore.expired_blockers(request.terms, self.now())
            for held in expired:
                self._end(request.name, held, forced=False)
            if expired:
                self._record(by, Status.FORCED_RELEASED, expired[0].hold)
                return Outcome(Status.FORCED_RELEASED, expired[0].hold)
        self._record(by, Status.OWNED_BY_SOMEONE_ELSE, None)
        return self._refuse(request.name)

    def _refuse(self, name: str) -> Outcome:
        semaphore = self._settle(name)
        first = semaphore.first()
        return Outcome(Status.OWNED_BY_SOMEONE_ELSE, first.hold if first else None, len(semaphore.queue))

    async def _wait(self, ticket: Ticket, wait: float) -> Outcome:
        name, end = ticket.request.name, _clock.monotonic() + wait
        with self._listen(name) as listener:
            while self._ticket(name, ticket.attempt):
                left = end - _clock.monotonic()
                if left <= 0:
                    return self._refuse(name)
                await listener.wait(min([left, *((at - self.now()).total_seconds() for at in self._timers(name))]))
        return self._decided(name, ticket.attempt, waits=True) or self._refuse(name)

    def _timers(self, name: str) -> Iterator[datetime]:
        """Yield the future times at which the queue may move without a request."""
        semaphore, now = self._semaphores[name], self.now()
        times: Iterable[datetime | None] = [
            *(h.deadline for h in semaphore.holds),
            *(h.unclaimed and h.unclaimed + LINGER for h in semaphore.holds),
            *(t.left + LINGER for t in semaphore.queue if t.left and not t.calls),
        ]
        return (at for at in times if at and at > now)

    def _settle(self, name: str) -> SemaphoreState:
        """Remove finished locks and departed waiters, then grant to the front of the queue."""
        semaphore, now = self._semaphores.setdefault(name, SemaphoreState()), self.now()
        cutoff = now - LINGER
        departed = [t for t in semaphore.queue if not t.calls and t.left and t.left <= cutoff]
        over = [h for h in semaphore.holds if h.finished and h.until <= now or h.unclaimed and h.unclaimed <= cutoff]
        if departed or over:
            semaphore.queue = [t for t in semaphore.queue if t not in departed]
            semaphore.holds = [h for h in semaphore.holds if h not in over]
            self._notify(name)
        while semaphore.queue:
            ticket = semaphore.queue[0]
            for held in semaphore.expired_blockers(ticket.request.terms, now):
                semaphore.holds.remove(held)
                self._report_end(held, forced=False)
            if not semaphore.fits(ticket.request.terms):
                break
            semaphore.queue.pop(0)
            self._grant(ticket.request, ticket.attempt).unclaimed = None if ticket.calls else now
        return semaphore

    def _grant(self, request: Request, by: AttemptID) -> Held:
        self._last_token += 1
        held = self._semaphores[request.name].grant(request, by, self._last_token, self.now())
        self._record(by, Status.ACQUIRED, held.hold)
        self._notify(request.name)
        return held

    def _record(self, by: AttemptID, status: Status, hold: Hold | None) -> None:
        client, number = by
        if number >= self._clients[client].lowest_open:
            self._clients[client].outcomes[number] = (status, hold)

    def _renew(self, held: Held) -> None:
        now = self.now()
        held.deadline = max(held.deadline, now + held.hold.timeout)
        held.unclaimed = None
        held.hold = replace(held.hold, expires_at=held.deadline, updated_at=now)

    def _end(self, name: str, held: Held, *, forced: bool) -> None:
        """End a lock that its holder has not released."""
        self._semaphores[name].holds.remove(held)
        self._report_end(held, forced=forced)
        self._settle(name)

    def _report_end(self, held: Held, *, forced: bool) -> None:
        hold = held.hold
        if forced or not held.finished:
            ended = EndedHold(hold.name, hold.owner, hold.token, forced, self.now())
            for listener in self._listeners:
                if hold.name.startswith(listener.prefix) and len(listener.ended) <= MAX_ENDED:
                    listener.ended.append(ended)
        self._notify(hold.name)

    def _find(self, name: str, token: int) -> Held | None:
        validate_text("name", name, 512)
        if token < 1:
            raise InvalidRequest(f"invalid token {token}: must be the token of a lock", name=name)
        return next((h for h in self._settle(name).holds if h.hold.token == token), None)

    def _ticket(self, name: str, by: AttemptID) -> Ticket | None:
        return next((t for t in self._settle(name).queue if t.attempt == by), None)

    def _describe(self, name: str, line: int) -> Semaphore:
        semaphore, now = self._settle(name), self.now()
        return Semaphore(
            name,
            tuple(replace(h.hold, expired=h.deadline <= now) for h in semaphore.holds[:MAX_LISTED]),
            len(semaphore.holds),
            tuple(Waiter(i, t.request.owner, t.since) for i, t in enumerate(semaphore.queue[:line], 1)),
            len(semaphore.queue),
            *semaphore.usage(),
        )

    def _notify(self, name: str) -> None:
        for listener in self._listeners:
            if name.startswith(listener.prefix):
                listener.notify(name)

    @contextmanager
    def _listen(self, prefix: str) -> Iterator[_Listener]:
        listener = _Listener(prefix)
        self._listeners.add(listener)
        try:
            yield listener
        finally:
            self._listeners.discard(listener)


def _not_held(name: str) -> NotHeld:
    return NotHeld("no lock with this token is held: its holder must stop working", name=name)


def _finished(name: str) -> NotHeld:
    return NotHeld("the lock of this attempt has ended: use a new attempt to acquire again", name=name)
