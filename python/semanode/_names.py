"""Computes lock names from the arguments of a call.

A name with a memory address differs between processes and between equal objects, so its lock would exclude nothing.
"""

import gc
import inspect
import re
import string
from annotationlib import Format
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from types import FrameType, FunctionType, ModuleType
from typing import Any

from semanode import _arguments
from semanode._errors import InvalidRequest
from semanode._model import Part

MAX_OBJECTS = 10_000
"""How many objects are searched for the origin of a number that may be an address."""

_HEX_NUMBER = re.compile(r"0x([0-9a-fA-F]{6,16})\b")
_DEFAULT_REPR = re.compile(r"<[^<]* at 0x([0-9a-fA-F]{6,16})[>;,]|> at 0x([0-9a-fA-F]{6,16})>")


def name_function(name: str | Callable[..., str], function: Callable[..., Any]) -> Callable[..., str]:
    """Return a function that computes the lock name for a call of `function`."""
    if not callable(name):
        return _template(name, function)
    name_of = name

    def computed(*args: Any, **kwargs: Any) -> str:
        return _checked(_arguments.text("name", name_of(*args, **kwargs)), (args, kwargs))

    return computed


def parts_function(
    also: Iterable[Part | str] | Callable[..., Iterable[Part | str]], function: Callable[..., Any]
) -> Callable[..., list[Part]]:
    """The same as `name_function`, for the other names of a multi-lock."""
    if not callable(also):
        templates = [(part, _template(part.name, function)) for part in _arguments.also(also)]
        return lambda *args, **kwargs: [replace(part, name=name_of(*args, **kwargs)) for part, name_of in templates]
    also_of = also

    def computed(*args: Any, **kwargs: Any) -> list[Part]:
        parts = _arguments.also(also_of(*args, **kwargs))
        return [replace(part, name=_checked(part.name, (args, kwargs))) for part in parts]

    return computed


def _checked(name: str, arguments: object) -> str:
    """Check a name that the program's own function has computed. That function may use `id` on purpose."""
    if _has_default_repr(name, arguments):
        raise _address_error(name, name)
    return name


def _template(template: str, function: Callable[..., Any]) -> Callable[..., str]:
    # The annotations may use names that are not defined yet.
    signature = inspect.signature(function, annotation_format=Format.STRING)
    formatter = _Formatter(template)
    for field in _fields(template):
        if re.split(r"[.\[]", field)[0] not in signature.parameters:
            title = getattr(function, "__qualname__", repr(function))
            raise InvalidRequest(f"the lock name {template!r} uses {{{field}}}, which {title} does not take")

    def name(*args: Any, **kwargs: Any) -> str:
        bound = signature.bind(*args, **kwargs)
        bound.apply_defaults()
        return formatter.vformat(template, (), bound.arguments)

    return name


def _fields(template: str) -> Iterator[str]:
    """Yield the fields of a format string, including those inside format specifications."""
    for _, field, specification, _ in string.Formatter().parse(template):
        if field is not None:
            yield field
            yield from _fields(specification or "")


class _Formatter(string.Formatter):
    """Formats like `str.format`, but rejects a field whose text contains a memory address."""

    def __init__(self, template: str) -> None:
        self._template = template

    def convert_field(self, value: Any, conversion: str | None) -> Any:
        if not conversion:
            return value
        return self._check(super().convert_field(value, conversion), value)

    def format_field(self, value: Any, format_spec: str) -> str:
        return self._check(format(value, format_spec), value)

    def _check(self, text: str, value: object) -> str:
        if _has_default_repr(text, value) or _has_id(text, value):
            raise _address_error(self._template, text)
        return text


def _has_default_repr(text: str, source: object) -> bool:
    """Report whether text has the form `<... at 0x...>`, and the number was not copied from a string in `source`."""
    numbers = {match[1] or match[2] for match in _DEFAULT_REPR.finditer(text)}
    if not numbers:
        return False
    for item in _reachable(source):
        if issubclass(type(item), str):
            numbers = {number for number in numbers if number not in item}
        elif issubclass(type(item), bytes | bytearray):
            numbers = {number for number in numbers if number.encode() not in item}
    return bool(numbers)


def _has_id(text: str, source: object) -> bool:
    """Report whether text contains the address of an object in `source`, as a custom `__repr__` may."""
    numbers = {int(digits, 16) for digits in _HEX_NUMBER.findall(text)}
    return bool(numbers) and any(id(item) in numbers for item in _reachable(source))


def _reachable(source: object) -> Iterator[Any]:
    """Yield an object and the data that it refers to, nearest first, without running any code of the program."""
    found: list[Any] = [source]
    seen = {id(source)}
    for item in found:
        yield item
        if issubclass(type(item), type | ModuleType | FunctionType | FrameType):  # these lead to the whole program
            continue
        keys: list[object] = list(dict.keys(item)) if issubclass(type(item), dict) else []
        for other in gc.get_referents(item) + keys:  # the garbage collector omits keys that are strings
            if id(other) not in seen and len(found) < MAX_OBJECTS:
                seen.add(id(other))
                found.append(other)


def _address_error(name: str, text: str) -> InvalidRequest:
    return InvalidRequest(
        f"a lock name must be the same in every process, but {text!r} contains a memory address: "
        "use an attribute that identifies the object, as in {account.id}, or define __str__",
        name=name,
    )
