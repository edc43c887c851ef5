"""Usage: scheduling.py ENDPOINT

A program that runs scheduled jobs. Change it only for an intended break in tests/compat/breaks.txt.
"""

import asyncio
import sys
from types import SimpleNamespace

from semanode import Client
from semanode.celery import BeatMixin
from semanode.testing import FakeCluster, redirect


def once(client: Client) -> None:
    @client.once("jobs/{name}", at_least=600)
    def job(name: str) -> str:
        return name

    assert [job("a"), job("a"), job("b")] == ["a", None, "b"]
    with redirect(client, FakeCluster()):
        assert [job("a"), job("a")] == ["a", None]
    assert job("b") is None


def beat(client: Client) -> None:
    sent = []

    class Base:
        def apply_entry(self, entry: SimpleNamespace, producer: object = None) -> None:
            sent.append(entry.name)

    class Scheduler(BeatMixin, Base):
        sema_client = client

    entry = SimpleNamespace(name="report", last_run_at=None, schedule=SimpleNamespace(is_due=lambda _: (True, 3600)))
    for _ in range(2):
        Scheduler().apply_entry(entry)
    assert sent == ["report"]
    # Replicas of different versions exclude each other only if they derive the same name.
    assert not client.get("beat/report").result().free


async def work_in_thread(client: Client) -> None:
    async with client.lock("thread") as lock:
        state = await lock.to_thread(lambda: client.get("thread").result())
        assert [holder.token for holder in state.holders] == [lock.token]
    assert (await client.get("thread")).free


def main(endpoint: str) -> None:
    client = Client(endpoint)
    once(client)
    beat(client)
    asyncio.run(work_in_thread(client))
    changes = client.watch("jobs/")
    next(iter(changes))
    changes.close()
    client.close(wait=0).result()


if __name__ == "__main__":
    main(*sys.argv[1:])
