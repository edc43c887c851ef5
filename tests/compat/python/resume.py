"""Usage: resume.py ENDPOINT

A program that resumes locks. Change it only for an intended break in tests/compat/breaks.txt.
"""

import asyncio
import sys
from contextlib import suppress

from semanode import Client, LockLost


def steps(client: Client, other: Client) -> None:
    lock = client.lock("deploy", ttl=3600, wait=60)
    lock.acquire()
    token = lock.detach().token
    with other.resume("deploy", token, wind_down=1, on_lost=print) as step:
        step.check()
        assert step.token == token
    assert not client.get("deploy").result().free

    assert other.release_token("deploy", token).result()
    with suppress(LockLost), other.resume("deploy", token):
        raise AssertionError("a released lock was resumed")


async def async_steps(client: Client, other: Client) -> None:
    lock = client.lock("deploy", ttl=3600, wait=60)
    await lock.acquire_async()
    grant = await lock.detach_async()
    async with other.resume("deploy", grant.token) as step:
        assert step.token == grant.token
    assert await other.release_token("deploy", grant.token)


def main(endpoint: str) -> None:
    client = Client(endpoint)
    other = Client(endpoint)
    steps(client, other)
    asyncio.run(async_steps(client, other))
    client.close().result()
    other.close().result()


if __name__ == "__main__":
    main(*sys.argv[1:])
