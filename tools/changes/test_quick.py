"""Runs the command in a small repository that has the layout of this one."""

import subprocess
import sys
from pathlib import Path

import pytest

COMMAND = [sys.executable, str(Path(__file__).with_name("quick.py"))]
ALWAYS = "go test -vet=off ./tests/repotest ./tests/mutation"
FILES = {
    "go.mod": "module sample\n\ngo 1.25\n",
    "tests/repotest/doc.go": "package repotest\n",
    "tests/mutation/doc.go": "package mutation\n",
    "base/base.go": "package base\n\nconst Limit = 1\n",
    "base/base_test.go": "package base\n",
    "base/testdata/case.txt": "",
    "middle/middle.go": 'package middle\n\nimport "sample/base"\n\nconst Limit = base.Limit\n',
    "user/user.go": "package user\n",
    "user/user_test.go": """package user

import (
\t"testing"

\t"sample/middle"
)

func TestLimit(t *testing.T) {
\tif middle.Limit != 1 {
\t\tt.Fail()
\t}
}

func TestSlow(t *testing.T) {
\tif testing.Short() {
\t\tt.Skip()
\t}
\tt.Log()
}
""",
    "user/docs_test.go": 'package user\n\nimport "testing"\n\nfunc TestPage(t *testing.T) { t.Log("user/guide.md") }\n',
    "ui/ui.go": 'package ui\n\nimport _ "embed"\n\n//go:embed page.html\nvar Page string\n',
    "ui/page.html": "",
    "other/go.mod": "module other\n",
    "other/other.go": "package other\n",
    "user/guide.md": "",
    "user/unread.md": "",
    "python/semanode/_lock.py": "",
    "python/tests/test_lock.py": "def test_lock():\n    pass\n",
    "typescript/src/lock.ts": "",
    "java/src/main/java/Hold.java": "",
    "java/src/test/java/HoldTest.java": "",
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


def quick(*args: str, base: str = "HEAD", code: int = 0) -> str:
    result = subprocess.run([*COMMAND, base, *args], stdout=subprocess.PIPE, text=True)
    assert result.returncode == code, result.stdout
    return result.stdout


def listed_tests() -> list[str]:
    return [line for line in quick("--list").splitlines() if "gofmt" not in line and line != ALWAYS]


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("base/base.go", ["go test -short ./base", "go test -short -vet=off ./middle ./user"]),
        ("base/base_test.go", ["go test -short ./base"]),
        ("base/testdata/case.txt", ["go test -short ./base"]),
        ("ui/page.html", ["go test -short ./ui"]),
        ("other/other.go", ["cd other && go vet ./..."]),
        ("user/guide.md", ["user/docs_test.go TestPage"]),
        ("user/unread.md", []),
        ("go.mod", ["go test -short -vet=off ./base ./middle ./tests/mutation ./tests/repotest ./ui ./user"]),
    ],
)
def test_change_selects_affected_go_tests(file: str, expected: list[str]) -> None:
    Path(file).write_text(FILES[file] + "\n")
    assert listed_tests() == expected


def test_change_of_the_go_client_selects_its_slow_tests() -> None:
    Path("client").mkdir()
    Path("client/client.go").write_text("package client\n")
    Path("ui/page.html").write_text("changed")
    assert listed_tests() == ["go test -short ./ui", "go test ./client"]


def test_change_of_the_caller_selects_the_slow_tests_of_the_go_client() -> None:
    Path("client").mkdir()
    Path("client/client.go").write_text('package client\n\nimport _ "sample/internal/client/caller"\n')
    for command in ("add .", "-c user.name=test -c user.email=test@example.com commit -qm client"):
        subprocess.run(["git", *command.split()], check=True)
    Path("internal/client/caller").mkdir(parents=True)
    Path("internal/client/caller/caller.go").write_text("package caller\n")
    assert listed_tests() == ["go test -short ./internal/client/caller", "go test ./client"]


def test_deleted_package_selects_its_importers() -> None:
    subprocess.run(["git", "rm", "-rq", "base"], check=True)
    assert listed_tests() == ["go test -short -vet=off ./middle ./user"]


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("python/semanode/_lock.py", ["ruff check", "mypy", "-drivers python-asyncio", "test_lock.py test_lock"]),
        ("typescript/src/lock.ts", ["lint", "build", "-drivers typescript"]),
        ("java/src/main/java/Hold.java", ["build java", "spotless:check", "-Dtest=HoldTest", "-drivers java"]),
        ("java/src/test/java/HoldTest.java", ["build java", "spotless:check", "-Dtest=HoldTest"]),
    ],
)
def test_change_of_a_client_selects_its_checks(file: str, expected: list[str]) -> None:
    Path(file).write_text("\n")
    listed = quick("--list")
    assert [text for text in expected if text not in listed] == []


@pytest.mark.parametrize(
    ("file", "old", "new", "code", "output"),
    [
        ("base/base.go", "= 1", "= 2 - 1", 0, "ok  \tsample/user"),
        ("base/base.go", "= 1", "= 2", 1, "--- FAIL: TestLimit"),
        ("base/base.go", "= 1", "=1", 1, "\nbase/base.go"),
        ("user/user_test.go", "t.Log()", "t.Fail()", 1, "FAIL user TestSlow"),
    ],
)
def test_exit_code_reports_the_result(file: str, old: str, new: str, code: int, output: str) -> None:
    Path(file).write_text(FILES[file].replace(old, new))
    assert output in quick(code=code)


def test_unchanged_tree_runs_nothing() -> None:
    assert quick().startswith("Nothing has changed")


def test_unknown_base_is_rejected() -> None:
    quick(base="missing", code=2)
