"""Repeats the changed tests under CPU load, and lists the failures by test.

It selects the Go tests of all modules, the conformance scenarios, and the tests
of the Python and TypeScript clients. A test has changed if its code differs from
BASE, or that of a helper that it uses in the same file. Uncommitted changes count.
After a change to product code or a shared helper, use --all with --path.
The scenario Generated uses seed 1 in its first run, seed 2 in its second, and so on.

  .ci/repeat --list HEAD~3
  .ci/repeat --race --count 50 --path client
  .ci/repeat --all --path conformance --run MultiLock --drivers go,cli

Ctrl-C stops the tests and the load, and prints the results so far.
Exit codes: 0 no failures, 1 a test failed, 2 usage or build error, 130 interrupted.
"""

import argparse
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque
from pathlib import Path

import processes
from report import Report
from selection import git, select
from suites import Plan, Suite

POLL_INTERVAL = 0.1  # seconds
PROGRESS_INTERVAL = 15


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(".ci/repeat", None, __doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("base", metavar="BASE", nargs="?", default="origin/main", help="commit to compare with (default: origin/main)")
    add("--list", action="store_true", help="print the selection and exit")
    add("--all", action="store_true", help="also select the tests that have not changed")
    add("--path", action="append", default=[], help="only this path from the root, or all but ':!PATH'; repeatable")
    add("--run", metavar="REGEXP", default="", help="only the tests whose name in --list matches")
    add("--count", metavar="N", type=int, default=20, help="runs of each test (default: 20)")
    add("--race", "-race", action="store_true", help="build the Go tests with the race detector")
    add("--drivers", default="all", help="conformance drivers, separated by commas (default: all)")
    add("--load", metavar="N", type=int, default=processes.CPUS, help="busy loops (default: one per CPU)")
    add("--jobs", metavar="N", type=int, default=32, help="most concurrent runs; fewer if CPUs are busy (default: 32)")
    add("--timeout", metavar="SECONDS", type=int, default=900, help="time limit of one run (default: 900)")
    args = parser.parse_args()
    if min(args.count, args.jobs, args.timeout) < 1 or args.load < 0:
        parser.error("--count, --jobs and --timeout must be at least 1, and --load at least 0")
    for path in args.path:
        if not git("ls-files", "--cached", "--others", "--exclude-standard", "--", path):
            parser.error(f"--path {path} matches no file; paths start at the root of the repository")
    try:
        args.run = re.compile(args.run)
        args.base = None if args.all else git("merge-base", args.base, "HEAD").strip()
    except re.error as error:
        parser.error(f"invalid --run: {error}")
    except subprocess.CalledProcessError:
        parser.error(f"cannot compare with {args.base}: pass the commit before your changes as BASE")
    return args


class Runner:
    """Runs a plan. Signals only set a flag, so that they cannot interrupt the start or the cleanup of a process."""

    def __init__(self, args: argparse.Namespace) -> None:
        self.args, self.report, self.interrupted = args, Report(), False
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
        queue = deque((suite, suite.command_for(n + 1)) for n in range(self.args.count) for suite in suites)
        total, reported = len(queue), time.monotonic()
        admission = processes.Admission(self.args.load, self.args.jobs)
        running: dict[processes.Process, tuple[Suite, Path, float]] = {}
        try:
            while (queue or running) and not self.interrupted:
                now = time.monotonic()
                for process, (suite, log, started) in list(running.items()):
                    if (code := process.poll()) is not None or now - started > self.args.timeout:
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


def run(args: argparse.Namespace, tests: dict[str, list[str]]) -> int:
    runner, started = Runner(args), time.monotonic()
    with tempfile.TemporaryDirectory(prefix="") as scratch:  # a short name, because tests create sockets in it
        os.chmod(scratch, 0o755)  # some tests run programs as another user
        os.environ["TMPDIR"] = scratch  # interrupted tests do not remove their files
        plan = Plan(tests, Path(scratch), race=args.race, drivers=args.drivers)
        for command in plan.builds:
            runner.build(command, Path(scratch, "build.log"))
        logs = Path(tempfile.mkdtemp(prefix="sema-repeat-", dir=Path(scratch).parent))
        with processes.cpu_load(args.load):
            runner.repeat(plan.suites, logs)
    report = runner.report
    report.print_summary()
    if not report.failures:
        logs.rmdir()
    outcome, code = ("interrupted", 130) if runner.interrupted else ("FAILED", 1) if report.failures else ("passed", 0)
    print(f"\n{outcome}: {report.finished} of {len(plan.suites) * args.count} runs, {time.monotonic() - started:.0f} s")
    return code


def main() -> int:
    args = parse_arguments()
    selection = select(args.base, args.path)
    if selection.unmatched:
        print("No test is selected for these changed helpers:", *selection.unmatched, sep="\n  ", file=sys.stderr)
    matching = {file: list(filter(args.run.search, names)) for file, names in selection.tests.items()}
    tests = {file: names for file, names in matching.items() if names}
    print(f"Selected {sum(map(len, tests.values()))} tests in {len(tests)} files.", file=sys.stderr)
    if tests and not args.list:
        return run(args, tests)
    for file, names in tests.items():
        for name in names:
            print(file, name)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    except (OSError, SyntaxError, subprocess.SubprocessError) as error:
        print(f".ci/repeat: {error}", file=sys.stderr)
        sys.exit(2)
