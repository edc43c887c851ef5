"""An in-memory `Backend` for tests. It gives the responses of real nodes, and never fails."""

from __future__ import annotations  # the method `list` hides the built-in type

from collections.abc import AsyncGenerator, Collection, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import NoReturn

from semanode._backend import Attempt, Outcome, Renewal, Request, validate_text
from semanode._errors import InvalidRequest, NotHeld, RenewalRejected
from semanode._fake import _memory_reports
from semanode._fake._semaphore import MAX_LISTED, AttemptID, Held, Ticket
from semanode._fake._state import State
from semanode._history import History, Query, RankBy, Ranking
from semanode._model import Change, ClusterStatus, Cutoff, Deadlock, Hold, NodeStatus, Semaphore, describe_cutoff
from semanode._runtime import _clock, _limits
from semanode._runtime._timeouts import CALL_TIME
from semanode._validation import MAX_NAME_BYTES, MAX_TTL, validate

PAGE = 1000


class Memory:
    """Any number of clients may share it, from one event loop.

    Locks expire by its own clock, which `advance` moves. Waits take real time.
    """

    short_wait = 0.001
    identity = None

    def __init__(self, last_token: int = 0) -> None:
        self._state = State(last_token)
        self._limits: _limits.Limits | None = None

    def __deepcopy__(self, memo: object) -> Memory:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError("a FakeCluster cannot be pickled, because its locks exist only in this process")

    # The controls for tests.

    def advance(self, by: timedelta, keep: Collection[int] = ()) -> dict[int, Cutoff | None]:
        """Move the clock forward, as `State.advance` describes."""
        return self._state.advance(by, keep)

    def lose(self, name: str, token: int = 0) -> Hold:
        """End a lock as if it had expired. Without a token, end the oldest one."""
        held = self._find(name, token) if token else self._state.settle(name).first()
        if held is None:
            raise NotHeld("the lock is not held", name=name)
        self._state.take_away(held, forced=False)
        return held.describe(name, self._state.now())

    # The methods of a Backend.

    @property
    def limits(self) -> _limits.Limits:
        self._limits = _limits.shared(id(self))  # looked up each time, because a forked child has another loop
        return self._limits

    def clock(self) -> float:
        return self._state.clock()

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        request = replace(request, owner=request.owner or "127.0.0.1")  # as nodes do
        validate(request)
        state = self._state
        state.admit(request.name, attempt)
        by = AttemptID(attempt.client, attempt.number)
        outcome = state.decided(request, by, waits=wait > 0)
        if outcome:
            return outcome
        if wait <= 0:
            return state.try_acquire(request, by)
        ticket = state.join_queue(request, by)
        ticket.calls += 1
        try:
            return await self._wait(ticket, wait)
        finally:
            ticket.calls -= 1
            ticket.left = state.now()

    async def undo(self, name: str, attempt: Attempt, within: float = CALL_TIME) -> None:
        validate_text("name", name, MAX_NAME_BYTES)
        self._state.undo(name, attempt)

    async def renew(self, name: str, token: int, within: float = CALL_TIME, renewal: Renewal | None = None) -> Hold:
        held = self._require(name, token)
        if held.finished:
            raise _not_held(name)
        now = self._state.now()
        if held.cutoff and not held.renewable(now):
            reason = held.cutoff.reason
            raise RenewalRejected(f"renewal rejected: {describe_cutoff(reason)}", reason=reason, name=name)
        held.renew(now)
        return held.describe(name, now, own=True)

    async def release(self, name: str, token: int, within: float = CALL_TIME, retry: bool = False) -> bool:
        self._state.release(self._require(name, token))
        return True

    async def force_release(self, name: str, token: int) -> Hold:
        held = self._require(name, token)
        self._state.take_away(held, forced=True)
        return held.describe(name, self._state.now())

    async def revoke(self, name: str, token: int, grace: timedelta) -> Hold:
        if not timedelta() <= grace <= MAX_TTL:
            raise InvalidRequest(f"invalid grace {grace}: must be between 0 and 7 days", name=name)
        held = self._require(name, token)
        now = self._state.now()
        self._state.revoke(held, now + grace)
        return held.describe(name, now)

    async def get(self, name: str, line: int, within: float = CALL_TIME, *, stale: bool = False) -> Semaphore:
        validate_text("name", name, MAX_NAME_BYTES)
        semaphore = self._describe(name, line)
        deadlocks = tuple(deadlock for deadlock in self._state.deadlocks() if name in _names(deadlock))
        requested = semaphore.waiting > 0 or semaphore.reserved > 0
        if not semaphore.holding:
            return replace(semaphore, deadlocks=deadlocks, free=not requested)
        last_deadline = max(held.deadline for held in self._state.semaphores[name].holds)
        expires_in = max(timedelta(), last_deadline - self._state.now())
        return replace(semaphore, deadlocks=deadlocks, free=not expires_in and not requested, expires_in=expires_in)

    async def locked(self, name: str) -> bool:
        semaphore = await self.get(name, 0)
        return not semaphore.free

    async def list(self, prefix: str, after: str, line: int) -> tuple[list[Semaphore], str]:
        self._state.settle_all()
        names = [name for name in self._names_in_use(prefix) if name > after]
        page = names[:PAGE]
        next_after = page[-1] if len(names) > PAGE else ""
        return [self._describe(name, line) for name in page], next_after

    async def watch(self, prefix: str, hint: bool = False) -> AsyncGenerator[Change]:
        with self._state.listeners.listen(prefix) as listener:
            while True:
                listener.clear()
                semaphores = self._describe_all(self._names_in_use(prefix))
                yield Change(restart=True, semaphores=semaphores, synced=True)
                while True:
                    await listener.wait(None)
                    semaphores = self._describe_all(sorted(listener.names))
                    if listener.overflowed:
                        break
                    ended = tuple(listener.ended)
                    listener.clear()
                    if semaphores or ended:
                        yield Change(semaphores=semaphores, ended=ended)

    async def history(self, query: Query, limit: int, after: str) -> History:
        grants = [record for record in self._state.records() if record.token]
        records = [record for record in grants if _memory_reports.matching_names(record, query)]
        if after:
            tokens = [str(record.token) for record in records]
            if after not in tokens:
                raise InvalidRequest(f"after must be the next of an earlier result, not {after!r}")
            del records[: tokens.index(after) + 1]
        next_after = str(records[limit - 1].token) if len(records) > limit else ""
        return History(tuple(records[:limit]), (), next_after, node="n1", gaps=self._state.gaps)

    async def rank(self, query: Query, by: RankBy, limit: int) -> Ranking:
        totals = _memory_reports.rank(self._state.records(), query, by, self._state.now())
        return Ranking(tuple(totals[:limit]), node="n1", gaps=self._state.gaps)

    async def deadlocks(self, prefix: str) -> tuple[Deadlock, ...]:
        self._state.settle_all()
        return tuple(deadlock for deadlock in self._state.deadlocks() if _involves(deadlock, prefix))

    async def status(self) -> ClusterStatus:
        return ClusterStatus("fake", (NodeStatus("n1", "", leader=True, state="leader", term=1),))

    async def close(self) -> None:
        """Do nothing, because other clients may share this backend."""

    # Helpers.

    async def _wait(self, ticket: Ticket, wait: float) -> Outcome:
        state = self._state
        request = ticket.request
        end = _clock.monotonic() + wait
        prefix = "" if request.terms.also else request.name
        with state.listeners.listen(prefix) as listener:
            state.settle(request.name)
            while ticket.attempt in state.tickets:
                ticket.has_waited = True
                left = end - _clock.monotonic()
                if left <= 0:
                    deadlock = next(filter(request.is_part_of, state.deadlocks()), None)
                    return replace(state.refusal(ticket.wanted.name), deadlock=deadlock)
                delays = [(at - state.now()).total_seconds() for at in state.timers(request.name)]
                await listener.wait(min([left, *delays]))
                state.settle(request.name)
        return state.decided(request, ticket.attempt, waits=True) or state.refusal(request.name)

    def _find(self, name: str, token: int) -> Held | None:
        validate_text("name", name, MAX_NAME_BYTES)
        if token < 1:
            raise InvalidRequest(f"invalid token {token}: must be the token of a lock", name=name)
        for held in self._state.settle(name).holds:
            if held.token == token:
                return held
        return None

    def _require(self, name: str, token: int) -> Held:
        held = self._find(name, token)
        if held is None:
            raise _not_held(name)
        return held

    def _names_in_use(self, prefix: str) -> Sequence[str]:
        semaphores = self._state.semaphores
        return sorted(name for name in semaphores if name.startswith(prefix) and semaphores[name].in_use)

    def _describe(self, name: str, line: int) -> Semaphore:
        return self._state.settle(name).describe(line, self._state.now())

    def _describe_all(self, names: Sequence[str]) -> tuple[Semaphore, ...]:
        return tuple(self._describe(name, MAX_LISTED) for name in names)


def _names(deadlock: Deadlock) -> set[str]:
    return {name for waiter in deadlock.waiters for name in (waiter.waiting_for, *waiter.holds)}


def _involves(deadlock: Deadlock, prefix: str) -> bool:
    return any(name.startswith(prefix) for name in _names(deadlock))


def _not_held(name: str) -> NotHeld:
    return NotHeld("no lock with this token is held: its holder must stop working", name=name)
