"""Three processes of a real scheduler run a job once per period on a real cluster. SEMA_LONG=1 runs ten periods."""

import contextlib
import itertools
import json
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

import pytest
from nodes import Nodes
from servers.harness import HERE, Sandbox, require, wait_until
from support import LONG, long

from semanode import Client, NotHeld, OutcomeUnknown, Unavailable

PERIODS = 10 if LONG else 4
HOUR, STEP = 3600, 1200


class Replicas:
    """The processes of servers/scheduler_app.py, and the events that they have recorded."""

    def __init__(self, sandbox: Sandbox) -> None:
        self.sandbox = sandbox
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, scheduler: str, trigger: str, name: str, replica: int, *times: int) -> None:
        require(modules=[scheduler])
        arguments = [scheduler, trigger, name, *map(str, (replica, *times))]
        self.processes[replica] = self.sandbox.start(sys.executable, str(HERE / "scheduler_app.py"), *arguments)

    def events(self, kind: str, replica: int | None = None) -> list[dict[str, Any]]:
        events = map(json.loads, self.sandbox.read("events").split("\n")[:-1])
        return [event for event in events if event["event"] == kind and replica in (None, event["replica"])]

    def set_clock(self, now: int) -> None:
        (self.sandbox.directory / "clock.new").write_text(str(now))
        (self.sandbox.directory / "clock.new").replace(self.sandbox.directory / "clock")


@pytest.fixture
def replicas(cluster: Nodes) -> Iterator[Replicas]:
    with contextlib.closing(Sandbox(cluster.endpoints)) as sandbox:
        yield Replicas(sandbox)


def expire(client: Client, prefix: str, granted: dict[int, int], now: int) -> bool:
    """End the locks whose minimum hold time passes before the next step of the test's clock. Report success."""
    try:
        for semaphore in client.list(prefix):
            for hold in semaphore.holders:
                if granted.setdefault(hold.token, now) + hold.terms.at_least.total_seconds() <= now + STEP:
                    client.force_release(semaphore.name, hold.token).result()
    except NotHeld, OutcomeUnknown, Unavailable:
        return False
    return True


@pytest.mark.parametrize(
    ("scheduler", "trigger"),
    [
        ("apscheduler", "interval"),
        ("celery", "cron"),
        pytest.param("apscheduler", "cron", marks=long),
        pytest.param("celery", "interval", marks=long),
    ],
)
def test_job_runs_once_per_period(cluster: Nodes, replicas: Replicas, name: str, scheduler: str, trigger: str) -> None:
    """The test moves the schedulers' clock and expires the locks by it, so a stalled process changes nothing."""
    # The replicas start 20 minutes apart. With cron, two are due together, and the clock of the third is behind.
    phases = [0, 0, STEP] if trigger == "cron" else [0, STEP, 2 * STEP]
    replicas.set_clock(0)
    for replica, phase in enumerate(phases):
        start, lag = (replica * STEP + 1, phase) if trigger == "cron" else (phase, 0)
        replicas.start(scheduler, trigger, name, replica, HOUR, start, lag)
    wait_until("all replicas are ready", lambda: len(replicas.events("ready")) == 3)
    client, granted, attempts, hang = Client(cluster.endpoints), {}, [0, 0, 0], replicas.sandbox.directory / "hang"

    def settled(earlier_runs: int) -> bool:
        """Kill a replica that hangs in its run, and the leader. Report whether the others have finished."""
        if hang.exists() and (running := replicas.events("run")[earlier_runs:]):
            hang.unlink()
            replicas.processes.pop(running[0]["replica"]).kill()
            cluster.kill(cluster.leader())
            cluster.leader()
        return all(len(replicas.events("done", replica)) == attempts[replica] for replica in replicas.processes)

    counts: list[int] = []
    for period in range(1, 2 * PERIODS):
        runs, errors = len(replicas.events("run")), len(replicas.events("error"))
        if len(counts) == PERIODS // 2 - 1 and len(replicas.processes) == 3:
            hang.touch()
        for now in range(period * HOUR, (period + 1) * HOUR, STEP):
            for replica, phase in enumerate(phases):
                attempts[replica] += now % HOUR == phase
            replicas.set_clock(now)
            wait_until("the due replicas have finished", lambda runs=runs: settled(runs))
            wait_until("the old locks have ended", lambda now=now: expire(client, name, granted, now))
        count = len(replicas.events("run")) - runs
        assert count <= 1, f"period {period} ran {count} times"
        if len(replicas.events("error")) == errors:  # a long stall makes the cluster unreachable, which may drop a run
            counts.append(count)
        if len(counts) == PERIODS:
            break
    print(f"runs per period: {counts}; attempts: {len(replicas.events('due'))}")
    assert counts == [1] * PERIODS
    assert len(replicas.processes) == 2


@long
@pytest.mark.parametrize(
    ("scheduler", "trigger"), [("apscheduler", "cron"), ("apscheduler", "interval"), ("celery", "interval")]
)
def test_runs_are_the_minimum_hold_time_apart(replicas: Replicas, name: str, scheduler: str, trigger: str) -> None:
    """This uses the real clock. A grant lies between its "due" and "run" events, so a stall only widens the bound."""
    period = 2
    for replica in range(3):
        replicas.start(scheduler, trigger, name, replica, period, 0, 0)
        wait_until("the replica is ready", lambda replica=replica: replicas.events("ready", replica))
        time.sleep(period / 3)
    wait_until("the job has run in each period", lambda: len(replicas.events("run")) > PERIODS)
    runs = replicas.events("run")[: PERIODS + 1]
    grants = [
        (max(due["time"] for due in replicas.events("due", run["replica"]) if due["time"] <= run["time"]), run["time"])
        for run in runs
    ]
    print(f"{PERIODS} further runs in {(runs[-1]['time'] - runs[0]['time']) / period:.2f} periods")
    at_least = period * (0.5 if trigger == "cron" else 0.9)
    for first, second in itertools.combinations(grants, 2):
        assert max(second[1] - first[0], first[1] - second[0]) >= 0.99 * at_least
