"""Usage: hold.py ENDPOINTS NAME

Acquires a lock, prints a line and holds the lock until SIGTERM. Exits with an error if the lock is lost.
"""

import signal
import sys
import time

import semanode


def main(endpoints: str, name: str) -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with semanode.Client(endpoints.split(",")).lock(name, timeout=20) as lock:
        print("acquired", flush=True)
        while True:
            lock.check()
            time.sleep(0.05)


if __name__ == "__main__":
    main(*sys.argv[1:])
