"""Usage: current.py ENDPOINT

Uses the API that no release has yet, which must also work with older nodes.
"""

import sys
import threading

from semanode import Client, Lock, ShardWorker


def start_worker(client: Client) -> ShardWorker:
    """Return a worker that has a shard."""
    started = threading.Event()

    def work(_: str, lock: Lock) -> None:
        started.set()
        lock.lost.wait()

    worker = client.spread("feeds", ["eu", "us"], work).start()
    assert started.wait(60)
    return worker


with Client(sys.argv[1]) as client:
    # The first worker has to notice the second, which needs further reads of the group.
    workers = [start_worker(client), start_worker(client)]
    for worker in workers:
        worker.close()
        worker.wait()
