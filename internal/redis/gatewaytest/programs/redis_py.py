"""Tests redis-py's locks against the server whose URL is the first argument."""

import asyncio
import sys
import uuid

import redis
import redis.asyncio
from redis.exceptions import LockNotOwnedError

HOUR = 3600


def hours_left(client: redis.Redis, name: str) -> int:
    milliseconds = client.pttl(name)
    assert isinstance(milliseconds, int)
    return round(milliseconds / 1000 / HOUR)


def test_lease(client: redis.Redis, name: str) -> None:
    first, second = client.lock(name, timeout=HOUR), client.lock(name, timeout=HOUR, sleep=0.01)
    assert first.acquire(blocking=False)
    assert not second.acquire(blocking=False)
    assert first.owned() and second.locked() and not second.owned()

    first.extend(2 * HOUR)
    assert hours_left(client, name) == 3
    first.reacquire()
    assert hours_left(client, name) == 1

    first.extend(0.001, replace_ttl=True)
    assert second.acquire(blocking_timeout=60)
    try:
        first.release()
    except LockNotOwnedError:
        second.release()
    else:
        raise AssertionError("released an expired lock")


def test_no_ttl(client: redis.Redis, name: str) -> None:
    with client.lock(name, blocking=False):
        assert client.pttl(name) == -1
    assert client.pttl(name) == -2


async def test_asyncio_contention(url: str, name: str) -> None:
    holders = 0

    async def work(client: redis.asyncio.Redis) -> None:
        nonlocal holders
        for _ in range(5):
            async with client.lock(name, timeout=HOUR, sleep=0.005, blocking_timeout=60) as lock:
                holders += 1
                assert await lock.owned()
                assert holders == 1
                holders -= 1

    async with redis.asyncio.Redis.from_url(url) as client:
        await asyncio.gather(*(work(client) for _ in range(4)))


def main(url: str) -> None:
    with redis.Redis.from_url(url, client_name="test") as client:
        test_lease(client, uuid.uuid4().hex)
        test_no_ttl(client, uuid.uuid4().hex)
    asyncio.run(test_asyncio_contention(url, uuid.uuid4().hex))


if __name__ == "__main__":
    main(sys.argv[1])
