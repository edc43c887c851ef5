"""Usage: busy.py ENDPOINT

Checks that the package does not treat the lock "forever", which has no TTL, or the reserved name "reserved" as free.
"""

import sys

import semanode


def main(endpoint: str) -> None:
    client = semanode.Client(endpoint)
    assert client.get("forever").result().holding == 1
    for name in ("forever", "reserved"):
        assert [s.name for s in client.list(name)] == [name]
        try:
            with client.lock(name, wait=0):
                sys.exit(f"{name} was acquired")
        except semanode.LockHeld:
            pass

    if hasattr(client, "wait_until_free"):  # since eae0766d
        assert client.get("forever").result().holders[0].never_expires
        for name in ("forever", "reserved"):
            assert client.get(name).result().free is False
            try:
                client.wait_until_free(name, wait=2).result()
            except semanode.LockHeld:
                continue
            sys.exit(f"{name} was reported as free")


if __name__ == "__main__":
    main(*sys.argv[1:])
