"""Usage: pools.py ENDPOINT

A program that uses pools. Change it only for an intended break in tests/compat/breaks.txt.
"""

import sys
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

from semanode import Client, LockHeld
from semanode.celery import BeatMixin

MEMBERS = ["rig/a", "rig/b"]


def pool(client: Client, other: Client) -> None:
    with client.lock("rigs", one_of=MEMBERS, wait=60) as first, other.lock("rigs", one_of=MEMBERS, wait=60) as second:
        assert sorted([first.name, second.name]) == MEMBERS
        assert client.lock("rigs", one_of=MEMBERS).locked()
        try:
            with client.lock("rigs", one_of=["rig/c"], wait=60), other.lock("rigs", one_of=["rig/c"], wait=0):
                raise AssertionError("two clients hold one member")
        except LockHeld:
            pass
    assert all(client.get(member).result().free for member in MEMBERS)


def rescheduled_beat(client: Client) -> None:
    sent = []

    class Base:
        def apply_entry(self, entry: SimpleNamespace, producer: object = None) -> None:
            sent.append(entry.schedule.clocked_time.day)

    class Scheduler(BeatMixin, Base):
        sema_client = client

    for day in 1, 1, 2, 2:
        schedule = SimpleNamespace(clocked_time=datetime(2020, 1, day, tzinfo=UTC), is_due=lambda _: (True, 3600))
        Scheduler().apply_entry(SimpleNamespace(name="one-off", last_run_at=None, schedule=schedule))
    assert sent == [1, 2]
    # Replicas of different versions exclude each other only if they derive the same names and versions.
    entry_lock, schedule_lock = client.list("beat/one-off")
    assert entry_lock.holders[0].owner.endswith(" schedule=590268137f825148")
    assert schedule_lock.name == "beat/one-off/d19301a1687f5b46"
    assert schedule_lock.holders[0].terms.at_least == timedelta(seconds=3240)


def main(endpoint: str) -> None:
    client = Client(endpoint)
    other = Client(endpoint)
    pool(client, other)
    rescheduled_beat(client)
    client.close().result()
    other.close().result()


if __name__ == "__main__":
    main(*sys.argv[1:])
