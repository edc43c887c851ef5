"""Splits test files into declarations. Go and JavaScript are split by indentation, which their formatters fix."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True)
class Declaration:
    # A helper affects the declarations that mention one of its names. Setup code affects every test of its file.
    kind: Literal["test", "scenario", "helper", "setup"]
    names: tuple[str, ...]
    code: str  # without comment lines


def parse(path: str, source: str) -> list[Declaration]:
    if path.endswith(".py"):
        return list(parse_python(ast.parse(source, path)))
    source = re.sub(r"(?m)^[ \t]*(//.*|/\*\*(?s:.*?)\*/)?\n", "", source)
    return list(parse_go(source) if path.endswith(".go") else parse_javascript(source))


def parse_python(module: ast.Module) -> Iterator[Declaration]:
    for node in module.body[bool(ast.get_docstring(module)) :]:
        code = ast.unparse(node)
        match node:
            case ast.Import() | ast.ImportFrom():
                pass
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef() if "autouse=True" not in code:
                yield Declaration("test" if node.name.startswith(("test", "Test")) else "helper", (node.name,), code)
            case ast.Assign(targets=[ast.Name(name)]) | ast.AnnAssign(target=ast.Name(name)) if name != "pytestmark":
                yield Declaration("helper", (name,), code)
            case _:
                yield Declaration("setup", (), code)


def parse_go(source: str) -> Iterator[Declaration]:
    # Literals and comments are matched only to skip them, because a raw string may contain a program.
    tokens = re.finditer(r"""(?m)`[^`]*`|"(?:\\.|[^"\\\n])*"|'\\?.'|//.*|^(func|var|const|type) """, source)
    starts = [token.start() for token in tokens if token[1]]
    for start, end in zip(starts, [*starts[1:], len(source)], strict=False):
        code = source[start:end]
        if code.startswith("var scenarios = []scenario{"):
            for entry in re.finditer(r'(?ms)^\t\{\s*name: +"([^"]+)".*?(?=^\t\{|^\})', code):
                yield Declaration("scenario", (entry[1],), entry[0])
        elif re.match(r"func (TestMain|init)\(", code):
            yield Declaration("setup", (), code)
        elif test := re.match(r"func ((?:Test|Fuzz|Example)\w*)\(", code):
            yield Declaration("test", (test[1],), code)
        elif method := re.match(r"func \(.*?\) (\w+)", code):
            yield Declaration("helper", ("." + method[1],), code)
        else:
            pattern = r"(?m)^\t" if re.match(r"\w+ \(\n", code) else r"^\w+ "
            names = ", ".join(re.findall(pattern + r"(\w+(?:, \w+)*)", code))
            yield Declaration("helper", tuple(names.split(", ")), code)


# A call with a literal title, its indented lines, and the line that closes it.
JAVASCRIPT_TEST = re.compile(r'(?m)^( *)(?:test|it)\(\s*"([^"\\]+)",.*\n(?:\1 .*\n)*(?:\1[})].*\n)?')


def parse_javascript(source: str) -> Iterator[Declaration]:
    for test in JAVASCRIPT_TEST.finditer(source):
        yield Declaration("test", (test[2],), test[0])
    # Tests with computed titles remain, and count as setup code.
    for code in re.split(r"(?m)^(?=\w)", JAVASCRIPT_TEST.sub("", source)):
        if helper := re.match(r"(?:async )?(?:function\*?|class|const|let) (\w+)", code):
            yield Declaration("helper", (helper[1],), code)
        elif code and not code.startswith("import "):
            yield Declaration("setup", (), code)
