"""Usage: many_locks.py ENDPOINTS

Holds enough locks for batches until all have been renewed, and then hands one to a waiter.
"""

import asyncio
import sys

from semanode import Client


async def main(endpoints: str) -> None:
    client = Client(endpoints)
    locks = [client.lock(f"many/{number}", ttl=30) for number in range(100)]
    assert all(await asyncio.gather(*(lock.acquire_async() for lock in locks)))
    first_deadlines = [lock.hold.expires_at for lock in locks]

    async def wait() -> int:
        async with Client(endpoints).lock(locks[0].name) as lock:
            return lock.token

    waiter, token = asyncio.create_task(wait()), locks[0].token
    for lock, deadline in zip(locks, first_deadlines, strict=True):
        while lock.hold.expires_at == deadline:
            assert not lock.lost
            await asyncio.sleep(0.1)
    assert not waiter.done()
    await asyncio.gather(*(lock.release_async() for lock in locks))
    assert await waiter > token


asyncio.run(asyncio.wait_for(main(sys.argv[1]), 120))
