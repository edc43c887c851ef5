"""The contract of a Backend. Every test runs against both the in-memory cluster and real nodes."""

import asyncio
import itertools
import uuid
from collections.abc import AsyncIterator, Callable, Coroutine
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from semanode import _settings
from semanode._backend import Attempt, Backend, Outcome, Request
from semanode._errors import InvalidRequest, NotHeld, RenewalRejected
from semanode._fake._memory import Memory
from semanode._model import EndedHold, Part, Semaphore, Status, Terms
from semanode._transport._cluster import Cluster

SHORT, LONG = timedelta(milliseconds=100), timedelta(hours=1)
LOCK, READER = Terms(), Terms(shared=True)
NO_WAIT, SHORT_WAIT, LONG_WAIT = timedelta(), timedelta(seconds=1), timedelta(seconds=60)


class Caller:
    """Acquires locks with its own owner, client ID and attempt numbers."""

    def __init__(self, backend: Backend, name: str, owner: str) -> None:
        self.backend, self.name, self.owner = backend, name, owner
        self._client, self._numbers = uuid.uuid4().hex, itertools.count(1)

    def attempt(self) -> Attempt:
        number = next(self._numbers)
        return Attempt(self._client, number, number)

    async def acquire(
        self,
        terms: Terms = LOCK,
        *,
        timeout: timedelta = LONG,
        wait: timedelta = NO_WAIT,
        attempt: Attempt | None = None,
        name: str = "",
    ) -> Outcome:
        attempt = attempt or self.attempt()
        request = Request(name or self.name, self.owner, timeout, terms)
        return await self.backend.acquire(request, attempt, wait.total_seconds())

    async def hold(self, terms: Terms = LOCK, *, timeout: timedelta = LONG, name: str = "") -> int:
        """Acquire a lock that must be available, and return its token."""
        return token_of(await self.acquire(terms, timeout=timeout, name=name))

    async def try_until_free(self) -> Outcome:
        """Retry while another owner holds the lock, and return the first other outcome."""
        return await until("the lock is no longer held", self.acquire, _is_decided)


def _is_decided(outcome: Outcome) -> bool:
    return outcome.status is not Status.OWNED_BY_SOMEONE_ELSE


def token_of(outcome: Outcome) -> int:
    assert outcome.status is Status.ACQUIRED and outcome.hold, outcome
    return outcome.hold.token


async def until[T](what: str, poll: Callable[[], Coroutine[Any, Any, T]], condition: Callable[[T], bool]) -> T:
    """Poll until the result satisfies the condition, and return that result."""
    for _ in range(1000):
        if condition(seen := await poll()):
            return seen
        await asyncio.sleep(0.02)
    pytest.fail(f"timed out waiting for: {what}; last result: {seen}")


@pytest.fixture(params=["memory", "nodes"])
async def backend(request: pytest.FixtureRequest) -> AsyncIterator[Backend]:
    backend: Backend = Memory()
    if request.param == "nodes":
        backend = Cluster(_settings.read(request.getfixturevalue("cluster").endpoints))
    yield backend
    await backend.close()


@pytest.fixture
def anna(backend: Backend, name: str) -> Caller:
    return Caller(backend, name, "anna")


@pytest.fixture
def ben(backend: Backend, name: str) -> Caller:
    return Caller(backend, name, "ben")


async def start_waiter(caller: Caller, terms: Terms = LOCK, attempt: Attempt | None = None) -> asyncio.Task[Outcome]:
    """Start a waiting acquire, and return its task once the waiter is in the queue."""

    async def queued() -> int:
        return [w.owner for w in (await caller.backend.get(caller.name, 100)).line].count(caller.owner)

    before = await queued()
    task = asyncio.create_task(caller.acquire(terms, wait=LONG_WAIT, attempt=attempt))
    await until(f"{caller.owner} is in the queue", queued, lambda now: now > before)
    return task


async def test_exclusive_lock_has_one_holder(backend: Backend, anna: Caller, ben: Caller) -> None:
    outcome = await anna.acquire()
    hold, token = outcome.hold, token_of(outcome)
    assert hold
    assert (hold.name, hold.owner, hold.timeout) == (anna.name, "anna", LONG)
    assert (hold.slots, hold.fence, hold.terms) == ((0,), str(token), Terms())
    assert hold.created_at and hold.expires_at and hold.created_at.utcoffset() == timedelta()
    assert abs(hold.expires_at - hold.created_at - LONG) < timedelta(seconds=1)

    for caller in (ben, anna):  # locks are not reentrant
        refused = await caller.acquire()
        assert refused.status is Status.OWNED_BY_SOMEONE_ELSE and refused.hold and refused.waiting == 0
        assert (refused.hold.token, refused.hold.owner, refused.hold.timeout) == (token, "anna", LONG)
        assert refused.hold.created_at == hold.created_at and refused.hold.updated_at
    await backend.release(anna.name, token)
    assert await ben.hold() > token


async def test_tokens_increase_across_names(anna: Caller, ben: Caller) -> None:
    tokens = [await caller.hold(name=f"{caller.name}/{caller.owner}{i}") for i in range(3) for caller in (anna, ben)]
    assert tokens == sorted(set(tokens))


async def test_released_token_raises_not_held(backend: Backend, anna: Caller, ben: Caller) -> None:
    token = await anna.hold()
    await backend.release(anna.name, token)
    for free in (True, False):
        for call in (backend.renew, backend.release, backend.force_release):
            with pytest.raises(NotHeld):
                await call(anna.name, token)
        if free:
            await ben.hold()


async def test_expired_lock_is_reclaimed_only_by_an_acquire(backend: Backend, anna: Caller, ben: Caller) -> None:
    token = await anna.hold(timeout=SHORT)
    await asyncio.sleep(2 * SHORT.total_seconds())
    hold = await backend.renew(anna.name, token)  # expired, but not reclaimed yet
    assert hold.expires_at and hold.token == token

    outcome = await ben.try_until_free()
    assert outcome.status is Status.FORCED_RELEASED and outcome.hold and outcome.hold.token == token
    assert (await backend.get(anna.name, 0)).holding == 0
    await ben.hold()


async def test_get_reports_expiry_and_permit_usage(backend: Backend, anna: Caller, ben: Caller) -> None:
    async def get() -> Semaphore:
        return await backend.get(anna.name, 0)

    empty = await get()
    assert empty == Semaphore(anna.name) and empty.free and empty.expires_in is None
    token = await anna.hold()
    mutex = await get()
    assert (mutex.free, mutex.permits_in_use, mutex.permit_limit) == (False, 0, 0)
    await backend.release(anna.name, token)

    token = await anna.hold(Terms(permits=4, weight=2))
    await ben.hold(Terms(permits=5), timeout=SHORT)
    pool = await until("ben expires", get, lambda s: s.holders[1].expired)
    assert (pool.free, pool.permits_in_use, pool.permit_limit, pool.holders[0].expired) == (False, 3, 4, False)
    assert pool.expires_in and LONG / 2 < pool.expires_in <= LONG
    assert await backend.locked(anna.name)
    (listed,), _ = await backend.list(anna.name, "", 0)
    assert (listed.free, listed.permits_in_use, listed.holders[1].expired) == (None, 3, True)

    await backend.release(anna.name, token)
    left = await get()
    assert (left.free, left.holding, left.expires_in) == (True, 1, timedelta())
    assert not await backend.locked(anna.name)
    assert (await anna.acquire()).status is Status.FORCED_RELEASED


async def test_lock_is_not_free_during_minimum_hold_time(backend: Backend, anna: Caller) -> None:
    await backend.release(anna.name, await anna.hold(Terms(at_least=LONG), timeout=SHORT))
    await asyncio.sleep(2 * SHORT.total_seconds())
    kept = await backend.get(anna.name, 0)
    assert kept.free is False and not kept.holders[0].expired and await backend.locked(anna.name)


async def test_waiter_acquires_an_expired_lock(anna: Caller, ben: Caller) -> None:
    await anna.hold(timeout=SHORT)
    token_of(await ben.acquire(wait=LONG_WAIT))


async def test_renew_restarts_the_ttl(backend: Backend, anna: Caller) -> None:
    outcome = await anna.acquire()
    token = token_of(outcome)
    assert outcome.hold and outcome.hold.expires_at
    last: datetime = outcome.hold.expires_at

    async def renew() -> datetime | None:
        return (await backend.renew(anna.name, token)).expires_at

    await until("a later expiry", renew, lambda end: end is not None and end > last)


async def test_attempt_is_idempotent(backend: Backend, anna: Caller, ben: Caller) -> None:
    attempt = anna.attempt()
    token = token_of(await anna.acquire(attempt=attempt))
    again = Attempt(attempt.client, attempt.number, attempt.lowest_open, retry=True)
    for wait in (NO_WAIT, LONG_WAIT):
        assert token_of(await anna.acquire(attempt=again, wait=wait)) == token
    await backend.undo(anna.name, attempt)
    await backend.undo(anna.name, attempt)
    for wait in (NO_WAIT, LONG_WAIT):
        with pytest.raises(NotHeld):
            await anna.acquire(attempt=again, wait=wait)
    await ben.hold()


async def test_attempt_undone_before_it_arrives_is_never_granted(backend: Backend, anna: Caller) -> None:
    attempt = anna.attempt()
    await backend.undo(anna.name, attempt)
    assert (await anna.acquire(attempt=attempt)).status is Status.RELEASED_IN_THE_MEAN_TIME
    with pytest.raises(NotHeld):
        await anna.acquire(attempt=attempt, wait=LONG_WAIT)
    assert (await backend.get(anna.name, 0)).holding == 0


async def test_rejected_attempt_is_never_granted(backend: Backend, anna: Caller, ben: Caller) -> None:
    token, attempt = await anna.hold(), ben.attempt()
    assert (await ben.acquire(attempt=attempt)).status is Status.OWNED_BY_SOMEONE_ELSE
    assert (await ben.acquire(attempt=attempt)).status is Status.OWNED_BY_SOMEONE_ELSE
    await backend.release(anna.name, token)
    assert (await ben.acquire(attempt=attempt)).status is Status.RELEASED_IN_THE_MEAN_TIME
    token_of(await ben.acquire())


async def test_queue_is_fifo(backend: Backend, anna: Caller, ben: Caller) -> None:
    token = await anna.hold()
    carl = Caller(backend, anna.name, "carl")
    second, third = await start_waiter(ben), await start_waiter(carl)
    semaphore = await backend.get(anna.name, 10)
    assert [(w.position, w.owner) for w in semaphore.line] == [(1, "ben"), (2, "carl")]
    assert (await anna.acquire()).waiting == semaphore.waiting == 2

    await backend.release(anna.name, token)
    token = token_of(await second)
    assert (await anna.acquire()).status is Status.OWNED_BY_SOMEONE_ELSE
    assert not third.done()
    await backend.force_release(anna.name, token)
    assert token_of(await third) > token


async def test_queue_position_is_kept_between_calls(backend: Backend, anna: Caller, ben: Caller) -> None:
    token, attempt = await anna.hold(), ben.attempt()
    refused = await ben.acquire(wait=SHORT_WAIT, attempt=attempt)
    assert refused.status is Status.OWNED_BY_SOMEONE_ELSE and refused.hold and refused.hold.token == token
    behind = await start_waiter(Caller(backend, anna.name, "carl"))
    await backend.release(anna.name, token)
    token = token_of(await ben.acquire(wait=LONG_WAIT, attempt=attempt))
    await backend.release(anna.name, token)
    token_of(await behind)


async def test_retried_wait_returns_when_the_wait_ends(anna: Caller, ben: Caller) -> None:
    """The retry reports the holder, as a first request would."""
    token, attempt = await anna.hold(), replace(ben.attempt(), retry=True)
    async with asyncio.timeout(9):  # below the time limit of a call that gets no response
        refused = await ben.acquire(wait=SHORT_WAIT, attempt=attempt)
    assert refused.status is Status.OWNED_BY_SOMEONE_ELSE and refused.hold and refused.hold.token == token


async def test_undo_removes_a_waiter_from_the_queue(backend: Backend, anna: Caller, ben: Caller) -> None:
    token, attempt = await anna.hold(), ben.attempt()
    abandoned = await start_waiter(ben, attempt=attempt)
    behind = await start_waiter(Caller(backend, anna.name, "carl"))
    abandoned.cancel()
    await backend.undo(anna.name, attempt)
    await backend.release(anna.name, token)
    token_of(await behind)


async def test_large_pool_shares_the_newest_fence(backend: Backend, anna: Caller) -> None:
    holds = [hold for _ in range(102) if (hold := (await anna.acquire(READER)).hold)]
    tokens = [hold.token for hold in holds]
    assert holds[101].fence == holds[100].fence == ",".join(map(str, tokens[100::-1]))
    await backend.release(anna.name, tokens[0])
    late = (await anna.acquire(READER)).hold
    assert late and late.fence == ",".join(map(str, [late.token, *tokens[100:0:-1]]))


async def test_permits_and_slots(backend: Backend, anna: Caller) -> None:
    three = Terms(permits=3)
    first = (await anna.acquire(Terms(permits=3, weight=2))).hold
    second = (await anna.acquire(three)).hold
    assert first and second
    assert (first.slots, second.slots) == ((0, 1), (2,))
    assert (first.fence, second.fence) == (str(first.token), f"{second.token},{first.token}")
    assert (await backend.get(anna.name, 0)).holding == 2
    assert (await anna.acquire(Terms(permits=10))).status is Status.OWNED_BY_SOMEONE_ELSE  # the smallest limit applies
    await backend.release(anna.name, first.token)
    third = (await anna.acquire(three)).hold
    assert third and third.slots == (0,) and third.terms == three
    assert [h.terms for h in (await backend.get(anna.name, 0)).holders] == [three, three]


async def test_readers_share_and_do_not_overtake_a_writer(backend: Backend, anna: Caller, ben: Caller) -> None:
    readers = [await anna.hold(READER) for _ in range(3)]
    assert [h.slots for h in (await backend.get(anna.name, 0)).holders] == [()] * 3
    writer = await start_waiter(ben)
    assert (await anna.acquire(READER)).status is Status.OWNED_BY_SOMEONE_ELSE  # it would overtake the writer
    late = [await start_waiter(anna, READER) for _ in range(2)]
    for token in readers:
        assert not writer.done()
        await backend.release(anna.name, token)
    await backend.release(anna.name, token_of(await writer))
    assert len({token_of(outcome) for outcome in await asyncio.gather(*late)}) == 2


async def test_expired_holder_is_kept_if_eviction_admits_no_request(
    backend: Backend, anna: Caller, ben: Caller
) -> None:
    await anna.hold(READER)
    expired = await anna.hold(READER, timeout=SHORT)
    await asyncio.sleep(2 * SHORT.total_seconds())
    assert (await ben.acquire()).status is Status.OWNED_BY_SOMEONE_ELSE
    await ben.hold(READER)
    await backend.renew(anna.name, expired)


async def test_acquire_evicts_only_as_many_expired_holders_as_needed(
    backend: Backend, anna: Caller, ben: Caller
) -> None:
    two = Terms(permits=2)
    first, second = [await anna.hold(two, timeout=SHORT) for _ in range(2)]
    await asyncio.sleep(2 * SHORT.total_seconds())
    outcome = await ben.acquire(two)
    assert outcome.status is Status.FORCED_RELEASED and outcome.hold and outcome.hold.token == first
    await ben.hold(two)
    await backend.renew(anna.name, second)


async def test_refusal_reports_an_active_holder_before_a_released_one(
    backend: Backend, anna: Caller, ben: Caller
) -> None:
    token = await anna.hold(Terms(permits=2, at_least=LONG))
    await ben.hold(Terms(permits=2))
    await backend.release(anna.name, token)
    refused = await anna.acquire()
    assert refused.hold and refused.hold.owner == "ben"


async def test_minimum_hold_time_outlasts_release(backend: Backend, anna: Caller, ben: Caller) -> None:
    token = await anna.hold(Terms(at_least=timedelta(seconds=2)), timeout=SHORT)
    for _ in range(2):
        await backend.release(anna.name, token)
    with pytest.raises(NotHeld):
        await backend.renew(anna.name, token)
    assert (await ben.acquire()).status is Status.OWNED_BY_SOMEONE_ELSE
    token_of(await ben.try_until_free())


async def test_force_release_returns_the_holder(backend: Backend, anna: Caller) -> None:
    token = await anna.hold()
    hold = await backend.force_release(anna.name, token)
    assert (hold.name, hold.owner, hold.token, hold.timeout) == (anna.name, "anna", token, LONG)
    assert await backend.get(anna.name, 0) == Semaphore(anna.name)


async def test_list_returns_held_names_in_order(backend: Backend, anna: Caller) -> None:
    for letter in "bca":
        await anna.hold(name=f"{anna.name}/{letter}")
    await backend.release(f"{anna.name}/c", (await backend.get(f"{anna.name}/c", 0)).holders[0].token)
    page, after = await backend.list(f"{anna.name}/", "", 0)
    assert ([s.name[-1] for s in page], after) == (["a", "b"], "")
    page, _ = await backend.list(f"{anna.name}/", f"{anna.name}/a", 0)
    assert [s.name[-1] for s in page] == ["b"] and page[0].holders[0].owner == "anna"


async def test_watch_reports_holders_waiters_and_forced_releases(backend: Backend, anna: Caller, ben: Caller) -> None:
    token = await anna.hold()
    changes = backend.watch(anna.name)
    known: dict[str, Semaphore] = {}
    ended: list[EndedHold] = []

    async def watch_until(condition: Callable[[], bool]) -> None:
        async with asyncio.timeout(30):
            while not condition():
                change = await anext(changes)
                if change.restart:
                    known.clear()
                known.update({s.name: s for s in change.semaphores})
                ended.extend(change.ended)

    await watch_until(lambda: anna.name in known)
    assert known[anna.name].holders[0].token == token
    waiting = await start_waiter(ben)
    await watch_until(lambda: [w.owner for w in known[anna.name].line] == ["ben"])
    await backend.force_release(anna.name, token)
    await watch_until(lambda: bool(ended))
    assert [(e.name, e.owner, e.token, e.forced) for e in ended] == [(anna.name, "anna", token, True)]
    await backend.release(anna.name, token_of(await waiting))
    await watch_until(lambda: known[anna.name].holding == 0)


@pytest.mark.parametrize(
    ("field", "invalid_call"),
    [
        ("name", lambda c: c.acquire(name="a\n")),
        ("name", lambda c: c.acquire(name="ä" * 257)),
        ("owner", lambda c: Caller(c.backend, c.name, "o" * 257).acquire()),
        ("timeout", lambda c: c.acquire(timeout=timedelta(milliseconds=99))),
        ("timeout", lambda c: c.acquire(timeout=timedelta(days=8))),
        ("permits", lambda c: c.acquire(Terms(permits=10_001))),
        ("permits", lambda c: c.acquire(Terms(permits=-1))),
        ("weight", lambda c: c.acquire(Terms(permits=2, weight=3))),
        ("at.?least", lambda c: c.acquire(Terms(at_least=timedelta(days=8)))),
        ("token", lambda c: c.backend.release(c.name, 0)),
        ("lowest", lambda c: c.acquire(attempt=Attempt("random", 1, 2))),
        ("lowest", lambda c: c.acquire(attempt=Attempt("random", 2000, 2))),
    ],
    ids=lambda _: "",  # the lock's name includes the ID, and the message must not match through it
)
async def test_invalid_request_is_rejected(
    anna: Caller, field: str, invalid_call: Callable[[Caller], Coroutine[Any, Any, object]]
) -> None:
    with pytest.raises(InvalidRequest, match=field):
        await invalid_call(anna)
    assert (await anna.backend.get(anna.name, 0)).holding == 0


async def test_locked_ignores_an_expired_lock(backend: Backend, anna: Caller) -> None:
    assert not await backend.locked(anna.name)
    token = await anna.hold()
    assert await backend.locked(anna.name)
    await backend.release(anna.name, token)
    await anna.hold(timeout=SHORT)
    await until("the lock has expired", lambda: backend.locked(anna.name), lambda locked: not locked)
    assert (await backend.get(anna.name, 0)).holding == 1


async def test_undo_ends_a_minimum_hold_time_after_later_attempts(backend: Backend, anna: Caller) -> None:
    attempt = anna.attempt()
    token_of(await anna.acquire(Terms(at_least=LONG), attempt=attempt))
    await anna.hold(name=anna.name + "/later")  # raises the lowest open number
    await backend.undo(anna.name, attempt)
    assert (await backend.get(anna.name, 0)).holding == 0


async def test_status_names_the_leader(backend: Backend) -> None:
    status = await until("a leader", backend.status, lambda status: status.leader is not None)
    assert status.cluster_id and status.leader in status.nodes and status.leader.state == "leader"


async def test_maximum_ends_renewals_but_not_the_lease(backend: Backend, anna: Caller, ben: Caller) -> None:
    hold = (await anna.acquire(Terms(at_most=SHORT))).hold
    assert hold and hold.cutoff and hold.cutoff.reason == "maximum" and hold.cutoff.renewable_for <= SHORT
    with pytest.raises(RenewalRejected) as rejected:
        await until("a renewal is rejected", lambda: backend.renew(anna.name, hold.token), lambda _: False)
    assert rejected.value.reason == "maximum"
    assert (await ben.acquire()).status is Status.OWNED_BY_SOMEONE_ELSE
    assert await backend.release(anna.name, hold.token)


async def test_revocation_ends_renewals_after_its_grace_period(backend: Backend, anna: Caller, ben: Caller) -> None:
    token = await anna.hold()
    revoked = await backend.revoke(anna.name, token, LONG)
    assert revoked.cutoff and (revoked.owner, revoked.cutoff.reason) == ("anna", "revoked")
    assert (await backend.renew(anna.name, token)).cutoff == revoked.cutoff
    assert (await backend.get(anna.name, 0)).holders[0].cutoff == revoked.cutoff
    await backend.revoke(anna.name, token, NO_WAIT)
    await backend.revoke(anna.name, token, LONG)  # a cutoff is never postponed
    with pytest.raises(RenewalRejected, match="revoked"):
        await backend.renew(anna.name, token)
    assert (await ben.acquire()).status is Status.OWNED_BY_SOMEONE_ELSE
    await backend.release(anna.name, token)
    with pytest.raises(NotHeld):
        await backend.revoke(anna.name, token, NO_WAIT)


async def test_revoked_lock_is_reclaimed_at_its_deadline(backend: Backend, anna: Caller) -> None:
    await backend.revoke(anna.name, await anna.hold(timeout=SHORT), NO_WAIT)
    await until("the lock is gone", lambda: backend.get(anna.name, 0), lambda s: not s.holders)


async def test_multi_lock_takes_all_names_or_none(backend: Backend, anna: Caller, ben: Caller) -> None:
    a, b = anna.name, f"{anna.name}/b"
    terms, blocker = Terms(also=(Part(b, permits=3, weight=2),)), await ben.hold(name=b)
    refused = (await anna.acquire(terms)).hold
    assert refused and (refused.name, refused.owner) == (b, "ben") and not await backend.locked(a)
    await backend.release(b, blocker)

    hold = (await anna.acquire(terms)).hold
    assert hold and [(p.name, p.slots) for p in hold.parts] == [(a, (0,)), (b, (0, 1))]
    renewed = await backend.renew(b, hold.token)
    assert (renewed.slots, renewed.fence, renewed.also) == ((0, 1), hold.also[0].fence, hold.parts[:1])
    seen = (await backend.get(b, 0)).holders[0]
    assert (seen.token, seen.terms) == (hold.token, Terms(3, 2, also=(Part(a),)))
    await backend.release(b, hold.token)
    assert not await backend.locked(a)


async def test_older_multi_lock_rolls_back_a_later_reservation(backend: Backend, anna: Caller, ben: Caller) -> None:
    a, b, gate = (f"{anna.name}/{suffix}" for suffix in ("a", "b", "gate"))

    async def waiting_for(name: str) -> list[tuple[str, str]]:
        return [(r.owner, r.waiting_for) for r in (await backend.get(name, 0)).reservations]

    closed = await ben.hold(name=gate)
    older = asyncio.create_task(anna.acquire(Terms(also=(Part(gate), Part(b))), name=a, wait=LONG_WAIT))
    await until("anna has reserved a", lambda: waiting_for(a), [("anna", gate)].__eq__)
    later = asyncio.create_task(ben.acquire(Terms(also=(Part(a),)), name=b, wait=LONG_WAIT))
    await until("ben has reserved b", lambda: waiting_for(b), [("ben", a)].__eq__)

    state = await backend.get(a, 1)
    assert (state.holding, state.reserved, state.free, state.line[0].names) == (0, 1, False, 2)
    assert [(s.name, s.reserved) for s in (await backend.list(f"{anna.name}/", "", 0))[0]] == [
        (a, 1),
        (b, 1),
        (gate, 0),
    ]
    watch = backend.watch(b)
    assert [r.owner for s in (await anext(watch)).semaphores for r in s.reservations] == ["ben"]
    await watch.aclose()
    refused = (await anna.acquire(name=b)).hold
    assert refused and (refused.owner, refused.token, refused.waiting_for) == ("ben", 0, a)

    await backend.release(gate, closed)
    token = token_of(await older)
    assert [w.owner for w in (await backend.get(b, 1)).line] == ["ben"]
    await backend.release(a, token)
    await backend.release(a, token_of(await later))


async def test_undo_frees_reservations(backend: Backend, anna: Caller, ben: Caller) -> None:
    b, attempt = f"{anna.name}/b", anna.attempt()
    await ben.hold(name=b)
    await anna.acquire(Terms(also=(Part(b),)), wait=SHORT, attempt=attempt)
    waiter = await start_waiter(ben)
    await backend.undo(anna.name, attempt)
    token_of(await waiter)
    assert not (await backend.get(b, 0)).waiting


async def test_waiting_multi_lock_reclaims_expired_locks(anna: Caller, ben: Caller) -> None:
    b, c = f"{anna.name}/b", f"{anna.name}/c"
    await ben.hold(Terms(also=(Part(b),)), name=c, timeout=SHORT)
    token_of(await anna.acquire(Terms(also=(Part(b),)), wait=LONG_WAIT))
    await anna.hold(name=c)


@pytest.mark.parametrize("names", [["x", "x"], [str(i) for i in range(32)], [c * 500 for c in "vwxyz"], [""]])
async def test_invalid_multi_lock_reserves_nothing(backend: Backend, anna: Caller, names: list[str]) -> None:
    with pytest.raises(InvalidRequest, match="also"):
        await anna.acquire(Terms(also=tuple(map(Part, names))), wait=SHORT)
    assert not await backend.locked(anna.name)
