"""Usage: locks.py ENDPOINT CA_FILE TOKEN_DIRECTORY

A program that uses the basic calls, on an empty node with testdata/access.yaml. Change it only for an intended break in
tests/compat/breaks.txt.
"""

import asyncio
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from pathlib import Path

import semanode
from semanode import Client, SemaphoreService, SemaphoreStatusEnu
from semanode.testing import FakeCluster

PATIENCE = 60  # seconds; generous because the machine may be busy


@contextmanager
def raises(expected: type[Exception]) -> Iterator[None]:
    try:
        yield
    except expected:
        return
    raise AssertionError(f"{expected.__name__} was not raised")


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.02)


def try_lock(client: Client, name: str) -> None:
    with client.lock(name, wait=0):
        pass


def supports_sharing(client: Client) -> bool:
    try:
        with client.lock("probe", shared=True):
            return True
    except semanode.Upgrading:  # A new leader needs a moment to enable the feature level.
        return False


def exclusive_lock(client: Client, other: Client) -> None:
    with client.lock("exclusive", owner="alice") as lock:
        lock.check()
        first = lock.token
        assert (lock.name, lock.fence, lock.slots) == ("exclusive", str(first), (0,))
        assert (lock.hold.owner, lock.hold.timeout) == ("alice", timedelta(seconds=30))
        try:
            try_lock(other, "exclusive")
        except semanode.LockHeld as held:
            assert held.holder and (held.holder.owner, held.holder.token) == ("alice", first)
            assert (held.name, held.waiting) == ("exclusive", 0)
        else:
            raise AssertionError("two clients hold an exclusive lock")
        (holder,) = other.get("exclusive").result().holders
        assert holder.token == first and isinstance(holder.created_at, datetime)

    @other.lock("exclusive", timeout=timedelta(minutes=1))
    def current_token() -> int:
        return client.get("exclusive").result().holders[0].token

    assert current_token() > first
    assert client.get("exclusive").result().holding == 0


def shared_locks(client: Client, other: Client) -> None:
    with client.lock("s/pool", permits=3), other.lock("s/pool", permits=3, weight=2) as heavy:
        assert heavy.slots == (1, 2)
        with client.lock("s/doc", shared=True), other.lock("s/doc", shared=True):
            doc, pool = client.list("s/")
            assert (doc.name, doc.holding, doc.holders[0].terms.shared) == ("s/doc", 2, True)
            assert pool.holders[1].terms == semanode.Terms(permits=3, weight=2)
    with client.lock("daily", timeout=600, at_least=500):
        pass
    with raises(semanode.LockHeld):
        try_lock(other, "daily")


def force_release(client: Client, other: Client) -> None:
    with raises(semanode.LockLost), client.lock("forced") as lock:
        wait_until(lambda: next(other.watch("forced")).semaphores)  # A follower's state may be behind.
        changes = other.watch("forced")
        first = next(changes)
        assert first.restart and first.synced and first.semaphores[0].holders[0].token == lock.token
        token = lock.token
        assert other.force_release("forced", token).result().token == token
        (ended,) = next(change.ended for change in changes if change.ended)
        assert (ended.name, ended.token, ended.forced) == ("forced", token, True)
    with raises(semanode.NotHeld):
        other.force_release("forced", token).result()


async def fifo_queue(client: Client, other: Client) -> None:
    order: list[str] = []

    async def take_turn(owner: str) -> None:
        async with other.lock("queue", owner=owner, wait=PATIENCE):
            order.append(owner)

    async with asyncio.timeout(PATIENCE), asyncio.TaskGroup() as group, client.lock("queue"):
        for count, owner in enumerate(("first", "second"), 1):
            group.create_task(take_turn(owner))
            while (await client.get("queue")).waiting < count:
                await asyncio.sleep(0.02)
        (semaphore,) = [s async for s in client.list("queue", line=5)]
        assert [(w.position, w.owner) for w in semaphore.line] == [(1, "first"), (2, "second")]
    assert order == ["first", "second"]


async def specified_interface(service: SemaphoreService, other: SemaphoreService) -> None:
    ttl = timedelta(minutes=1)
    info = await service.acquire_semaphore_async("spec", "alice", ttl)
    assert info.status == SemaphoreStatusEnu.ACQUIRED
    refused = await other.acquire_semaphore_async("spec", "bob", ttl)
    assert (refused.status, refused.owner) == (SemaphoreStatusEnu.OWNED_BY_SOMEONE_ELSE, "alice")
    await service.touch_semaphore_async("spec")
    with raises(semanode.NotHeld):
        await other.release_semaphore_async("spec")
    other.adopt("spec", info.token)
    await other.release_semaphore_async("spec")
    assert await service.get_semaphore_async("spec") is None

    async def work() -> str:
        return (await service.client.get("spec")).holders[0].owner

    assert await service.isolate_work_async("spec", "carol", ttl, work) == "carol"


def renewal(client: Client) -> None:
    with client.lock("renewed", timeout=9):

        def updated_at() -> datetime | None:
            return client.get("renewed").result().holders[0].updated_at

        acquired_at = updated_at()
        wait_until(lambda: updated_at() != acquired_at)


def errors(anonymous: Client, restricted: Client) -> None:
    with raises(semanode.Unauthenticated):
        try_lock(anonymous, "ci/1")
    with raises(semanode.Denied):
        try_lock(restricted, "exclusive")
    with raises(semanode.InvalidRequest):
        try_lock(restricted, "ci/" + "x" * 600)
    with restricted.lock("ci/1"), restricted.lock("ci/2"), raises(semanode.LimitReached):
        try_lock(restricted, "ci/3")


def fake_cluster() -> None:
    fake = FakeCluster()
    for scenario in (exclusive_lock, shared_locks, force_release):
        scenario(fake.client(), fake.client())
    asyncio.run(specified_interface(fake.service(), fake.service()))
    fake.advance(501)
    with fake.client().lock("daily", wait=PATIENCE):
        pass
    with raises(semanode.LockLost), fake.client().lock("lost") as lock:
        token = lock.token
        assert fake.lose("lost").token == token
        with raises(semanode.LockLost):
            lock.check()


def main(endpoint: str, ca: str, tokens: str) -> None:
    operator = Path(tokens, "operator.token")
    client = Client(endpoint, ca=ca, token_file=operator)
    other = Client([endpoint], ca=ca, token=lambda: operator.read_text().strip())
    wait_until(lambda: supports_sharing(client))
    for scenario in (exclusive_lock, shared_locks, force_release):
        scenario(client, other)
    asyncio.run(fifo_queue(client, other))
    asyncio.run(specified_interface(*(SemaphoreService(endpoint, ca=ca, token_file=operator) for _ in range(2))))
    renewal(client)
    errors(Client(endpoint, ca=ca), Client(endpoint, ca=ca, token=Path(tokens, "ci.token").read_text().strip()))
    client.close().result()
    fake_cluster()


if __name__ == "__main__":
    main(*sys.argv[1:])
