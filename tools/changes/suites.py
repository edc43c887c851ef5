"""Builds the selected tests, and reads the output of their test runners."""

import re
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from selection import GENERATED_TEST, WHOLE_FILE

Results = dict[str, bool]  # whether each test passed; skipped tests are absent

PYTEST_BATCH = 20  # pytest runs its tests one at a time, but each process has to start its own nodes


@dataclass(frozen=True)
class Suite:
    """A command that runs some tests once."""

    label: str
    directory: Path
    command: list[str]
    tests: list[str]
    parse: Callable[[str], Results]

    def command_for(self, repetition: int) -> list[str]:
        if self.tests == [GENERATED_TEST]:  # each seed starts a cluster and all drivers, so a run has only one
            return [*self.command, "-seeds", "1", "-first-seed", str(repetition)]
        return self.command


class Plan:
    """The suites of a selection, and the commands that must run once before them."""

    def __init__(self, tests: dict[str, list[str]], scratch: Path, *, race: bool, drivers: str) -> None:
        self.builds: list[list[str]] = []
        self.semanode = str(scratch / "semanode")
        self._scratch, self._race, self._drivers = scratch, race, drivers
        packages: dict[tuple[Path, bool], set[str]] = defaultdict(set)
        for file, names in tests.items():
            if file.endswith(".go"):
                failpoint = re.search(r"(?m)^//go:build.* failpoint", Path(file).read_text())
                packages[Path(file).parent, bool(failpoint)].update(names)
        python = [f"{file.removeprefix('python/')}::{n}" for file in tests if file.endswith(".py") for n in tests[file]]
        self.suites = [
            *self._python(python),
            *(suite for (path, failpoint), names in packages.items() for suite in self._go(path, failpoint, names)),
            *(self._node(file, names) for file, names in tests.items() if file.endswith("js")),
        ]

    def _build(self, *command: str) -> None:
        if list(command) not in self.builds:
            self.builds.append(list(command))

    def _build_semanode(self) -> None:
        self._build("go", "build", "-o", self.semanode, "./cmd/semanode")

    def _build_typescript(self) -> None:
        if not Path("typescript/node_modules").exists():
            self._build("npm", "--prefix", "typescript", "ci", "--prefer-offline", "--no-audit", "--ignore-scripts")
        self._build("npm", "--prefix", "typescript", "run", "build")

    def _go(self, package: Path, failpoint: bool, names: set[str]) -> Iterator[Suite]:
        binary = str(self._scratch / f"{len(self.builds)}.test")
        flags = ["-race"] * self._race + ["-tags=failpoint"] * failpoint
        self._build("go", "test", "-C", str(package), "-c", "-vet=off", *flags, "-o", binary)
        command = [binary, "-test.v", "-test.parallel", "8"]
        if package == Path("tests/conformance"):
            self._build_semanode()
            if self._drivers == "all" or "typescript" in self._drivers:
                self._build_typescript()
            if self._drivers == "all" or "java" in self._drivers:
                self._build(".ci/build", "java")
            command += ["-drivers", self._drivers, "-python", sys.executable, "-semanode", self.semanode]
        for batch in filter(None, (sorted(names & {GENERATED_TEST}), sorted(names - {GENERATED_TEST}))):
            pattern = "|".join("^" + name.replace("/", "$/^") + "$" for name in batch)
            yield Suite(str(package), package, [*command, "-test.run", pattern], batch, parse_go)

    def _python(self, names: list[str]) -> Iterator[Suite]:
        pytest = ["env", f"SEMANODE={self.semanode}", sys.executable, "-m", "pytest", "-v", "-p", "no:cacheprovider"]
        for start in range(0, len(names), PYTEST_BATCH):
            self._build_semanode()
            batch = names[start : start + PYTEST_BATCH]
            yield Suite("python", Path("python"), [*pytest, "--color=no", *batch], batch, parse_pytest)

    def _node(self, file: str, names: list[str]) -> Suite:
        self._build_semanode()
        self._build_typescript()
        command = ["env", f"SEMANODE={self.semanode}", "node", "--test", "--test-reporter=tap"]
        command += [f"--test-name-pattern=^{re.escape(name)}$" for name in names if name != WHOLE_FILE]
        return Suite(file, Path("typescript"), [*command, file.removeprefix("typescript/")], names, parse_tap)


def parse_go(output: str) -> Results:
    results = {name: result == "PASS" for result, name in re.findall(r"(?m)^ *--- (PASS|FAIL): (\S+)", output)}
    failed = [name for name, passed in results.items() if not passed]
    return {name: passed for name, passed in results.items() if not any(f.startswith(name + "/") for f in failed)}


def parse_pytest(output: str) -> Results:
    lines = re.findall(r"(?m)^(\S+::.*?)(?: <- \S+)? (PASSED|FAILED|ERROR)\b", output)
    return {name: result == "PASSED" for name, result in lines}  # an error in a teardown comes last


def parse_tap(output: str) -> Results:
    results: Results = {}
    for _, result, name, details in re.findall(r"(?m)^( *)(ok|not ok) \d+ - (.*)\n((?:\1  .*\n)*)", output):
        if " # SKIP" not in name and "failureType: 'subtestsFailed'" not in details:
            name = name.replace("\\#", "#")
            results[name] = results.get(name, True) and result == "ok"  # titles need not be unique
    return results
