"""Runs the workers under "semanode chaos" with its default settings, and prints how often it finds each bug.

It succeeds if each bug is found in nine of ten runs, no corrected worker fails, and nine in ten of their runs pass.
"""

import argparse
import json
import os
import shlex
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import store
import workers

# These bugs get ten runs, because a run has only a few chances to find them.
HARDEST = ("unfenced_read", "beside_election", "without_lock", "shutdown_order", "shard_checkpoint")

started: list[subprocess.Popen[str]] = []


def start(command: list[str], directory: str | None = None) -> subprocess.Popen[str]:
    """Start a process in its own session. Linux divides CPU time by session, and each worker has one too."""
    pipe = subprocess.PIPE
    process = subprocess.Popen(command, cwd=directory, stdout=pipe, stderr=pipe, text=True, start_new_session=True)
    started.append(process)
    return process


def run(semanode: str, *args: str) -> str:
    """Run a worker once on new data, and return the result."""
    check = shlex.join([sys.executable, store.__file__])
    command = [semanode, "chaos", "-o", "json", "--check", check, "--", sys.executable, workers.__file__, *args]
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as directory:
        store.create(Path(directory))
        stdout, stderr = start(command, directory).communicate()
    report: dict[str, Any] = json.loads(stdout) if stdout else {"result": "error", "error": stderr[-200:]}
    output = report.get("check", {}).get("output") or []
    result = str(report["result"])
    if result == "failed" and (report["check"]["exitCode"] != 1 or len(output) != 1):  # no work, or a traceback
        result = "error"
    details = "; ".join([*output, *report.get("advice", []), *filter(None, [report.get("error")])])
    print(f"{' '.join(args)}: {result} after {time.monotonic() - began:.0f} s: {details}", file=sys.stderr)
    return result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("semanode", type=lambda path: str(Path(path).resolve()), help="the path of the program")
    parser.add_argument("bugs", nargs="*", default=list(workers.BUGS), help="default: %(default)s")
    parser.add_argument("--runs", type=int, help="of each worker (default: 10 of the hardest, and 3 of the others)")
    parser.add_argument("--parallel", type=int, default=6, help="concurrent runs (default: %(default)s)")
    parser.add_argument("--busy", type=int, default=2, help="busy loops beside them (default: %(default)s)")
    args = parser.parse_args()
    if unknown := set(args.bugs) - set(workers.BUGS):
        parser.error(f"unknown bugs: {', '.join(unknown)}")

    pool = ThreadPoolExecutor(args.parallel)
    try:
        for _ in range(args.busy):
            start([sys.executable, "-c", f"import os\nwhile os.getppid() == {os.getpid()}: pass"])
        pending = {}
        for bug in args.bugs:
            runs = args.runs or (10 if bug in HARDEST else 3)
            pending[bug] = (
                [pool.submit(run, args.semanode, bug) for _ in range(runs)],
                [pool.submit(run, args.semanode, bug, "--fixed") for _ in range(args.runs or 3)],
            )
        results = {bug: [[one.result() for one in form] for form in forms] for bug, forms in pending.items()}
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        for process in started:
            process.terminate()

    print("| Bug | Found | Corrected form passed |\n| --- | --- | --- |")
    ok, all_fixed = True, []
    for bug, (buggy, fixed) in results.items():
        found, passed = buggy.count("failed"), fixed.count("passed")
        print(f"| {workers.BUGS[bug]} | {found} of {len(buggy)} | {passed} of {len(fixed)} |")
        ok = ok and found >= 0.9 * len(buggy) and "failed" not in fixed
        all_fixed += fixed
    return 0 if ok and all_fixed.count("passed") >= 0.9 * len(all_fixed) else 1


if __name__ == "__main__":
    sys.exit(main())
