"""The application code that the servers and process pools under test run.

Workers and the test coordinate through files in the working directory, which works under every concurrency model.
"""

import os
import sys
import time
import traceback
from pathlib import Path
from typing import Any

import semanode
import semanode._runtime._clock
import semanode._runtime._timeouts

semanode._runtime._timeouts.RESPONSE_TIME = (
    60  # so that a limited wait ends with the cluster's response on a busy machine too
)

client = semanode.Client()

if os.environ.get("SLOW_IO_THREAD"):  # It lags behind its caller, and waits for the GIL without demanding it.
    io = semanode._runtime._io_thread.loop()
    run_once = io._run_once
    io._run_once = lambda: (time.sleep(0.02), run_once())
    sys.setswitchinterval(1)

if name := os.environ.get("LOCK_AT_IMPORT"):
    with client.lock(name):  # as an application does to run its migrations
        pass


def run(request: dict[str, Any]) -> dict[str, Any]:
    """Run one operation and return its result or error in a form that JSON can encode."""
    publish(f"{request['id']}.started", str(os.getpid()))
    try:
        return {"value": OPERATIONS[request["operation"]](client, **request["arguments"])}
    except Exception as error:
        return {"error": type(error).__name__, "traceback": traceback.format_exc()}


def publish(file: str, text: str) -> None:
    """Create a file atomically, so that the test never reads it half written."""
    Path(f"{file}.tmp").write_text(text)
    os.replace(f"{file}.tmp", file)


def sleep_until(file: str) -> None:
    while not os.path.exists(file):
        time.sleep(0.01)


def compute_for(seconds: float) -> None:
    """Run Python code without ever yielding to another greenlet."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        pass


def advance_clock(seconds: float) -> None:
    """Make the leases of this process older. The client's next timer notices that within a second."""
    now = semanode._runtime._clock.now
    semanode._runtime._clock.now = lambda: now() + seconds


def acquire(client: semanode.Client, name: str, wait: float | None = None) -> int:
    with client.lock(name, wait=wait) as lock:
        return lock.token


def hold(client: semanode.Client, name: str) -> int:
    """Take a lock, create the file "holding", and hold the lock until the file "finish" exists."""
    with client.lock(name, timeout=600) as lock:
        publish("holding", name)
        sleep_until("finish")
        return lock.token


def await_renewal(client: semanode.Client, name: str, work: str) -> bool:
    """Sleep or compute until a lock is renewed or lost. Return whether the cluster has recorded the renewal."""
    ttl = 3600  # so that a slow machine cannot lose the lock
    with client.lock(name, timeout=ttl) as lock:
        granted = lock.hold
        advance_clock(ttl / 3)  # a worker runs at most two of these operations
        while lock.hold is granted:  # neither this nor check yields to another greenlet
            {"sleep": time.sleep, "compute": compute_for}[work](0.1)
            lock.check()
        (holder,) = client.get(name).result().holders
        return holder.token == lock.token and holder.updated_at != holder.created_at


def contend(client: semanode.Client, name: str, rounds: int) -> int:
    """Once the file "go" exists, take a lock repeatedly and append each token to "tokens". Return the process ID."""
    sleep_until("go")
    for _ in range(rounds):
        with client.lock(name) as lock:
            os.mkdir("critical-section")  # raises FileExistsError if there is a second holder
            with open("tokens", "a") as tokens:
                print(lock.token, file=tokens)
            time.sleep(0.005)
            os.rmdir("critical-section")
    return os.getpid()


def query_database(client: semanode.Client, name: str) -> list[int]:
    """Run a Django query under a lock and after it. Django rejects queries in a thread that runs an event loop."""
    import django
    from django.conf import settings
    from django.db import connection

    if not settings.configured:
        settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
        django.setup()

    def select(number: int) -> int:
        with connection.cursor() as cursor:
            cursor.execute("select %s", [number])
            return int(cursor.fetchone()[0])

    with client.lock(name):
        under = select(1)
    return [under, select(2)]


OPERATIONS = {operation.__name__: operation for operation in (acquire, hold, await_renewal, contend, query_database)}
