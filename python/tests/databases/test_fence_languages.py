"""Go, Python and TypeScript fence each other on the same table.

Each program in testdata takes a database URL and the names of a multi-lock, and responds to commands on its input:

    schema   prints the statement that creates the table, as a JSON string
    lock     acquires the lock and prints its token
    deposit  adds 1 to account 1 under the last lock, and prints "accepted", or "stale NAME STORED_TOKEN"
"""

import itertools
import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from databases.harness import SERVERS, Database
from nodes import PATIENCE, Nodes

from semanode import Client

CHECKOUT = Path(__file__).parents[3]
PROGRAMS = Path(__file__).parent / "testdata"


@pytest.fixture(scope="module")
def commands(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[str | Path]]:
    if not any(os.environ.get(f"SEMA_TEST_{server.upper()}") for server in SERVERS):
        pytest.skip("no database server is configured: run .ci/run fencing")
    binary = tmp_path_factory.mktemp("go") / "deposit"
    build = ["go", "build", "-buildvcs=false", "-o", binary, PROGRAMS / "deposit.go"]
    subprocess.run(build, cwd=CHECKOUT / "fence/postgrestest", check=True)  # this module has the drivers
    return {
        "go": [binary],
        "python": [sys.executable, PROGRAMS / "deposit.py"],
        "typescript": ["node", PROGRAMS / "deposit.cjs", CHECKOUT / "typescript"],
    }


@contextmanager
def running(command: list[str | Path], cluster: Nodes) -> Iterator[Callable[[str], str]]:
    """Start a program, and yield a function that sends it a command and returns the response."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SEMANODE_")}
    environment["SEMANODE_ENDPOINTS"] = ",".join(cluster.addresses.values())
    environment["PYTHONPATH"] = str(CHECKOUT / "python")
    environment["PYTHONUTF8"] = "1"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=environment, encoding="utf-8", **pipes) as process:

        def send(line: str) -> str:
            print(line, file=process.stdin, flush=True)
            return process.stdout.readline().rstrip("\n")

        watchdog = threading.Timer(4 * PATIENCE, process.kill)
        watchdog.start()
        try:
            yield send
        finally:
            watchdog.cancel()
            process.kill()


@pytest.mark.parametrize("server", SERVERS)
def test_languages_share_schema_and_reject_each_others_stale_tokens(
    database: Database, commands: dict[str, list[str | Path]], cluster: Nodes
) -> None:
    names = [f"{database.server}/😀 Zoë", f"{database.server}/\uff5e"]  # UTF-8 sorts the second one first
    client = Client(cluster.endpoints)

    def acquire_and_lose(send: Callable[[str], str]) -> int:
        token = int(send("lock"))
        client.force_release(names[0], token).result()
        return token

    with ExitStack() as stack:
        programs = {
            language: stack.enter_context(running([*command, database.url, *names], cluster))
            for language, command in commands.items()
        }
        for language, send in programs.items():
            assert json.loads(send("schema")) == database.schema, language
        for earlier, later in itertools.permutations(programs, 2):
            acquire_and_lose(programs[earlier])
            token = acquire_and_lose(programs[later])
            assert programs[later]("deposit") == "accepted", later
            assert programs[earlier]("deposit") == f"stale {names[1]} {token}", f"{earlier} after {later}"
            assert database.tokens() == dict.fromkeys(names, token), later
    assert database.balances() == [6, 0]
    if not database.is_postgres:  # each language detects an old snapshot only if the others count their commits
        assert database.execute("SELECT version FROM sema_fence") == [(6,), (6,)]
