"""Usage: own_node.py SEMANODE

A program that tests with a real node. Change it only for an intended break in tests/compat/breaks.txt.
"""

import sys

from semanode.testing import TestNode


def main(executable: str) -> None:
    with TestNode(executable=executable) as node:
        client = node.client()
        with client.lock("charge", timeout=120, wait=60, ignore_transaction=True) as lock:
            node.stop()
            node.start()
            assert not node.client().lock("charge").acquire(blocking=False)
            first = lock.token
        with client.lock("charge", wait=60) as lock:
            assert lock.token > first


if __name__ == "__main__":
    main(*sys.argv[1:])
