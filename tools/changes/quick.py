"""Tests what has changed since a commit, including uncommitted changes. It implements ".ci/run quick".

Exit codes: 0 no failures, 1 a check failed, 2 usage or build error, 130 interrupted.
"""

import argparse
import shlex
import subprocess
import sys

import checks
from runner import Options, run
from selection import changed_files, git, select

MAX_COMMAND_WIDTH = 160


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("base", metavar="BASE", help="commit to compare with")
    parser.add_argument("--list", action="store_true", help="print the checks and exit")
    args = parser.parse_args()
    try:
        args.base = git("merge-base", args.base, "HEAD").strip()
    except subprocess.CalledProcessError:
        parser.error(f"cannot compare with {args.base}: set SEMA_BASE to the commit before your changes")
    return args


def select_tests(base: str, files: set[str]) -> dict[str, list[str]]:
    """Return the tests that run in full, by file: the changed ones, and all in the related files."""
    tests = select(base, []).tests
    if related := checks.related_test_files(files):
        tests |= select(None, related).tests
    return {file: names for file, names in tests.items() if checks.is_quick(file)}


def describe(check: checks.Check) -> str:
    command = shlex.join(check.command)
    return command if check.directory == checks.ROOT else f"cd {check.directory} && {command}"


def passes(check: checks.Check) -> bool:
    text = describe(check)
    print("\n$", text if len(text) <= MAX_COMMAND_WIDTH else text[:MAX_COMMAND_WIDTH] + " ...")
    return subprocess.run(check.command, cwd=check.directory).returncode == 0


def main() -> int:
    args = parse_arguments()
    files = changed_files(args.base, [])
    if not files:
        print(f"Nothing has changed since {args.base[:8]}. Set SEMA_BASE to compare with an earlier commit.")
        return 0
    commands = checks.linters(files) + checks.go_tests(files) + checks.java_tests(files) + checks.conformance(files)
    tests = select_tests(args.base, files)
    if args.list:
        print(*map(describe, commands), sep="\n")
        for file, names in tests.items():
            print(file, *names)
        return 0

    print(f"Files that have changed since {args.base[:8]}: {len(files)}")
    if not all(map(passes, commands)):
        return 1
    if tests:
        print(f"\nRunning {sum(map(len, tests.values()))} changed or related tests in full.")
        if code := run(Options(drivers="go"), tests):
            return code
    if steps := checks.further_steps(files):
        print("\nThese steps have slower tests of the change: .ci/run", *steps)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    except (OSError, SyntaxError, subprocess.SubprocessError) as error:
        print(f".ci/run quick: {error}", file=sys.stderr)
        sys.exit(2)
