"""A smoke test of the benchmark. It does not check the speed of the clients."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from servers.harness import require
from support import long

CHECKOUT = Path(__file__).parents[2]


@pytest.fixture
def baseline(tmp_path: Path) -> Path:
    """The package of the previous release. CI requires the Git history that contains it."""
    command = [CHECKOUT / "tests/compat/sources", "52aee04e", tmp_path, "python"]
    result = subprocess.run(command, capture_output=True, text=True)
    if result.returncode:
        (pytest.fail if os.environ.get("SEMA_REQUIRE_SERVERS") else pytest.skip)(result.stderr)
    return tmp_path


@long
def test_benchmark_reports_every_client_and_workload(semanode: Path, baseline: Path) -> None:
    require(modules=["redis"], programs=["redis-server"])
    options = ["--semanode", semanode, "--baseline", baseline, "--rounds=1", "--seconds=0"]
    # With many workers, a slow machine would let locks expire and calls time out.
    options += ["--processes=2", "--threads=2", "--tasks=2"]
    output = subprocess.check_output([sys.executable, CHECKOUT / "python/bench/compare.py", *options], text=True)

    _, _, *rows = [line.split(" | ") for line in output.splitlines() if line.startswith("|")]
    assert [row[1] for row in rows] == ["current", "baseline", "redis-py"] * 4
    assert "appendfsync always" in output
