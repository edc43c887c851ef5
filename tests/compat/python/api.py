"""Describes the public API of the semanode package, or compares the package with such a description.

    api.py describe        print the API as JSON
    api.py compare FILE    print the incompatible changes since the API in FILE

Additions are compatible. Docstrings and type annotations are not compared.
"""

import dataclasses
import enum
import importlib
import inspect
import json
import pkgutil
import sys
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any, TypedDict

PROTOCOL_METHODS = ("__call__", "__enter__", "__exit__", "__aenter__", "__aexit__")
# The client creates these.
PRIVATE_CONSTRUCTORS = (
    "semanode.Answer",
    "semanode.Election",
    "semanode.Lock",
    "semanode.ShardWorker",
    "semanode.Stream",
)
NEEDS_FRAMEWORK = ("semanode.django",)  # The check runs without installed packages.


class Parameter(TypedDict):
    name: str
    position: int | None  # None if it is keyword-only
    keyword: bool
    variadic: bool
    default: str | None  # the repr, or None if it is required


class API(TypedDict):
    modules: list[str]
    facts: list[str]  # statements that must remain true
    signatures: dict[str, list[Parameter]]


def public_modules(name: str = "semanode") -> Iterator[ModuleType]:
    module = importlib.import_module(name)
    yield module
    for child in pkgutil.iter_modules(getattr(module, "__path__", [])):
        path = f"{name}.{child.name}"
        if not child.name.startswith("_") and path not in NEEDS_FRAMEWORK:
            yield from public_modules(path)


def exported_names(module: ModuleType) -> list[str]:
    defined = [name for name, value in vars(module).items() if inspect.getmodule(value) is module]
    return getattr(module, "__all__", [name for name in defined if not name.startswith("_")])


def describe(modules: Iterable[ModuleType]) -> API:
    api = API(modules=[], facts=[], signatures={})
    for module in modules:
        api["modules"].append(module.__name__)
        for name in exported_names(module):
            path, value = f"{module.__name__}.{name}", getattr(module, name)
            api["facts"].append(f"{path} is exported")
            if inspect.isclass(value):
                describe_class(api, path, value)
            elif callable(value):
                api["signatures"][path] = parameters(value)
    return api


def describe_class(api: API, path: str, cls: type[Any]) -> None:
    facts = api["facts"]
    facts.extend(f"{path} is a subclass of {base.__name__}" for base in cls.__mro__[1:] if is_public(base))
    if issubclass(cls, enum.Enum):
        facts.extend(f"{path}.{name} is {m.name} = {m.value!r}" for name, m in cls.__members__.items())
        return
    if path not in PRIVATE_CONSTRUCTORS:
        api["signatures"][path] = parameters(cls.__init__)[1:]
    if dataclasses.is_dataclass(cls):
        facts.extend(f"{path}.{field.name} is a dataclass field" for field in dataclasses.fields(cls))
        options = vars(cls)["__dataclass_params__"]
        facts.extend(f"{path} has {option}={getattr(options, option)}" for option in ("frozen", "eq"))
    if cls.__hash__ is not None:
        facts.append(f"{path} is hashable")
    for name in dir(cls):
        if name.startswith("_") and name not in PROTOCOL_METHODS:
            continue
        member = getattr(cls, name)
        if inspect.isfunction(member) or inspect.ismethod(member):
            api["signatures"][f"{path}.{name}"] = parameters(member)
            facts.append(f"{path}.{name} is {'an async' if inspect.iscoroutinefunction(member) else 'a plain'} method")
        elif not callable(member):
            facts.append(f"{path}.{name} is an attribute")
    if issubclass(cls, BaseException):
        facts.extend(f"{path}.{name} is an attribute" for name in exception_attributes(cls))


def is_public(cls: type) -> bool:
    package = sys.modules["semanode"]
    return cls.__module__ in ("builtins", "enum") or cls.__name__ in package.__all__


def exception_attributes(cls: Callable[..., BaseException]) -> list[str]:
    try:
        error = cls("message", name="name")
    except TypeError:  # The signature check reports this if the class is a released one.
        return []
    return [name for name in vars(error) if not name.startswith("_")]


def parameters(function: Callable[..., object]) -> list[Parameter]:
    return [
        Parameter(
            name=p.name,
            position=i if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD) else None,
            keyword=p.kind in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY),
            variadic=p.kind in (p.VAR_POSITIONAL, p.VAR_KEYWORD),
            default=None if p.default is p.empty else describe_default(p.default),
        )
        for i, p in enumerate(inspect.signature(function).parameters.values())
    ]


def describe_default(value: object) -> str:
    if dataclasses.is_dataclass(value) and not isinstance(value, type) and value == type(value)():
        return f"{type(value).__name__}()"  # Its repr would change with every added field.
    return repr(int(value) if isinstance(value, float) and value.is_integer() else value)


def incompatibilities(released: API, current: API) -> Iterator[str]:
    for fact in released["facts"]:
        if fact not in current["facts"]:
            yield f"no longer true: {fact}"
    for path, was in released["signatures"].items():
        if path not in current["signatures"]:
            yield f"{path} was removed"
        elif not path.endswith(("__exit__", "__aexit__")):  # Only the interpreter passes their arguments.
            yield from (f"{path}: {problem}" for problem in signature_changes(was, current["signatures"][path]))


def signature_changes(was: list[Parameter], now: list[Parameter]) -> Iterator[str]:
    remaining = {p["name"]: p for p in now}
    for old in was:
        name = old["name"]
        new = remaining.pop(name, None)
        if new is None:
            yield f"parameter {name} was removed"
        elif old["position"] is not None and new["position"] != old["position"]:
            yield f"parameter {name} is no longer at position {old['position']}"
        elif old["keyword"] and not new["keyword"]:
            yield f"parameter {name} can no longer be passed by keyword"
        elif old["default"] is not None and new["default"] != old["default"]:
            yield f"the default of {name} is {new['default'] or 'missing'}, was {old['default']}"
    for name, new in remaining.items():
        if new["default"] is None and not new["variadic"]:
            yield f"new parameter {name} is required"


def main() -> None:
    match sys.argv[1:]:
        case ["describe"]:
            json.dump(describe(public_modules()), sys.stdout, indent=1)
        case ["compare", file]:
            released: API = json.loads(Path(file).read_text())
            # Import only the released modules, because a newer one may need a framework such as Django.
            current = describe(map(importlib.import_module, released["modules"]))
            for change in incompatibilities(released, current):
                print(change)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
