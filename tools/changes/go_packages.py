"""Finds the packages of a Go module that a change affects."""

import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

FIELDS = "Dir,ImportPath,Deps,TestImports,XTestImports,EmbedFiles"


@dataclass(frozen=True)
class Package:
    directory: Path  # from the root of the repository
    import_path: str
    dependencies: frozenset[str]  # direct and indirect, without those of the tests
    test_imports: frozenset[str]
    embedded: frozenset[Path]

    def is_built_from(self, file: Path) -> bool:
        is_source = file.parent == self.directory and file.suffix == ".go" and not file.name.endswith("_test.go")
        return is_source or file in self.embedded

    def is_tested_with(self, file: Path) -> bool:
        is_test = file.parent == self.directory and file.name.endswith("_test.go")
        return is_test or file.is_relative_to(self.directory / "testdata")


@dataclass(frozen=True)
class Affected:
    changed: list[Path]  # the directories of the packages whose own code or tests have changed
    importers: list[Path]  # those of the other packages that import changed code, also indirectly or only in tests


def module_of(file: Path) -> Path:
    """Return the directory of the module that contains a file. Modules below testdata do not count."""
    modules = (d for d in file.parents if "testdata" not in d.parts and (d / "go.mod").exists())
    return next(modules, Path())


def list_packages(module: Path) -> Iterator[Package]:
    # With -e, a package that does not compile is listed too, so that its build reports the error.
    output = subprocess.check_output(["go", "list", "-e", f"-json={FIELDS}", "./..."], cwd=module, text=True)
    for listed in json.loads("[" + output.replace("}\n{", "},{") + "]"):
        directory = Path(listed["Dir"]).resolve().relative_to(Path.cwd())
        yield Package(
            directory=directory,
            import_path=listed["ImportPath"],
            dependencies=frozenset(listed.get("Deps", [])),
            test_imports=frozenset(listed.get("TestImports", []) + listed.get("XTestImports", [])),
            embedded=frozenset(directory / name for name in listed.get("EmbedFiles", [])),
        )


def affected_packages(module: Path, files: set[Path]) -> Affected:
    packages = list(list_packages(module))
    if module / "go.mod" in files:
        return Affected(changed=[], importers=[p.directory for p in packages])

    rebuilt = {p.import_path for p in packages if any(map(p.is_built_from, files))}
    deleted = {path for p in packages for path in p.dependencies | p.test_imports if is_deleted(path, files)}
    roots = rebuilt | deleted
    stale = roots | {p.import_path for p in packages if p.dependencies & roots}

    affected = Affected(changed=[], importers=[])
    for package in packages:
        if package.import_path in rebuilt or any(map(package.is_tested_with, files)):
            affected.changed.append(package.directory)
        elif package.import_path in stale or package.test_imports & stale:
            affected.importers.append(package.directory)
    return affected


def is_deleted(import_path: str, files: set[Path]) -> bool:
    """Report whether the change has removed the directory of a package."""
    return any(import_path.endswith(f"/{file.parent}") and not file.parent.exists() for file in files)
