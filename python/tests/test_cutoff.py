"""A maximum hold time or a revocation stops the work, and never lets two clients hold the lock."""

import asyncio
import queue
from datetime import timedelta

import pytest
from scripted import ScriptedNode
from support import PATIENCE, Network, eventually, held_elsewhere, on_io_thread, wait_until

import semanode
from semanode._runtime import _clock
from semanode.testing import FakeCluster

HOUR = timedelta(hours=1)


@pytest.fixture
def skip_time(monkeypatch: pytest.MonkeyPatch):
    """Return a function that moves the lease clock forward, but not the cluster's."""
    real, skipped = _clock.now, [0.0]
    monkeypatch.setattr(_clock, "now", lambda: real() + sum(skipped))
    return skipped.append


async def test_maximum_cancels_the_block_and_releases_after_it(network: Network, client: semanode.Client) -> None:
    with pytest.raises(semanode.LockRevoked, match="maximum hold time") as stopped:
        async with client.lock("a", ttl=HOUR, at_most=0.2):
            try:
                await asyncio.sleep(PATIENCE)
            finally:
                await asyncio.sleep(0.05)
                assert not network.free("a")
    assert stopped.value.reason == "maximum" and isinstance(stopped.value, semanode.LockLost)
    assert network.free("a")


def test_check_reads_the_clock_for_the_maximum(client: semanode.Client, skip_time) -> None:
    errors: queue.Queue[semanode.LockLost] = queue.Queue()
    with pytest.raises(semanode.LockRevoked), client.lock("a", ttl=HOUR, at_most=600, on_lost=errors.put) as lock:
        skip_time(500)
        lock.check()
        skip_time(100)
        with pytest.raises(semanode.LockRevoked):
            lock.check()
        assert errors.get(timeout=PATIENCE).reason == "maximum"


def test_lease_that_lapses_before_the_maximum_is_a_plain_loss(client: semanode.Client, skip_time) -> None:
    with pytest.raises(semanode.LockLost) as lost, client.lock("a", ttl=100, at_most=600) as lock:
        skip_time(700)
        lock.check()
    assert type(lost.value) is semanode.LockLost


def test_revoked_holder_renews_during_the_grace_period(network: Network, client: semanode.Client, skip_time) -> None:
    with pytest.raises(semanode.LockRevoked, match="was revoked$"), client.lock("a", ttl=HOUR) as lock:
        client.revoke("a", lock.token, grace=HOUR).result()
        skip_time(1300)
        assert lock.lost.wait(PATIENCE)
        renewed = lock.hold.updated_at
        skip_time(1300)
        wait_until(lambda: lock.hold.updated_at != renewed, "another renewal")
    assert network.free("a")


def test_rejected_renewal_keeps_the_lock_until_its_release(
    network: Network, client: semanode.Client, skip_time
) -> None:
    with pytest.raises(semanode.LockRevoked) as stopped, client.lock("a", ttl=HOUR) as lock:
        client.revoke("a", lock.token).result()
        skip_time(1300)
        assert lock.lost.wait(PATIENCE)
        with pytest.raises(semanode.LockHeld, match="revoked, but still held"):
            client.revoke("a", lock.token, wait=0.05).result()
        ended = client.revoke("a", lock.token, wait=None)
        network.state("a")  # the revocation has been sent
    assert stopped.value.reason == "revoked" and not isinstance(stopped.value, semanode.NotHeld)
    assert ended.result().cutoff.reason == "revoked" and network.free("a")


async def test_forced_release_after_a_rejected_renewal_cancels_a_polling_task(
    network: Network, client: semanode.Client, skip_time
) -> None:
    with pytest.raises(semanode.LockRevoked, match="another client may hold it"):
        async with client.lock("a", ttl=HOUR, wind_down=0) as lock:
            client.revoke("a", lock.token).result()
            skip_time(1300)
            assert lock.lost.wait(PATIENCE)  # blocks the loop, so the task reads the loss before it is cancelled
            client.force_release("a", lock.token).result()
            skip_time(1300)
            await asyncio.sleep(PATIENCE)
            pytest.fail("the task has continued after a renewal was due")


def test_rejected_renewal_is_repeated_only_at_the_normal_interval(client: semanode.Client, skip_time) -> None:
    with pytest.raises(semanode.LockRevoked), client.lock("a", ttl=HOUR) as lock:
        client.revoke("a", lock.token).result()
        start = _clock.now()
        skip_time(1300)
        assert lock.lost.wait(PATIENCE)
        renewer = lock._entry().lease._renewer
        assert on_io_thread(renewer.renew_if_due) > start + 2400  # about a third of the TTL after the rejection


def test_error_reports_a_lease_that_ended_after_the_cutoff() -> None:
    fake = FakeCluster()
    with pytest.raises(semanode.LockRevoked, match="lease has ended"), fake.client().lock("a", ttl=60, at_most=600):
        fake.advance(700)


def test_fake_notifies_the_holder_and_keeps_its_lease() -> None:
    fake = FakeCluster()
    client = fake.client()
    lock = held_elsewhere(client, "a", ttl=60, at_most=600)
    fake.advance(500)
    lock.check()
    fake.advance(120)
    assert lock.lost and client.lock("a").locked()
    fake.advance(60)
    assert not client.get("a").result().holders

    with pytest.raises(semanode.LockRevoked), client.lock("b") as lock:
        fake.revoke("b", grace=60)
        assert lock.lost and lock.locked()


def test_revoke_waits_for_the_holder_but_not_for_the_minimum_hold_time(client: semanode.Client) -> None:
    lock = held_elsewhere(client, "a", at_least=HOUR)
    ended = client.revoke("a", lock.token, wait=PATIENCE)
    lock.release()
    assert ended.result().name == "a" and lock.locked()


def test_revoke_waits_for_a_holder_that_get_does_not_list(client: semanode.Client) -> None:
    holders = [held_elsewhere(client, "a", shared=True) for _ in range(101)]
    with pytest.raises(semanode.LockHeld):
        client.revoke("a", holders[-1].token, wait=0.05).result()
    for holder in holders:
        holder.release()


async def test_grant_that_is_cut_off_in_transit_is_undone(network: Network, client: semanode.Client, skip_time) -> None:
    async def delay(call: str) -> None:
        if call == "acquire":
            network.advance(timedelta(seconds=1300))
            skip_time(1300)

    network.after = delay
    with pytest.raises(semanode.LockRevoked, match="maximum"):
        await client.lock("a", ttl=HOUR, at_most=60, at_least=HOUR).acquire_async()
    assert len(network.attempts) == 1 and network.free("a")


async def test_service_applies_the_maximum(network: Network) -> None:
    service = semanode.SemaphoreService(backend=network)
    info = await service.acquire_semaphore_async("a", "anna", HOUR, at_most=60)
    assert info.cutoff.reason == "maximum"
    on_io_thread(lambda: network.advance(timedelta(seconds=60)))
    with pytest.raises(semanode.RenewalRejected):
        await service.touch_semaphore_async("a")
    await service.release_semaphore_async("a")
    with pytest.raises(semanode.LockRevoked):
        await service.isolate_work_async("a", "anna", HOUR, lambda: asyncio.sleep(PATIENCE), at_most=0.05)
    await eventually(lambda: network.free("a"), "the release")


def test_reentry_cannot_shorten_the_maximum(client: semanode.Client) -> None:
    with client.lock("a", reentrant=True, at_most=600):
        with client.lock("a", reentrant=True), client.lock("a", reentrant=True, at_most=600):
            pass
        with pytest.raises(semanode.SelfDeadlock), client.lock("a", reentrant=True, at_most=60):
            pass


@pytest.mark.parametrize("at_most", [0, -1, 1e-9, "1h"])
def test_invalid_maximum_is_rejected(client: semanode.Client, at_most) -> None:
    with pytest.raises(semanode.InvalidRequest, match="at_most"):
        client.lock("a", at_most=at_most)


async def test_acquire_that_the_node_cuts_off_is_undone_and_not_repeated() -> None:
    cut_off = 410, {"error": {"code": "ATTEMPT_FINISHED", "message": "too late", "reason": "revoked"}}
    async with ScriptedNode(cut_off, (200, {"released": True})) as node, semanode.Client(node.address) as client:
        with pytest.raises(semanode.LockRevoked):
            await client.lock("a").acquire_async()
        await eventually(lambda: len(node.requests) == 2, "the undo")
        assert node.requests[1]["head"].startswith("POST /v1/release")
