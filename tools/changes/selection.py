"""Finds the tests that differ between a commit and the working tree."""

import re
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from declarations import Declaration, parse

TEST_FILE = re.compile(r".*_test\.go|python/tests/(.*/)?test_\w+\.py|typescript/test/[^/]+\.test\.[cm]?js")
SUPPORT_FILE = re.compile(r"(python/tests|typescript/test|tests/conformance|internal/testutil|.*/testdata)/.*")
SCENARIO_TABLE = "tests/conformance/scenarios_test.go"
SCENARIO_TEST = "TestConformance"
GENERATED_TEST = f"{SCENARIO_TEST}/Generated"  # not in the table; implemented by generated*_test.go
WHOLE_FILE = "*"


@dataclass
class Selection:
    tests: dict[str, list[str]] = field(default_factory=dict)  # by file
    unmatched: list[str] = field(default_factory=list)  # changed test code for which no test is selected


def git(*args: str) -> str:
    return subprocess.check_output(["git", *args], text=True)


def git_files(command: str, *args: str) -> set[str]:
    return set(git(command, "-z", *args).split("\0")[:-1])


def changed_files(base: str | None, paths: list[str]) -> set[str]:
    """Return the files under `paths` that were added, changed or deleted since `base`, or all if it is None."""
    untracked = git_files("ls-files", "--others", "--exclude-standard", "--", *paths)
    if base:
        return untracked | git_files("diff", "--name-only", "--no-renames", base, "--", *paths)
    return untracked | git_files("ls-files", "--", *paths)


def select(base: str | None, paths: list[str]) -> Selection:
    """Select the tests under `paths` that have changed since `base`, or all of them if it is None."""
    files = changed_files(base, paths)
    old_files = git_files("ls-tree", "-r", "--name-only", base) if base else set()
    table = Path(SCENARIO_TABLE)
    scenarios = [d for d in parse(table.name, table.read_text()) if d.kind == "scenario"] if table.exists() else []

    selection = Selection()
    for file in sorted(file for file in files if Path(file).is_file()):
        if not TEST_FILE.fullmatch(file) or "testdata" in Path(file).parts:
            if base and SUPPORT_FILE.fullmatch(file) and file.endswith((".go", ".py", "js")):
                selection.unmatched.append(file)
            continue
        old = parse(file, git("show", f"{base}:{file}")) if file in old_files else []
        new = parse(file, Path(file).read_text())
        changed = set(new) - set(old)
        users = new + scenarios if Path(file).parent == table.parent else new
        if names := test_names(file, new, with_users(changed, users)):
            selection.tests[file] = names
        elif base and changed:
            selection.unmatched.append(file)
    return selection


def with_users(changed: set[Declaration], declarations: list[Declaration]) -> set[Declaration]:
    """Add the declarations that mention a changed helper, directly or through other helpers."""
    while True:
        helpers = {name for d in changed if d.kind == "helper" for name in d.names}
        users = {d for d in declarations if helpers & mentions(d.code)}
        if users <= changed:
            return changed
        changed = changed | users


def mentions(code: str) -> set[str]:
    """Return the identifiers in code. A selector counts both with its dot, as Go methods are named, and without."""
    return {*re.findall(r"\w+", code), *re.findall(r"\.\w+", code)}


def test_names(file: str, declarations: list[Declaration], changed: set[Declaration]) -> list[str]:
    if any(d.kind == "setup" for d in changed):
        if file.endswith("js"):
            return [WHOLE_FILE]
        changed = changed.union(declarations)
    tests = {d.names[0] for d in changed if d.kind == "test"}
    if Path(file).parent == Path(SCENARIO_TABLE).parent:
        tests.discard(SCENARIO_TEST)  # it would run every scenario
        tests.update(f"{SCENARIO_TEST}/{d.names[0]}" for d in changed if d.kind == "scenario")
        if changed and Path(file).name.startswith("generated"):
            tests.add(GENERATED_TEST)
    return sorted(tests)
