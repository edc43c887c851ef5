"""Usage: election.py ENDPOINT

A program that campaigns in a leader election. Change it only for an intended break in tests/compat/breaks.txt.
"""

import asyncio
import sys
from queue import Queue

from semanode import Client, Election, Lock


def handover(client: Client, other: Client) -> None:
    tokens: Queue[int] = Queue()

    def lead(lock: Lock) -> None:
        tokens.put(lock.token)
        lock.lost.wait()

    first: Election = client.campaign("leader", lead, owner="alice", ttl=60, wind_down=2).start()
    first_token = tokens.get(timeout=60)
    with other.campaign("leader", lead, owner="bob") as second:
        assert first.is_leader()
        assert not second.is_leader()
        assert other.get("leader").result().holders[0].owner == "alice"

        first.close().result()
        first.wait()
        assert tokens.get(timeout=60) > first_token
        assert second.is_leader()
        assert not first.is_leader()
    assert client.get("leader").result().free


async def close_cancels_leader(client: Client) -> None:
    elected = asyncio.Event()
    stopped = asyncio.Event()

    async def lead(_: Lock) -> None:
        elected.set()
        try:
            await asyncio.sleep(3600)
        finally:
            stopped.set()

    async with asyncio.timeout(60), client.campaign("leader", lead) as election:
        await elected.wait()
        assert election.is_leader()
        await election.close()
        await election.wait_async()
    assert stopped.is_set()
    assert (await client.get("leader")).free


def main(endpoint: str) -> None:
    client = Client(endpoint)
    other = Client(endpoint)
    handover(client, other)
    asyncio.run(close_cancels_leader(client))
    client.close().result()
    other.close().result()


if __name__ == "__main__":
    main(*sys.argv[1:])
