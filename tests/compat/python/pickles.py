"""Usage: pickles.py dump|load FILE ENDPOINT

Passes objects from one version of the package to another, as the workers of a task queue do during an upgrade.
"""

import pickle
import sys
from datetime import timedelta
from pathlib import Path

from semanode import Client, LockHeld, Part, SemaphoreService


def dump(path: Path, endpoint: str) -> None:
    client = Client(endpoint)
    lock = client.lock("pickled", owner="worker", ttl=60, wait=60, permits=2, also=[Part("other", shared=True)])
    with client.lock("busy", owner="holder") as held:
        try:
            with Client(endpoint).lock("busy", wait=0):
                raise AssertionError("two clients hold one lock")
        except LockHeld as error:
            results = held.hold, client.get("busy").result(), client.status().result(), client.history().result()
            path.write_bytes(pickle.dumps((client, lock, SemaphoreService(endpoint), error, *results)))


def load(path: Path) -> None:
    client, lock, service, error, hold, semaphore, status, history = pickle.loads(path.read_bytes())
    with lock:
        [holder] = client.get("pickled").result().holders
        assert (holder.owner, holder.timeout, holder.terms.permits) == ("worker", timedelta(seconds=60), 2)
        assert service.client.get("other").result().holding == 1
    assert isinstance(error, LockHeld) and error.holder and error.holder.owner == "holder"
    assert (hold.name, hold.owner) == ("busy", "holder")
    assert semaphore.holders[0].token == hold.token
    assert status.leader.state
    assert isinstance(history.records, tuple)


if sys.argv[1] == "dump":
    dump(Path(sys.argv[2]), sys.argv[3])
else:
    load(Path(sys.argv[2]))
