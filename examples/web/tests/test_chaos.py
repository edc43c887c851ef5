"""Every application passes "semanode chaos", and fails it without fencing. Each run takes over a minute."""

import json
import subprocess
from pathlib import Path

import pytest

from harness import EXAMPLES, Application, Database, environment, reserved_ports

CHAOS = EXAMPLES / "chaos"
REQUESTS = ["/deposit/1/100", "/interest/1", "/transfer/1/2/7", "/transfer/2/1/3"]


@pytest.mark.parametrize("fenced", [True, False], ids=["fenced", "unfenced"])
def test_chaos(binary: str, application: Application, database: Database, tmp_path: Path, fenced: bool) -> None:
    if not fenced:
        application = application.edited(tmp_path / "unfenced", application.remove_check)
    database.connection.execute((CHAOS / "reset.sql").read_bytes())
    check = f'psql "$DATABASE_URL" -f "{CHAOS}/check.sql"'
    worker = [str(CHAOS / "worker.sh"), application.command, *REQUESTS]
    with reserved_ports(4) as base_port:
        run = subprocess.run(
            [binary, "chaos", "--output", "json", "--check", check, "--", *worker],
            cwd=application.directory,
            env=environment(database.url) | {"BASE_PORT": str(base_port)},
            stdout=subprocess.PIPE,
            text=True,
        )
    print(run.stdout)
    assert json.loads(run.stdout)["result"] == ("passed" if fenced else "failed")
    assert database.lost_updates() != fenced
