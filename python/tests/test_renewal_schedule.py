"""When renewals start: at the interval, early in a batch, soon after a failure, and in time after a direct try."""

import asyncio
from datetime import timedelta
from functools import partial

import pytest
from support import Network, cut, no_fault
from virtual import FakeNode, connected, in_virtual_time, now, success

import semanode
from semanode._backend import Attempt, Backend, DirectTry, Outcome, Request
from semanode._leases._deadline import Deadline
from semanode._leases._lease import Lease
from semanode._leases._session import Session
from semanode._model import Hold, Status


@pytest.mark.parametrize("ttl", [0.6, 30, 600])
@in_virtual_time
async def test_renewals_start_every_third_of_the_ttl(ttl: float) -> None:
    node = FakeNode(lambda *_: success(0.05))
    async with connected(node) as backend, semanode.Client(backend=backend).lock("a", ttl=ttl):
        await asyncio.sleep(1.1 * ttl)
    assert node.times("touch") == pytest.approx([ttl / 3, 2 * ttl / 3, ttl])


@in_virtual_time
async def test_renewals_of_many_locks_start_together_and_never_late() -> None:
    """With more than 16 locks, renewals start up to 1% of the TTL early.

    Motivation: they can then share batches and timers.
    """
    ttl, count = 30, 100
    acquired: dict[str, float] = {}
    renewed: dict[str, float] = {}

    def reply(operation: str, fields: dict[str, str]) -> tuple[float, int, object]:
        if operation == "acquire":
            acquired[fields["name"]] = now()
        if operation == "touch":
            renewed[fields["name"]] = now()
        return success(0)

    async def hold(number: int) -> None:
        await asyncio.sleep(number / count)
        async with client.lock(str(number), ttl=ttl):
            await asyncio.sleep(ttl / 2)

    async with connected(FakeNode(reply, leader="self")) as backend:
        client = semanode.Client(backend=backend)
        await asyncio.gather(*map(hold, range(count)))
    intervals = [renewed[name] - acquired[name] for name in acquired]
    assert min(intervals) >= ttl / 3 - ttl / 100
    assert max(intervals) <= ttl / 3 + 1e-6
    assert len({round(at, 3) for at in renewed.values()}) < count / 4


@in_virtual_time
async def test_failed_renewal_is_repeated_before_the_next_interval(network: Network, client: semanode.Client) -> None:
    async with client.lock("a", ttl=30):
        network.before = cut("renew")
        await asyncio.sleep(25)
        network.before = no_fault
        await asyncio.sleep(10)


class SlowFastPath:
    """Grants every lock after `delay` seconds of virtual time."""

    def __init__(self, delay: float = 0) -> None:
        self.delay = delay
        self.tries = 0

    def ready(self) -> bool:
        return True

    def try_acquire(self, request: Request, attempt: Attempt, tried: DirectTry) -> Outcome:
        self.tries += 1
        if self.delay:
            asyncio.get_running_loop()._now += self.delay
        return Outcome(Status.ACQUIRED, Hold(request.name, request.owner, 7, request.ttl))

    def try_release(self, name: str, token: int, tried: DirectTry) -> bool:
        return False


def blocking_lease(backend: Backend, fast_path: SlowFastPath, ttl: float) -> Lease:
    session = Session(backend, fast_path)
    request = Request("a", "me", timedelta(seconds=ttl))
    tried = DirectTry()
    return Lease(session, request, partial(session.acquire, request, Deadline.after(0), tried), tried=tried)


@pytest.mark.parametrize("ttl", [1, 1.2, 4, 30])
@pytest.mark.parametrize("delay", [0, 0.099], ids=["fast", "slow"])
@in_virtual_time
async def test_first_renewal_after_a_direct_try_is_on_time(ttl: float, delay: float) -> None:
    """The I/O thread takes over a direct lock only after a tenth of its TTL, or 0.5 s if that is less.

    Motivation: most blocks end earlier, and need no second thread.
    """
    node = FakeNode(lambda *_: success(0))
    async with connected(node) as backend:
        lease = blocking_lease(backend, SlowFastPath(delay * ttl), ttl)
        lease.acquire_blocking()
        await asyncio.sleep(ttl / 2)
        await lease.release()
    assert node.times("touch") == pytest.approx([ttl / 3])


@in_virtual_time
async def test_late_grant_of_a_direct_try_is_handed_to_the_io_thread(network: Network) -> None:
    session = Session(network, SlowFastPath(delay=0.11))
    request = Request("a", "me", timedelta(seconds=1))
    tried = DirectTry()
    assert session.try_directly(request, tried) is None
    grant = await session.acquire(request, Deadline.after(None), tried)
    assert (grant.hold.token, grant.since) == (7, 0)
    assert not network.attempts


def test_ttl_that_is_too_short_for_a_deferred_renewal_gets_no_direct_try(network: Network) -> None:
    """A TTL under 1 s gets no direct try.

    Motivation: the deferred takeover could delay the first renewal.
    """
    fast_path = SlowFastPath()
    lease = blocking_lease(network, fast_path, ttl=0.99)
    lease.acquire_blocking()
    lease.abandon().wait()
    assert fast_path.tries == 0
