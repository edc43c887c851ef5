"""Runs the command in a small repository that has the layout of this one."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

COMMAND = [sys.executable, str(Path(__file__).with_name("repeat.py")), "HEAD", "--load=0"]
GO, PYTHON, NODE = "module/a_test.go", "python/tests/test_a.py", "typescript/test/a.test.mjs"
TABLE, SCENARIO = "tests/conformance/scenarios_test.go", "tests/conformance/scenario_a_test.go"
GENERATED = "tests/conformance/generated_run_test.go"
FILES = {
    "go.mod": "module sample\n",
    "cmd/semanode/main.go": "package main\nfunc main() {}\n",
    "module/go.mod": "module other\n",
    "typescript/package.json": '{"scripts": {"build": "true"}}',
    "typescript/node_modules/empty": "",
    GO: """package a
import "testing"
const (
\tlimit = 1
)
func valid() bool { return limit < 2 }
// comment
func TestA(t *testing.T) {
\tt.Run("case", func(t *testing.T) { if !valid() { t.Fail() } })
}
func TestB(t *testing.T) {
\tt.Log(`
func TestQuoted(`)
}
""",
    PYTHON: """import os
pytestmark = []
limit = 1
def test_a():
    assert limit < 2  # comment
def test_b():
    pass
""",
    NODE: """import { describe, it } from "node:test";
const limit = 1;
describe("suite", () => {
  it("a (nested)", () => {
    if (limit > 1) throw new Error();
  });
  it("b", () => "body");
  it(`computed ${0}`, () => {});
});
""",
    TABLE: 'var scenarios = []scenario{\n\t{name: "A", run: first},\n\t{name: "B", run: second(0)},\n}\n',
    SCENARIO: "func first(s *scene) {}\n",
    GENERATED: "func (g *generated) run() {}\n",
}


@pytest.fixture(autouse=True)
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TMPDIR", str(tmp_path.parent))
    for name, text in FILES.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    for command in ("init -q", "add .", "-c user.name=test -c user.email=test@example.com commit -qm base"):
        subprocess.run(["git", *command.split()], check=True)


def edit(file: str, old: str, new: str) -> None:
    assert old in FILES[file]
    Path(file).write_text(FILES[file].replace(old, new))


def repeat(*args: str, code: int = 0) -> str:
    result = subprocess.run([*COMMAND, *args], stdout=subprocess.PIPE, text=True)
    assert result.returncode == code, result.stdout
    return result.stdout


@pytest.mark.parametrize(
    ("file", "old", "new", "selected"),
    [
        (GO, "comment", "other", []),
        (GO, "limit = 1", "limit = 0", ["TestA"]),
        (GO, "TestQuoted", "TestOther", ["TestB"]),
        (PYTHON, "comment", "other", []),
        (PYTHON, "limit = 1", "limit = 0", ["test_a"]),
        (PYTHON, "def test_b", "@mark\ndef test_b", ["test_b"]),
        (PYTHON, "[]", "[mark]", ["test_a", "test_b"]),
        (NODE, "limit = 1", "limit = 0", ["a (nested)"]),
        (NODE, "body", "other", ["b"]),
        (NODE, "${0}", "${1}", ["*"]),
        (TABLE, "second(0)", "second(1)", ["TestConformance/B"]),
        (SCENARIO, "{}", "{ s.wait() }", ["TestConformance/A"]),
        (GENERATED, "{}", "{ g.wait() }", ["TestConformance/Generated"]),
    ],
)
def test_change_selects_affected_tests(file: str, old: str, new: str, selected: list[str]) -> None:
    edit(file, old, new)
    assert repeat("--list").splitlines() == [f"{file} {name}" for name in selected]


def test_filters_apply_to_untracked_and_unchanged_files() -> None:
    Path(GO).rename("b_test.go")
    assert repeat("--list", "--run=B") == "b_test.go TestB\n"
    assert repeat("--list", "--path=python") == ""
    assert repeat("--list", "--path=python", "--all") == f"{PYTHON} test_a\n{PYTHON} test_b\n"


@pytest.mark.parametrize("argument", ["--count=0", "--path=missing", "--run=("])
def test_invalid_argument_is_rejected(argument: str) -> None:
    repeat(argument, code=2)


@pytest.mark.parametrize(
    ("file", "test"),
    [(GO, "module TestA/case"), (PYTHON, "python tests/test_a.py::test_a"), (NODE, f"{NODE} a (nested)")],
)
def test_failures_are_listed_by_test(file: str, test: str) -> None:
    if file == NODE and not shutil.which("npm"):
        pytest.skip("needs npm")
    edit(file, "limit = 1", "limit = 2")
    (failure,) = repeat("--count=2", code=1).split("Failures:\n")[1].split("\n\n")[0].splitlines()
    assert failure.startswith(f"  2 of 2  {test}  ")
    assert Path(failure.split()[-1]).exists()


@pytest.mark.parametrize(
    ("body", "timeout", "code", "line"),
    [
        ("os._exit(3)", 900, 1, "1 of 1  python (crashed)"),
        ("import signal; signal.pause()", 1, 1, "1 of 1  python (timed out)"),
        ("import pytest; pytest.skip()", 900, 0, "setup):\n  python tests/test_a.py::test_b"),
    ],
)
def test_run_without_result_is_reported(body: str, timeout: int, code: int, line: str) -> None:
    edit(PYTHON, "pass", body)
    assert line in repeat("--count=1", f"--timeout={timeout}", code=code)


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_interrupt_stops_tests_and_load() -> None:
    # The test records the children of the command, which is its parent, and interrupts it.
    record = "open('../children', 'w').write(open(f'/proc/{p}/task/{p}/children').read())"
    edit(PYTHON, "pass", f"import signal; p = os.getppid(); {record}; os.kill(p, {signal.SIGINT}); signal.pause()")
    assert "interrupted: 0 of 1" in repeat("--count=1", "--load=1", code=130)
    children = Path("children").read_text().split()
    assert [os.path.exists(f"/proc/{pid}") for pid in children] == [False, False]
