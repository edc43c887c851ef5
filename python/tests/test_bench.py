"""A smoke test of the benchmark. It does not check the speed of the clients."""

import subprocess
import sys
from pathlib import Path

from servers.harness import require

CHECKOUT = Path(__file__).parents[2]


def test_benchmark_reports_every_client_and_workload(semanode: Path) -> None:
    require(modules=["redis"], programs=["redis-server"])
    baseline = CHECKOUT / "compat/releases/aff331e.tar.gz"
    options = ["--semanode", semanode, "--baseline", baseline, "--rounds=1", "--seconds=0"]
    # With many workers, a slow machine would let locks expire and calls time out.
    options += ["--processes=2", "--threads=2", "--tasks=2"]
    output = subprocess.check_output([sys.executable, CHECKOUT / "python/bench/compare.py", *options], text=True)

    _, _, *rows = [line.split(" | ") for line in output.splitlines() if line.startswith("|")]
    assert [row[1] for row in rows] == ["current", "baseline", "redis-py"] * 4
    assert "appendfsync always" in output
