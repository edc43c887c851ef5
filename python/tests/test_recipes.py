"""The Python code in docs/guides/scheduled-jobs.md and recipes.md behaves as the pages describe."""

import asyncio
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from nodes import Nodes
from servers.harness import PATIENCE, require
from support import long
from virtual import NEVER, FakeNode, Reply, connected, in_virtual_time, no_leader, now, success

import semanode

CHECKOUT = Path(__file__).parents[2]
APSCHEDULER = """
import datetime, sys, threading, semanode
from apscheduler import events
from apscheduler.schedulers.background import BackgroundScheduler

client, finished = semanode.Client({endpoints}), threading.Semaphore(0)
scheduler = BackgroundScheduler(timezone="UTC", job_defaults=dict(misfire_grace_time=None))
{recipe}
if __name__ == "__main__":
    scheduler.{setup}
    scheduler.add_listener(lambda _: finished.release(), events.EVENT_JOB_EXECUTED | events.EVENT_JOB_ERROR)
    scheduler.start(paused=True)
    jobs = scheduler.get_jobs()
    scheduler.resume()
    for job in jobs:
        job.modify(next_run_time=datetime.datetime.now(datetime.UTC))
        finished.acquire()
    scheduler.shutdown()
"""


def environment(**variables: str) -> dict[str, str]:
    """Return the environment for a program that imports the client from this checkout."""
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("SEMANODE_")}
    path = os.pathsep.join([str(CHECKOUT / "python"), os.environ.get("PYTHONPATH", "")])
    return inherited | {"PYTHONPATH": path} | variables


def recipe(text: str, guide: str) -> str:
    """Return the code block that contains the text."""
    page = (CHECKOUT / "docs/guides" / guide).read_text("utf-8")
    (block,) = (block for block in re.findall(r"^```python\n(.*?)^```", page, re.M | re.S) if text in block)
    return block


@pytest.mark.parametrize(
    "setup",
    [
        "add_jobstore('sqlalchemy', url='sqlite:///' + sys.argv[1])",
        pytest.param("add_executor('processpool', max_workers=1)", marks=long),
    ],
    ids=["store", "pool"],
)
def test_apscheduler_runs_a_saved_job_under_its_lock(cluster: Nodes, name: str, tmp_path: Path, setup: str) -> None:
    require(modules=["apscheduler", "sqlalchemy"])
    jobs = recipe("scheduler.add_job", "scheduled-jobs.md")
    jobs = jobs.replace("jobs/", name).replace("minute=0", "year=2999")  # the test starts each run
    (tmp_path / "app.py").write_text(APSCHEDULER.format(endpoints=cluster.endpoints, recipe=jobs, setup=setup))
    runs = []
    for replica in "ab":
        command = [sys.executable, "-u", "app.py", replica]
        runs += subprocess.check_output(command, cwd=tmp_path, env=environment(), text=True, timeout=PATIENCE).split()
    assert runs == ["report"]


async def run_with_optional_lock(node: FakeNode, runs: list[str]) -> None:
    """Follow the recipe "Work that may run without its lock". The work takes much longer than the limit."""
    page = (CHECKOUT / "docs/guides/recipes.md").read_text("utf-8")
    ((wait, errors),) = re.findall(r"^\| Python \| Pass `wait=([\d.]+)`\. An outage is (.*)", page, re.M)
    outage = tuple(getattr(semanode, error) for error in re.findall(r"`(\w+)`", errors))
    async with connected(node) as backend:
        try:
            async with semanode.Client(backend=backend).lock("a", wait=float(wait)) as lock:
                await asyncio.sleep(60)
                lock.check()
                runs.append("locked")
        except outage:
            assert now() < 2, "the limit is about one second"
            runs.append("unlocked")


@in_virtual_time
async def test_optional_lock_skips_work_if_busy() -> None:
    def busy(operation: str, fields: dict[str, Any]) -> Reply:
        if operation != "acquire":
            return success(0)
        wait = int(fields.get("wait", "0ms").removesuffix("ms")) / 1000
        return wait + 0.01, 409, {"status": "OWNED_BY_SOMEONE_ELSE", "name": "a"}

    runs: list[str] = []
    with pytest.raises(semanode.LockHeld):
        await run_with_optional_lock(FakeNode(busy), runs)
    assert runs == []


@pytest.mark.parametrize("failing", [None, "release"])
@in_virtual_time
async def test_optional_lock_runs_slow_work_once(failing: str | None) -> None:
    runs: list[str] = []
    await run_with_optional_lock(FakeNode(lambda op, _: no_leader() if op == failing else success(0)), runs)
    assert runs == ["locked"]


@pytest.mark.parametrize(
    "node",
    [
        FakeNode(lambda *_: no_leader()),
        FakeNode(lambda *_: no_leader(NEVER)),
        FakeNode(lambda *_: success(0), handshake=NEVER),
    ],
    ids=["no leader", "no response", "no connection"],
)
@in_virtual_time
async def test_optional_lock_runs_work_in_outage(node: FakeNode) -> None:
    runs: list[str] = []
    await run_with_optional_lock(node, runs)
    assert runs == ["unlocked"]
