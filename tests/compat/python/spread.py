"""Usage: spread.py ENDPOINT

A program that spreads shards over workers. Change it only for an intended break in tests/compat/breaks.txt.
"""

import asyncio
import queue
import sys

from semanode import Client, Lock, ShardWorker

SHARDS = ["eu", "us"]


def start_worker(client: Client, owner: str) -> tuple[ShardWorker, str]:
    """Return a worker and the first shard that it has received."""
    started: queue.Queue[str] = queue.Queue()

    def work(shard: str, lock: Lock) -> None:
        started.put(shard)
        lock.lost.wait()

    worker = client.spread("feeds", SHARDS, work, owner=owner).start()
    return worker, started.get(timeout=60)


def two_workers(client: Client) -> None:
    # The first worker has to notice the second, which needs further reads of the group.
    first, _ = start_worker(client, "alice")
    second, shard = start_worker(client, "bob")
    assert client.get(f"feeds/shards/{shard}").result().holders[0].owner == "bob"

    for worker in first, second:
        worker.close()
        worker.wait()
    assert client.get(f"feeds/shards/{shard}").result().free


async def async_worker(client: Client) -> None:
    started: asyncio.Queue[str] = asyncio.Queue()

    async def work(shard: str, _: Lock) -> None:
        started.put_nowait(shard)
        await asyncio.Event().wait()

    async with client.spread("async-feeds", SHARDS, work):
        received = [await asyncio.wait_for(started.get(), 60) for _ in SHARDS]
    assert sorted(received) == SHARDS


def hand_over(client: Client, job: Client) -> None:
    lock = client.lock("cart", ttl=600, wait=60)
    lock.acquire()
    grant = lock.detach()
    assert job.release_token("cart", grant.token).result()


def main(endpoint: str) -> None:
    with Client(endpoint) as client, Client(endpoint) as job:
        two_workers(client)
        asyncio.run(async_worker(client))
        hand_over(client, job)


if __name__ == "__main__":
    main(*sys.argv[1:])
