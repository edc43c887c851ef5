"""Each form of an acquire's requests, in the case for which it exists."""

import asyncio
from datetime import timedelta
from typing import Any

import pytest
from support import Network
from virtual import in_virtual_time, now

import semanode
from semanode._backend import CALL_TIME, Attempt, DirectTry, Outcome, Request
from semanode._leases._deadline import Deadline
from semanode._leases._session import Session
from semanode._model import Status
from semanode._runtime._timeouts import BUSY_TIME, MAX_WAIT_PER_REQUEST, POLL_INTERVAL, SHORT_WAIT

ROUND_TRIP = 0.01


class Recording(Network):
    """Records the wait of each acquire that its client sends."""

    short_wait = SHORT_WAIT

    def __init__(self) -> None:
        super().__init__()
        self.client = semanode.Client(backend=self)
        self.waits: list[float] = []
        self.before = lambda _: asyncio.sleep(ROUND_TRIP)

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        self.waits.append(wait)
        return await super().acquire(request, attempt, wait)

    async def occupy(self, name: str) -> None:
        """Hold a name for another process, until `lose` frees it."""
        await super().acquire(Request(name, "other", timedelta(days=1)), Attempt(name, 1, 1))

    async def use(self, name: str = "a", **options: Any) -> None:
        async with self.client.lock(name, **options):
            pass

    async def start(self, count: int, **options: Any) -> asyncio.Future[list[None]]:
        """Start waiters for a name that another process holds."""
        await self.occupy("a")
        return asyncio.gather(*(self.use(**options) for _ in range(count)))


@in_virtual_time
async def test_ordinary_acquire_is_a_series_of_long_waits() -> None:
    """An ordinary acquire sends long waits of up to 20 s.

    Motivation: a standby needs few requests, and proxies do not time out.
    """
    cluster = Recording()
    waiter = await cluster.start(1)
    await asyncio.sleep(1.5 * MAX_WAIT_PER_REQUEST)
    cluster.lose("a")
    await waiter
    assert cluster.waits == [MAX_WAIT_PER_REQUEST] * 2


@in_virtual_time
async def test_waiter_without_a_connection_tries_and_then_polls_with_one_attempt() -> None:
    """A waiter without a connection polls with short waits.

    Motivation: there are more busy names than open files.
    """
    cluster = Recording()
    cluster.limits.max_waits = 0
    waiter = await cluster.start(1)
    await asyncio.sleep(3.5 * POLL_INTERVAL)
    assert cluster.waits == [0] + [SHORT_WAIT] * 4
    assert len({attempt.number for attempt in cluster.attempts[-4:]}) == 1
    cluster.lose("a")
    await waiter


@in_virtual_time
async def test_free_lock_does_not_wait_for_the_polls_of_other_names() -> None:
    """A waiter without a connection first makes a try.

    Motivation: a free lock must not wait for the polls of other names.
    """
    cluster = Recording()
    cluster.limits.max_waits = 0
    cluster.limits.polls = asyncio.Semaphore(0)
    await cluster.use(wait=5)
    assert now() < 2 * ROUND_TRIP


@in_virtual_time
async def test_acquire_in_a_burst_begins_with_a_try() -> None:
    """During a burst, an acquire first makes a try.

    Motivation: tries can share a batch, and waits cannot.
    """
    cluster = Recording()
    cluster.limits.note_batch(100)
    await cluster.use()
    await asyncio.sleep(10)
    await cluster.use()
    assert cluster.waits == [0, MAX_WAIT_PER_REQUEST]


@in_virtual_time
async def test_waits_that_end_in_the_local_queue_share_one_try() -> None:
    """Waits that end in the local queue share one last try.

    Motivation: only the cluster can name the holder, and many waits can end at once.
    """
    cluster = Recording()
    cluster.limits.max_waits = 2  # only the first waiter joins the cluster's queue
    first = await cluster.start(1)
    await asyncio.sleep(1)
    errors = await asyncio.gather(*(cluster.use(wait=1) for _ in range(20)), return_exceptions=True)
    assert [error.holder.owner for error in errors] == ["other"] * 20
    assert cluster.waits.count(0) == 1
    cluster.lose("a")
    await first


@in_virtual_time
async def test_shared_waiters_join_concurrently() -> None:
    """Consecutive shared waiters join concurrently.

    Motivation: they are granted together, so their order does not matter.
    """
    cluster = Recording()
    waiters = await cluster.start(10, shared=True)
    await asyncio.sleep(1.5 * ROUND_TRIP)
    assert (await cluster.get("a", 0)).waiting == 10
    cluster.lose("a")
    await waiters


@in_virtual_time
async def test_unfinished_direct_try_does_not_wait_in_the_local_queue() -> None:
    """An unfinished direct try skips the local queue.

    Motivation: it may hold the lock, so that the waiter ahead of it could never leave that queue.
    """
    cluster = Recording()
    cluster.limits.max_waits = 2
    session = cluster.client._session()
    request = Request("a", "me", timedelta(days=1))
    tried = DirectTry(maybe_applied=True, attempt=session.attempts.begin())
    await cluster.acquire(request, tried.attempt)
    waiter = asyncio.create_task(cluster.use())
    await asyncio.sleep(1)
    await session.acquire(request, Deadline.after(5), tried)
    assert now() < 2
    cluster.lose("a")
    await waiter


@in_virtual_time
async def test_name_that_was_just_refused_gets_no_direct_try() -> None:
    """A name gets no direct try for 1 s after a refusal.

    Motivation: on a busy lock, the try would only add a request.
    """
    names = []

    class Refusing:
        def ready(self) -> bool:
            return True

        def try_acquire(self, request: Request, *_: object) -> Outcome:
            names.append(request.name)
            return Outcome(Status.OWNED_BY_SOMEONE_ELSE)

    session = Session(Network(), Refusing())
    for pause, name in (0, "a"), (BUSY_TIME / 2, "a"), (BUSY_TIME, "a"), (0, "b"):
        await asyncio.sleep(pause)
        session.try_directly(Request(name, "me", timedelta(seconds=30)), DirectTry())
    assert names == ["a", "a", "b"]


@in_virtual_time
async def test_confirmation_that_an_outage_has_delayed_is_repeated() -> None:
    """The renewal that confirms a grant is repeated once if its lease has already ended.

    Motivation: an outage has delayed the response.
    """
    cluster = Recording()
    grant, renewals = [2], [3.5, 3.5, 3.5]  # the delays of the first responses; each renewal takes more than the TTL
    delays = iter(grant + renewals)
    cluster.after = lambda _: asyncio.sleep(next(delays, 0))
    async with cluster.client.lock("a", ttl=3) as lock:
        assert now() > 5.5
        lock.check()


@in_virtual_time
async def test_acquire_fails_if_its_grants_always_expire_before_they_arrive() -> None:
    """An acquire fails after three grants that expired in transit.

    Motivation: the TTL is shorter than the response time.
    """
    cluster = Recording()

    async def expire(_: str) -> None:
        await asyncio.sleep(2)
        cluster.lose("a")

    cluster.after = expire
    with pytest.raises(semanode.Unavailable, match="use a longer TTL"):
        await cluster.use(ttl=1, wait=60)
    assert len(cluster.waits) == 3
