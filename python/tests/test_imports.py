"""Checks the structure of the package."""

import ast
import graphlib
from collections.abc import Iterator
from pathlib import Path

import semanode

SOURCES = {path.stem: path for path in Path(semanode.__file__).parent.glob("*.py")}


def imported_modules(source: Path) -> Iterator[str]:
    """Yield the package's modules that a file imports, including in functions and under TYPE_CHECKING."""
    for node in ast.walk(ast.parse(source.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            prefix = ".".join(filter(None, ["semanode" if node.level else None, node.module]))
            names = [f"{prefix}.{alias.name}" for alias in node.names]
        else:
            continue
        for name in names:
            package, module, *_ = *name.split("."), ""
            if package == "semanode":
                yield module if module in SOURCES else "__init__"


def test_import_graph_has_no_cycle() -> None:
    graph = {name: set(imported_modules(source)) for name, source in SOURCES.items()}
    assert "_lock" in graph["_client"]
    graphlib.TopologicalSorter(graph).prepare()  # raises CycleError, which lists the modules
