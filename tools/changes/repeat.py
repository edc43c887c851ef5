"""Repeats the changed tests under CPU load, and lists the failures by test.

It selects the Go tests of all modules, the conformance scenarios, and the tests
of the Python and TypeScript clients. A test has changed if its code differs from
BASE, or that of a helper that it uses in the same file. Uncommitted changes count.
After a change to product code or a shared helper, use --all with --path.
The scenario Generated uses seed 1 in its first run, seed 2 in its second, and so on.

  .ci/repeat --list HEAD~3
  .ci/repeat --race --count 50 --path client
  .ci/repeat --all --path tests/conformance --run MultiLock --drivers go,cli

Ctrl-C stops the tests and the load, and prints the results so far.
Exit codes: 0 no failures, 1 a test failed, 2 usage or build error, 130 interrupted.
"""

import argparse
import re
import subprocess
import sys

import processes
from runner import Options, run
from selection import git, select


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


def main() -> int:
    args = parse_arguments()
    selection = select(args.base, args.path)
    if selection.unmatched:
        print("No test is selected for these changed helpers:", *selection.unmatched, sep="\n  ", file=sys.stderr)
    matching = {file: list(filter(args.run.search, names)) for file, names in selection.tests.items()}
    tests = {file: names for file, names in matching.items() if names}
    print(f"Selected {sum(map(len, tests.values()))} tests in {len(tests)} files.", file=sys.stderr)
    if tests and not args.list:
        options = Options(args.count, args.race, args.drivers, args.load, args.jobs, args.timeout)
        return run(options, tests)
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
