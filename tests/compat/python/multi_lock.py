"""Usage: multi_lock.py ENDPOINT

A program that uses multi-locks, revocation and the history. Change it only for an intended break in tests/compat/breaks.txt.
"""

import sys
import time
from datetime import timedelta

import semanode
from semanode import Client, CutoffReason, EndCause, Part
from semanode.testing import FakeCluster

PATIENCE = 60  # seconds; generous because the machine may be busy


def multi_lock(client: Client, other: Client) -> None:
    also: list[Part | str] = [Part("m/pool", permits=3, weight=2), "m/b"]
    with client.lock("m/a", owner="alice", ttl=60, at_most=3600, also=also) as lock:
        token = lock.token
        assert semanode.current_lock() is lock
        assert [(p.name, p.slots) for p in lock.hold.parts] == [("m/a", (0,)), ("m/pool", (0, 1)), ("m/b", (0,))]
        pool = other.get("m/pool").result()
        assert (pool.permits_in_use, pool.permit_limit, pool.free) == (2, 3, False)
        (holder,) = pool.holders
        assert (holder.token, holder.terms.at_most) == (token, timedelta(hours=1))
        assert holder.cutoff and holder.cutoff.reason is CutoffReason.MAXIMUM
        try:
            with other.lock("m/c", also=["m/b"], wait=0):
                sys.exit("two clients hold m/b")
        except semanode.LockHeld:
            assert other.get("m/c").result().free
    other.wait_until_free("m/b", wait=PATIENCE).result()

    (record,) = other.history("m/pool", exact=True).result().records
    assert (record.token, record.owner, record.end) == (token, "alice", EndCause.RELEASED)
    assert Part("m/pool", permits=3, weight=2) in record.parts


def reentrant(client: Client) -> None:
    with client.lock("nested", reentrant=True) as outer, client.lock("nested", reentrant=True) as inner:
        assert inner.token == outer.token


def revocation(client: Client, other: Client) -> None:
    deadline = time.monotonic() + PATIENCE
    try:
        with client.lock("revoked", ttl=12) as lock:
            hold = other.revoke("revoked", lock.token, grace=PATIENCE).result()
            assert hold.cutoff and hold.cutoff.reason is CutoffReason.REVOKED
            while time.monotonic() < deadline:
                lock.check()
                time.sleep(0.05)
    except semanode.LockRevoked as revoked:
        assert revoked.reason is CutoffReason.REVOKED
    else:
        sys.exit("the holder was not notified of the revocation")
    assert [r.end for r in other.history("revoked").result().records] == [EndCause.REVOKED]


def main(endpoint: str) -> None:
    client, other, fake = Client(endpoint), Client(endpoint), FakeCluster()
    multi_lock(client, other)
    multi_lock(fake.client(), fake.client())
    reentrant(client)
    revocation(client, other)


if __name__ == "__main__":
    main(*sys.argv[1:])
