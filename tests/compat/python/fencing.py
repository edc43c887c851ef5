"""Usage: fencing.py ENDPOINT

A program that uses tokens and the fencing calls. Change it only for an intended break in tests/compat/breaks.txt.
"""

import sys
from contextlib import suppress

from semanode import Client, InvalidRequest, LockLost, NotHeld, fence


def by_token(client: Client, other: Client) -> None:
    with suppress(LockLost), client.lock("token", wait=60) as lock:
        token = lock.token
        assert other.touch_token("token", token).result().token == token
        assert other.release_token("token", token).result()
    assert not other.release_token("token", token).result()
    with suppress(NotHeld):
        other.touch_token("token", token).result()
        raise AssertionError("a released lock was renewed")


def fencing(client: Client) -> None:
    # Programs of different versions fence each other only if they use the same table.
    for schema in fence.POSTGRES_SCHEMA, fence.MYSQL_SCHEMA:
        assert " sema_fence (" in schema
    with client.lock("fenced", wait=60) as lock, suppress(InvalidRequest):
        fence.advance(object(), lock)
        raise AssertionError("the token check passed without a database")


def main(endpoint: str) -> None:
    client = Client(endpoint)
    other = Client(endpoint)
    by_token(client, other)
    fencing(client)
    client.close().result()
    other.close().result()


if __name__ == "__main__":
    main(*sys.argv[1:])
