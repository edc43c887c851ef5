"""Builds the selected tests, and runs them concurrently."""

import os
import shlex
import signal
import subprocess
import tempfile
import time
from collections import deque
from dataclasses import dataclass
from pathlib import Path

import processes
from report import Report
from suites import Plan, Suite

POLL_INTERVAL = 0.1  # seconds
PROGRESS_INTERVAL = 15


@dataclass(frozen=True)
class Options:
    count: int = 1  # runs of each test
    race: bool = False
    drivers: str = "all"  # of the conformance scenarios
    load: int = 0  # busy loops
    jobs: int = 32  # most concurrent runs
    timeout: int = 900  # of one run, in seconds


class Runner:
    """Runs a plan. Signals only set a flag, so that they cannot interrupt the start or the cleanup of a process."""

    def __init__(self, options: Options) -> None:
        self.options = options
        self.report = Report()
        self.interrupted = False
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, self._interrupt)

    def _interrupt(self, *_: object) -> None:
        self.interrupted = True

    def build(self, command: list[str], log: Path) -> None:
        if self.interrupted:
            return
        print(shlex.join(command))
        process = processes.start(command, Path(), log)
        while process.poll() is None and not self.interrupted:
            time.sleep(POLL_INTERVAL)
        processes.stop([process])
        if process.returncode and not self.interrupted:
            raise subprocess.SubprocessError(f"the build failed:\n{log.read_text()}")
        log.unlink()

    def repeat(self, suites: list[Suite], logs: Path) -> None:
        queue = deque((suite, suite.command_for(n + 1)) for n in range(self.options.count) for suite in suites)
        total, reported = len(queue), time.monotonic()
        admission = processes.Admission(self.options.load, self.options.jobs)
        running: dict[processes.Process, tuple[Suite, Path, float]] = {}
        try:
            while (queue or running) and not self.interrupted:
                now = time.monotonic()
                for process, (suite, log, started) in list(running.items()):
                    if (code := process.poll()) is not None or now - started > self.options.timeout:
                        processes.stop([process], signal.SIGTERM)
                        del running[process]
                        self.report.add(suite, log, now - started, code)
                if queue and admission.admit(len(running)):
                    suite, command = queue.popleft()
                    log = logs / f"{total - len(queue)}.log"
                    log.write_text(f"$ cd {suite.directory} && {shlex.join(command)}\n")
                    running[processes.start(command, suite.directory, log)] = suite, log, now
                if now - reported >= PROGRESS_INTERVAL:
                    reported, failing = now, len(self.report.failures)
                    print(f"{self.report.finished} of {total} runs done, {len(running)} active, {failing} tests failed")
                time.sleep(POLL_INTERVAL)
        finally:
            processes.stop(running)
            for _, log, _ in running.values():
                log.unlink()


def run(options: Options, tests: dict[str, list[str]]) -> int:
    """Build and run the tests of each file, print the results, and return the exit code."""
    runner, started = Runner(options), time.monotonic()
    with tempfile.TemporaryDirectory(prefix="") as scratch:  # a short name, because tests create sockets in it
        os.chmod(scratch, 0o755)  # some tests run programs as another user
        os.environ["TMPDIR"] = scratch  # interrupted tests do not remove their files
        plan = Plan(tests, Path(scratch), race=options.race, drivers=options.drivers)
        for command in plan.builds:
            runner.build(command, Path(scratch, "build.log"))
        logs = Path(tempfile.mkdtemp(prefix="sema-repeat-", dir=Path(scratch).parent))
        with processes.cpu_load(options.load):
            runner.repeat(plan.suites, logs)
    report = runner.report
    report.print_summary()
    if not report.failures:
        logs.rmdir()
    outcome, code = ("interrupted", 130) if runner.interrupted else ("FAILED", 1) if report.failures else ("passed", 0)
    print(
        f"\n{outcome}: {report.finished} of {len(plan.suites) * options.count} runs, {time.monotonic() - started:.0f} s"
    )
    return code
