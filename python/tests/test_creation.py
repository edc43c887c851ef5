"""A cluster that is created again can repeat its tokens. Only the creation time shows that a grant is another one."""

import asyncio
import itertools
import pickle
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from typing import Any

import pytest
from virtual import NEVER, FakeNode, Reply, Template, connected, in_virtual_time

import semanode
from semanode._leases import _renewer

FIRST, SECOND = "2026-03-01T10:00:00.123456789Z", "2026-03-01T10:05:00Z"
CAUSE = "token now belongs to another grant"
TTL = 30
TIMEOUT = timedelta(seconds=TTL)


class Recreated:
    """A node that grants every request with token 7. The grant's creation time is `created`, unless that is None."""

    def __init__(self, created: str | None = FIRST) -> None:
        self.created = created
        self.delays: dict[str, list[float]] = {}
        """The response times of the next requests, by operation."""
        self.extra: dict[str, object] = {}
        self.busy: set[str] = set()
        self.empty = False
        """Renewals find no lock."""
        self.calls: list[tuple[str, dict[str, Any]]] = []
        self.node = FakeNode(self._reply, leader="self")
        self._serial = itertools.count()

    def _reply(self, operation: str, fields: dict[str, Any]) -> Reply:
        self.calls.append((operation, fields))
        name, delays = fields.get("name", "a"), self.delays.get(operation)
        delay = delays.pop(0) if delays else 0
        lock = {"name": name, "owner": "me", "timeout": "30s", "serial": next(self._serial), **self.extra}
        if self.created is not None:
            lock["createdAt"] = self.created
        if operation == "watch":
            return 0, 403, {"error": {"code": "DENIED", "message": "denied"}}
        if operation == "touch" and self.empty:
            return delay, 409, {"error": {"code": "NOT_HELD", "message": "not held"}}
        if operation == "get":
            return delay, 200, {"name": name, "holders": [lock | {"holderToken": "7"}], "holding": 1, "waiting": 0}
        if operation == "acquire" and name in self.busy:
            return delay, 409, {"status": "OWNED_BY_SOMEONE_ELSE", "name": name}
        return delay, 200, Template(lock, status="ACQUIRED", token="7", weight=1)

    def count(self, operation: str) -> int:
        """Return the number of requests that named the token."""
        return sum(1 for called, fields in self.calls if called == operation and fields.get("token") == "7")

    @asynccontextmanager
    async def service(self) -> AsyncIterator[semanode.SemaphoreService]:
        async with connected(self.node) as backend:
            yield semanode.SemaphoreService(backend=backend)

    @asynccontextmanager
    async def client(self) -> AsyncIterator[semanode.Client]:
        async with self.service() as service:
            yield service.client


@pytest.mark.parametrize("later", [SECOND, "2026-03-01T10:00:00.124Z", "2026-03-01T10:00:00.122999999Z"])
@in_virtual_time
async def test_renewal_of_another_grant_is_a_loss(later: str) -> None:
    cluster = Recreated()
    async with cluster.client() as client:
        with pytest.raises(semanode.LockLost, match=CAUSE) as raised:
            async with client.lock("a", ttl=TTL):
                cluster.created = later
                await asyncio.sleep(TTL)
        await asyncio.sleep(TTL)
    assert (cluster.count("touch"), cluster.count("release")) == (1, 0)
    assert type(pickle.loads(pickle.dumps(raised.value))) is semanode.LockLost


@pytest.mark.parametrize(
    ("acquired", "renewed"),
    [
        (FIRST, FIRST),
        (FIRST, "2026-03-01T10:00:00.123Z"),
        ("2026-03-01T10:00:00.999999999Z", "2026-03-01T10:00:00.999Z"),
        ("2026-03-01T10:00:00.100999Z", "2026-03-01T10:00:00.1Z"),
        ("2026-03-01T10:00:00Z", "2026-03-01T11:00:00.000999999+01:00"),
        (FIRST, None),
        (None, FIRST),
        (FIRST, ""),
        (FIRST, "0001-01-01T00:00:00Z"),
        ("1970-01-01T00:00:00Z", FIRST),
    ],
)
@in_virtual_time
async def test_equal_or_absent_creation_time_keeps_the_lock(acquired: str | None, renewed: str | None) -> None:
    cluster = Recreated(acquired)
    async with cluster.client() as client, client.lock("a", ttl=TTL):
        cluster.created = renewed
        await asyncio.sleep(2 * TTL)
    assert cluster.count("release") == 1


@in_virtual_time
async def test_response_without_a_creation_time_does_not_end_the_comparison() -> None:
    cluster = Recreated()
    async with cluster.client() as client:
        with pytest.raises(semanode.LockLost, match=CAUSE):
            async with client.lock("a", ttl=TTL) as lock:
                created_at, cluster.created = lock.hold.created_at, None
                await asyncio.sleep(TTL)
                assert lock.hold.created_at == created_at
                cluster.created = SECOND
                await asyncio.sleep(TTL)


@in_virtual_time
async def test_cutoff_of_another_grant_is_ignored() -> None:
    cluster = Recreated()
    async with cluster.client() as client:
        with pytest.raises(semanode.LockLost, match=CAUSE):
            async with client.lock("a", ttl=TTL):
                cluster.created, cluster.extra = SECOND, {"cutoff": {"reason": "revoked"}}
                await asyncio.sleep(TTL)
    assert cluster.count("release") == 0


@in_virtual_time
async def test_revoked_holder_does_not_release_another_grant() -> None:
    cluster = Recreated()
    async with cluster.client() as client:
        lock = client.lock("a", ttl=TTL)
        await lock.acquire_async()
        cluster.extra = {"cutoff": {"reason": "revoked", "renewableFor": "1h"}}
        await lock.lost.wait_async()
        cluster.created = SECOND
        await asyncio.sleep(TTL)
        with pytest.raises(semanode.LockRevoked):
            await lock.release_async()
    assert (cluster.count("touch"), cluster.count("release")) == (2, 0)


@in_virtual_time
async def test_batched_renewals_are_compared() -> None:
    cluster = Recreated()
    async with cluster.client() as client:
        locks = [client.lock(str(i), ttl=TTL) for i in range(3 * _renewer.MAX_UNBATCHED)]
        for lock in locks:
            await lock.acquire_async()
        cluster.created = SECOND
        await asyncio.sleep(TTL)
        for lock in locks:
            with pytest.raises(semanode.LockLost, match=CAUSE):
                await lock.release_async()
    assert cluster.node.times("batch")
    assert (cluster.count("touch"), cluster.count("release")) == (len(locks), 0)


@in_virtual_time
async def test_release_that_is_queued_behind_the_response_is_not_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recreated()
    async with cluster.client() as client:
        lock = client.lock("a", ttl=TTL)
        await lock.acquire_async()
        lease, backend = lock._entry().lease, client._session().backend
        renew = backend.renew

        async def renew_and_release(*arguments: Any) -> semanode.Hold:
            hold = await renew(*arguments)
            lease.release()  # as the holder's thread would at this moment
            return hold

        monkeypatch.setattr(backend, "renew", renew_and_release)
        cluster.created = SECOND
        await asyncio.sleep(TTL)
        with pytest.raises(semanode.LockLost, match=CAUSE):
            await lock.release_async()
    assert cluster.count("release") == 0


@in_virtual_time
async def test_late_grant_is_acquired_again_if_its_confirmation_reaches_another_grant() -> None:
    cluster = Recreated()
    cluster.delays["acquire"] = [1.5]
    async with cluster.client() as client:
        asyncio.get_running_loop().call_later(1, setattr, cluster, "created", SECOND)
        async with client.lock("a", ttl=3) as lock:
            assert lock.hold.created_at and lock.hold.created_at.minute == 5
            assert len({fields["attempt"] for operation, fields in cluster.calls if operation == "acquire"}) == 2
            assert cluster.count("release") == 0


@pytest.mark.parametrize("empty", [False, True])
@in_virtual_time
async def test_head_of_a_pool_queues_again_without_releasing_another_grant(empty: bool) -> None:
    cluster = Recreated()
    cluster.busy = {"member"}
    async with cluster.client() as client:
        waiter = asyncio.create_task(client.lock("queue", one_of=["member"]).acquire_async())
        await asyncio.sleep(1)
        cluster.created, cluster.empty = SECOND, empty
        while not cluster.count("touch"):
            await asyncio.sleep(0.1)
        cluster.empty = False
        await asyncio.sleep(TTL)
        assert sum(operation == "acquire" and fields["name"] == "queue" for operation, fields in cluster.calls) == 2
        assert cluster.count("release") == 0
        waiter.cancel()
        with suppress(asyncio.CancelledError):
            await waiter
    assert cluster.count("release") == 1


@in_virtual_time
async def test_deadlock_check_reports_the_loss_that_its_renewal_finds() -> None:
    cluster = Recreated()
    reply, denied = cluster.node.reply, (0, 403, {"error": {"code": "DENIED", "message": "denied"}})
    cluster.node.reply = lambda operation, fields: denied if operation == "get" else reply(operation, fields)
    async with cluster.client() as client:
        lock = client.lock("a", ttl=3600)
        await lock.acquire_async()
        cluster.created, cluster.busy = SECOND, {"a"}
        assert not await client.lock("a").acquire_async(blocking=False)
        with pytest.raises(semanode.LockLost, match=CAUSE):
            await lock.release_async()
    assert (cluster.count("touch"), cluster.count("release")) == (1, 0)


@pytest.mark.parametrize("adopted", [False, True])
@in_virtual_time
async def test_service_neither_renews_nor_releases_another_grant(adopted: bool) -> None:
    cluster = Recreated()
    cluster.extra = {"also": [{"name": "b"}]}
    async with cluster.service() as service:
        if adopted:
            service.adopt("a", 7)
        else:
            await service.acquire_semaphore_async("a", "me", TIMEOUT, also=["b"])
        for cluster.created in FIRST, None:
            await service.touch_semaphore_async("a")
        cluster.created = SECOND
        for call in service.touch_semaphore_async, service.touch_semaphore_async, service.release_semaphore_async:
            with pytest.raises(semanode.NotHeld, match=CAUSE):
                await call("a")
        with pytest.raises(semanode.NotHeld):
            await service.release_semaphore_async("b")
        assert (cluster.count("touch"), cluster.count("release")) == (3, 0)

        cluster.extra = {}
        await service.acquire_semaphore_async("a", "me", TIMEOUT)
        await service.touch_semaphore_async("a")
        await service.release_semaphore_async("a")


@in_virtual_time
async def test_lock_that_a_renewal_did_not_find_is_not_released() -> None:
    """The new cluster may grant its token before the release."""
    cluster = Recreated()
    cluster.empty = True
    async with cluster.service() as service:

        async def work() -> None:
            try:
                await asyncio.sleep(NEVER)
            finally:
                with suppress(semanode.NotHeld):
                    await service.release_semaphore_async("a")

        with pytest.raises(semanode.LockLost):
            await service.isolate_work_async("a", "me", TIMEOUT, work)
        await service.acquire_semaphore_async("a", "me", TIMEOUT)
        for call in service.touch_semaphore_async, service.release_semaphore_async:
            with pytest.raises(semanode.NotHeld):
                await call("a")
    assert cluster.count("release") == 0


@in_virtual_time
async def test_service_does_not_report_another_grant_as_its_own() -> None:
    cluster = Recreated()
    async with cluster.service() as service:
        await service.acquire_semaphore_async("a", "me", TIMEOUT)
        cluster.created = SECOND
        info = await service.get_semaphore_async("a")
        assert info and (info.status, info.token) == (semanode.SemaphoreStatusEnu.OWNED_BY_SOMEONE_ELSE, 0)
        with pytest.raises(semanode.NotHeld, match=CAUSE):
            await service.release_semaphore_async("a")
    assert cluster.count("release") == 0


@in_virtual_time
async def test_late_response_of_the_old_cluster_does_not_revive_a_lock_of_a_service() -> None:
    cluster = Recreated()
    cluster.delays["touch"] = [1]
    async with cluster.service() as service:
        await service.acquire_semaphore_async("a", "me", TIMEOUT)
        late = asyncio.create_task(service.touch_semaphore_async("a"))
        await asyncio.sleep(0.5)
        cluster.created = SECOND
        for result in service.touch_semaphore_async("a"), late, service.release_semaphore_async("a"):
            with pytest.raises(semanode.NotHeld, match=CAUSE):
                await result
    assert cluster.count("release") == 0


@pytest.mark.parametrize("touches", [False, True])
@in_virtual_time
async def test_isolated_work_and_its_lock_share_the_loss(touches: bool) -> None:
    cluster = Recreated()
    async with cluster.service() as service:

        async def work() -> None:
            cluster.created = SECOND
            try:
                if touches:
                    with pytest.raises(semanode.NotHeld, match=CAUSE):
                        await service.touch_semaphore_async("a")
                await asyncio.sleep(NEVER)
            finally:
                with suppress(semanode.NotHeld):
                    await service.release_semaphore_async("a")

        with pytest.raises(semanode.LockLost, match=CAUSE):
            await service.isolate_work_async("a", "me", TIMEOUT, work)
    assert (cluster.count("touch"), cluster.count("release")) == (1, 0)
