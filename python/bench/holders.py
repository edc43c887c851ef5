"""Usage: holders.py ENDPOINTS LOCKS TTL_SECONDS [CA CERT KEY]

Holds locks for `make overload`, with one client and default settings. It prints a line once it has them all. When its
standard input ends, it prints the losses as JSON and exits. With --version, it prints the version of Python.
"""

import json
import os
import platform
import sys
import time
from dataclasses import dataclass

import semanode

CHECK_SECONDS = 20
"""How long the final check retries while the cluster does not respond."""


@dataclass(frozen=True)
class Held:
    name: str
    token: int
    lock: semanode.Lock


def acquire(client: semanode.Client, name: str, ttl: float) -> Held:
    lock = client.lock(name, ttl=ttl)
    lock.acquire()
    return Held(name, lock.token, lock)


def still_held(client: semanode.Client, held: Held, deadline: float) -> bool | None:
    """Return whether the cluster still has the grant, or None if it does not respond before the deadline."""
    while time.monotonic() < deadline:
        try:
            holders = client.get(held.name).result().holders
        except semanode.SemaError:
            time.sleep(0.1)
        else:
            return any(holder.token == held.token and not holder.expired for holder in holders)
    return None


def count_losses(client: semanode.Client, locks: list[Held]) -> dict[str, int | str]:
    deadline = time.monotonic() + CHECK_SECONDS
    states = [still_held(client, held, deadline) for held in locks]
    reported = 0
    cause = ""
    for held in locks:
        try:
            held.lock.check()
        except semanode.LockLost as lost:
            reported += 1
            cause = str(lost)
    return {"reported": reported, "gone": states.count(False), "unchecked": states.count(None), "cause": cause}


def main(args: list[str]) -> None:
    if args == ["--version"]:
        print(f"Python {platform.python_version()}")
        return
    if len(args) not in (3, 6):
        sys.exit(__doc__)
    endpoints, count, ttl, *files = args
    ca, cert, key = files or (None, None, None)
    client = semanode.Client(endpoints, ca=ca, cert=cert, key=key)
    locks = [acquire(client, f"holder/Python/{i}", float(ttl)) for i in range(int(count))]
    print("the holders are ready", flush=True)
    sys.stdin.read()
    print(json.dumps(count_losses(client, locks)), flush=True)
    os._exit(0)  # a normal exit would wait for the releases


if __name__ == "__main__":
    main(sys.argv[1:])
