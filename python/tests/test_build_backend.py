"""Builds the package and installs it with pip, without a package index."""

import ast
import email
import os
import subprocess
import sys
import tarfile
import tomllib
import venv
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

import build_backend

PACKAGE = Path(build_backend.__file__).parent

Run = Callable[..., str]


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """Run a command without a package index and without this directory in the path."""

    def run(*command: str | Path) -> str:
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "PIP_"))}
        done = subprocess.run(
            command,
            cwd=tmp_path,
            env={**environment, "PIP_NO_INDEX": "1"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        assert done.returncode == 0, done.stdout
        return done.stdout

    return run


def test_pip_installs_editable_and_from_sdist(run: Run, tmp_path: Path, semanode: Path) -> None:
    venv.create(tmp_path / "venv")
    python = tmp_path / "venv/bin/python"
    pip = (sys.executable, "-m", "pip", "--python", python)  # faster than installing pip into the venv
    where = (python, "-c", "import semanode; print(semanode.__file__)")

    run(*pip, "install", "--editable", PACKAGE)
    assert run(*where).strip() == str(PACKAGE / "semanode/__init__.py")

    # Replace the editable install with a regular one, built from the source distribution.
    source = tmp_path / build_backend.build_sdist(str(tmp_path))
    run(*pip, "install", "--force-reinstall", source)
    installed = Path(run(*where).strip())
    assert installed.is_relative_to(tmp_path)
    assert installed.with_name("py.typed").exists()
    use_node = (
        "import sys, semanode.testing as t; print(t.TestNode(executable=sys.argv[1]).client().get('a').result().free)"
    )
    assert run(python, "-c", use_node, semanode).strip() == "True"
    for module in ("apps", "models", "migrations/__init__", "migrations/0001_initial"):
        assert (installed.parent / f"django/{module}.py").exists()


def test_build_is_reproducible(tmp_path: Path) -> None:
    another = tmp_path / "another"
    another.mkdir()
    source = tmp_path / build_backend.build_sdist(str(tmp_path))
    wheel = tmp_path / build_backend.build_wheel(str(tmp_path))
    subprocess.run(["tar", "-xf", source, "-C", another], check=True)

    (copy,) = another.iterdir()
    build = """
import sys, time
time.time = lambda: 1e9
import build_backend
build_backend.build_sdist(sys.argv[1])
build_backend.build_wheel(sys.argv[1])
"""
    subprocess.run([sys.executable, "-c", build, another], cwd=copy, env={"TZ": "Asia/Tokyo"}, check=True)
    assert (another / source.name).read_bytes() == source.read_bytes()
    assert (another / wheel.name).read_bytes() == wheel.read_bytes()


def test_sdist_metadata_version(tmp_path: Path) -> None:
    """The source distribution format requires metadata version 2.2 or later, and the license fields require 2.4."""
    with tarfile.open(tmp_path / build_backend.build_sdist(str(tmp_path))) as sdist:
        file = sdist.extractfile(f"{build_backend.NAME}/PKG-INFO")
        assert file is not None
        version = email.message_from_bytes(file.read())["Metadata-Version"]
    assert tuple(map(int, version.split("."))) >= (2, 4)


def test_metadata_has_readme_and_url() -> None:
    project = tomllib.loads((PACKAGE / "pyproject.toml").read_text("utf-8"))["project"]
    metadata = email.message_from_string(build_backend.METADATA.decode())
    assert metadata["Description-Content-Type"] == "text/markdown"
    assert metadata.get_payload() == (PACKAGE / project["readme"]).read_text("utf-8")
    assert metadata.get_all("Project-URL") == [f"{label}, {url}" for label, url in project["urls"].items()]


def test_wheel_has_the_license_of_a_release(tmp_path: Path) -> None:
    """deploy/release/build adds the file and the field to a copy of the sources."""
    subprocess.run(["tar", "-xf", build_backend.build_sdist(str(tmp_path))], cwd=tmp_path, check=True)
    copy = tmp_path / build_backend.NAME
    (copy / "LICENSE").write_text("terms")
    project = copy / "pyproject.toml"
    project.write_text(project.read_text().replace("[project]\n", '[project]\nlicense = "LicenseRef-Test"\n'))
    subprocess.run([sys.executable, "-c", "import build_backend; build_backend.build_wheel('.')"], cwd=copy, check=True)

    with zipfile.ZipFile(next(copy.glob("*.whl"))) as wheel:
        about = f"{build_backend.NAME}.dist-info"
        metadata = email.message_from_bytes(wheel.read(f"{about}/METADATA"))
        assert metadata["License-Expression"] == "LicenseRef-Test"
        assert wheel.read(f"{about}/licenses/{metadata['License-File']}") == b"terms"


def test_metadata_is_available_without_tomllib(tmp_path: Path) -> None:
    """Python 3.10 lacks tomllib. Its pip must get the metadata, so that it can report the version in one line."""
    script = "import sys; sys.modules['tomllib'] = None; import build_backend; print(build_backend.METADATA.decode())"
    metadata = subprocess.run([sys.executable, "-c", script], cwd=PACKAGE, capture_output=True, text=True).stdout
    assert "Name: semanode\n" in metadata and "Requires-Python: >=3.15\n" in metadata
    ast.parse((PACKAGE / "build_backend.py").read_text("utf-8"), feature_version=(3, 7))
