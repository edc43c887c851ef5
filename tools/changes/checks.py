"""Maps changed files to the linters and tests that cover them, within the time of a quick run."""

import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

from go_packages import affected_packages, module_of
from selection import TEST_FILE, git_files

ROOT = Path()

# The tests of the documentation, the layout and the mutations read files of every kind.
REPOSITORY_TESTS = ["./tests/repotest", "./tests/mutation"]

# Only the slow tests of the Go client cover some of its recovery rules, so a change of either package runs all of them.
GO_CLIENT = Path("client")
GO_CALLER = Path("internal/client/caller")

JAVA_CLIENT = r"java/(src/|pom\.xml)"
JAVA_PAGES = r"docs/(clients/java|clients/java-features|guides/spring)\.md"

# The steps that cover more of a change than a quick run does, by a pattern for its files.
FURTHER_STEPS = {
    r"proto/|buf\.|.*go\.mod$": "lint",
    r"python/|tests/compat/python/|tools/changes/": "python",
    r"typescript/": "typescript",
    r"java/(?!bench/)|" + JAVA_PAGES: "java",
    r"java/(pom\.xml|consumers/|src/shaded/)": "java-versions",
    r"client/|internal/(client|server/httpapi)/|tests/conformance/": "conformance",
    r"cluster/internal/(datadir|disklog|consensus)/": "long",
    r"tests/compat/|fsm/|proto/": "compat",
    r"internal/redis/": "redis",
    r"internal/server/webui/": "webui",
    r"fence/|examples/simulation/": "postgres",
    r"fence/|(python/semanode|typescript/src)/fence|java/.*(Fence|Statements|Database)|.*/fencing": "fencing",
    r"typescript/(src/fence|test/layer)|docs/guides/fencing-drivers|examples/fencing|.*_django_cache": "data-layers",
    r"examples/web/|docs/guides/web\.md": "web",
    r"examples/(chaos|replicated)/": "examples",
    r"(examples/chaos|java)/spring/": "spring-chaos",
    r"deploy/": "deploy",
    r"(java/)?bench/": "bench",
}


@dataclass(frozen=True)
class Check:
    """A command that must exit with 0."""

    command: list[str]
    directory: Path = field(default=ROOT)


def linters(files: set[str]) -> list[Check]:
    checks = []
    if go_files := sorted(file for file in files if file.endswith(".go") and Path(file).exists()):
        checks.append(Check(["sh", "-c", '! gofmt -l "$@" 2>&1 | grep .', "gofmt", *go_files]))
    if any_match(r"\.ci/|\.github/", files):
        checks.append(Check([".ci/run", "scripts"]))
    if any_match(r"python/.*\.(py|toml)$", files):
        for tool in (["ruff", "check"], ["ruff", "format", "--check"], ["mypy"]):
            checks.append(Check([sys.executable, "-m", *tool], Path("python")))
    if any_match(r"typescript/(?!.*\.md$)", files):
        if not Path("typescript/node_modules").exists():
            checks.append(
                Check(["npm", "ci", "--prefer-offline", "--no-audit", "--ignore-scripts"], Path("typescript"))
            )
        for script in ("lint", "build"):  # the build checks the types
            checks.append(Check(["npm", "run", "--silent", script], Path("typescript")))
    if any_match(JAVA_CLIENT, files) or any_match(JAVA_PAGES, files):
        checks.append(Check([".ci/build", "java"]))
    if any_match(r"java/.*\.java$", files):
        checks.append(Check(["mvn", "-B", "-q", "spotless:check"], Path("java")))
    return checks


def go_tests(files: set[str]) -> list[Check]:
    """Return the tests of the changed packages, and then those of their importers, so that most failures come early."""
    paths = {Path(file) for file in files}
    checks = []
    affected = affected_packages(ROOT, paths)
    if short := [package for package in affected.changed if package != GO_CLIENT]:
        checks.append(Check(["go", "test", "-short", *patterns(short)]))
    importers = affected.importers
    if GO_CLIENT in affected.changed or GO_CALLER in affected.changed:
        checks.append(Check(["go", "test", *patterns([GO_CLIENT])]))
        importers = [package for package in importers if package != GO_CLIENT]
    checks.append(Check(["go", "test", "-vet=off", *REPOSITORY_TESTS]))
    if importers:
        checks.append(Check(["go", "test", "-short", "-vet=off", *patterns(importers)]))

    # The tests of the other modules need servers, so their own steps run them.
    modules = {module_of(path) for path in paths if path.suffix == ".go"} - {ROOT}
    return checks + [Check(["go", "vet", "./..."], module) for module in sorted(modules)]


def java_tests(files: set[str]) -> list[Check]:
    """Return the changed test classes, and those that are named after a changed class."""
    changed = {Path(file).stem.removesuffix("Test") + "Test" for file in files if re.match(JAVA_CLIENT, file)}
    if any_match(JAVA_PAGES, files):
        changed.add("ManualTest")
    classes = changed & {path.stem for path in Path("java/src/test/java").rglob("*Test.java")}
    if not classes:
        return []
    semanode = str(Path("java/target/semanode").absolute())
    selection = ["-Dtest=" + ",".join(sorted(classes))]
    selection += ["-DfailIfNoTests=false", "-Dsurefire.failIfNoSpecifiedTests=false"]  # all may be slow
    return [
        Check(["go", "build", "-o", semanode, "./cmd/semanode"]),
        Check(["env", f"SEMANODE={semanode}", "mvn", "-B", "-q", "surefire:test", *selection], Path("java")),
    ]


def conformance(files: set[str]) -> list[Check]:
    """Return the fixed scenarios for one driver of each changed client. The Go client has tests in virtual time."""
    drivers = []
    if any_match(r"python/semanode/", files):
        drivers.append("python-asyncio")
    if any_match(r"typescript/src/", files):
        drivers.append("typescript")
    if any_match(r"java/src/main/", files):
        drivers.append("java")
    if not drivers:
        return []
    flags = ["-skip", "TestConformance/Generated", "-drivers", ",".join(drivers), "-python", sys.executable]
    return [Check(["go", "test", "-vet=off", "-count=1", "./tests/conformance", *flags])]


def related_test_files(files: set[str]) -> list[str]:
    """Return the test files that are named after a changed module of a client, or that read a changed page."""
    related = set()
    for path in map(Path, files):
        name = path.stem.lstrip("_")
        if path.is_relative_to("python/semanode"):
            related.add(f"python/tests/test_{name}.py")
        elif path.is_relative_to("typescript/src"):
            related.add(f"typescript/test/{name}.test.js")

    if pages := [Path(file).name + '"' for file in files if file.endswith(".md")]:
        for file in filter(TEST_FILE.fullmatch, git_files("ls-files", "--", "*docs*")):
            if Path(file).exists() and any(page in Path(file).read_text() for page in pages):
                related.add(file)
    return sorted(file for file in related if Path(file).exists())


def is_quick(test_file: str) -> bool:
    """Report whether the tests of a file run without servers other than Sema's own, and without old releases."""
    return module_of(Path(test_file)) == ROOT and not test_file.startswith("tests/compat/")


def further_steps(files: set[str]) -> list[str]:
    return [step for pattern, step in FURTHER_STEPS.items() if any_match(pattern, files)]


def any_match(pattern: str, files: set[str]) -> bool:
    return any(re.match(pattern, file) for file in files)


def patterns(directories: list[Path]) -> list[str]:
    return [f"./{directory}" if directory != ROOT else "." for directory in directories]
