"""Usage: mark_done.py ENDPOINT

A program that marks its work as done. Change it only for an intended break in tests/compat/breaks.txt.
"""

import sqlite3
import sys
from contextlib import closing

from semanode import Client, fence


def main(endpoint: str) -> None:
    client = Client(endpoint)
    other = Client(endpoint)
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute(fence.SQLITE_SCHEMA)
        with client.lock("done", wait=60) as lock:
            with database:
                database.execute("BEGIN IMMEDIATE")
                fence.advance(database, lock)
            lock.mark_done()
            token = lock.token
            assert other.release_token("done", token).result()  # the end of the block must not raise this loss
        assert database.execute("SELECT * FROM sema_fence").fetchall() == [("done", token)]
    client.close().result()
    other.close().result()


if __name__ == "__main__":
    main(*sys.argv[1:])
