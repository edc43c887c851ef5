"""Usage: work.py ENDPOINTS NAME TTL FILE

Works under a lock until it is lost, and takes a second to stop. An flock on FILE shows that the work is running.
"""

import contextlib
import fcntl
import sys
import time
from pathlib import Path

import semanode


def main(endpoints: str, name: str, ttl: str, path: str) -> None:
    client = semanode.Client(endpoints.split(","))
    with (
        contextlib.suppress(semanode.LockLost),
        client.lock(name, timeout=float(ttl)) as lock,
        Path(path).open("w") as file,
    ):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        print("working", flush=True)
        try:
            while True:
                lock.check()
                time.sleep(0.05)
        finally:
            time.sleep(1)


if __name__ == "__main__":
    main(*sys.argv[1:])
