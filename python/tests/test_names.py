"""`synchronized` rejects a lock name that contains a memory address, and no other name."""

import enum
import functools
import uuid
import weakref
from collections import deque
from dataclasses import dataclass
from datetime import date
from pathlib import PurePosixPath
from types import SimpleNamespace

import pytest
from support import Network

import semanode

LOOKALIKE = "<Account object at 0x7f0123456789>"


class Plain:
    id = 7

    def method(self) -> None: ...


@dataclass
class Box:
    content: object


class WithStr(Plain):
    def __str__(self) -> str:
        return "seven"


class WithFormat(Plain):
    def __format__(self, specification: str) -> str:
        return "seven" + specification


class WithOwnAddress:
    def __repr__(self) -> str:
        return f"Connection({id(self):#x})"


class Proxy:
    """Represents an object to which it has no reference, as the request proxies of web frameworks do."""

    def __str__(self) -> str:
        return str(PLAIN)


class Register:
    def __str__(self) -> str:
        return f"register at {0x40021000:#x}"


class Color(enum.Enum):
    RED = 1


PLAIN = Plain()
ADDRESSES = {
    "object": ("{value}", PLAIN),
    "attribute": ("{value.content}", Box(PLAIN)),
    "index": ("{value[0]}", [PLAIN]),
    "method instead of attribute": ("{value.method}", PLAIN),
    "!r": ("{value!r}", WithStr()),
    "!a": ("{value!a}", WithStr()),
    "!s": ("{value!s}", WithFormat()),
    "truncated": (f"{{value!s:.{len(str(PLAIN)) - 3}}}", PLAIN),
    "nested specification": ("{value[0]:{value[1]}}", (WithFormat(), PLAIN)),
    "list of objects with __str__": ("{value}", [WithStr()]),
    "dict key": ("{value}", {PLAIN: 1}),
    "nested containers": ("{value}", (1, {"a": deque([frozenset([PLAIN])])})),
    "dataclass": ("{value}", Box(Box(PLAIN))),
    "namespace": ("{value}", SimpleNamespace(account=PLAIN)),
    "beside a lookalike": ("{value}", [LOOKALIKE, PLAIN]),
    "function": ("{value}", lambda: None),
    "partial": ("{value}", functools.partial(print, PLAIN)),
    "bound method": ("{value}", PLAIN.method),
    "built-in method": ("{value}", [].append),
    "generator": ("{value}", (n for n in ())),
    "iterator": ("{value}", map(str, ())),
    "weak reference": ("{value}", weakref.ref(PLAIN)),
    "custom repr": ("{value}", Box(WithOwnAddress())),
    "proxy": ("{value}", Proxy()),
}
STABLE = {
    "attribute": ("{value.id}", PLAIN),
    "__str__": ("{value} {value!s:>9}", WithStr()),
    "__format__": ("{value} {value:x}", WithFormat()),
    "nested specification": ("{value[0]:0{value[1]}} {{value}}", (7, 4)),
    "string": ("{value} {value!r}", LOOKALIKE),
    "strings in containers": ("{value}", Box([LOOKALIKE])),
    "dict key": ("{value}", {LOOKALIKE: 1}),
    "bytes": ("{value}", LOOKALIKE.encode()),
    "path": ("{value}", PurePosixPath("/", LOOKALIKE)),
    "computed number": ("{value}", Register()),
    "hexadecimal number": ("{value:#x}", 0x7F0123456789),
    "literal": (LOOKALIKE + "{value}", 1),
    "values": ("{value}", (None, 1.5, Color.RED, uuid.UUID(int=1), date(2030, 1, 1), Plain, len)),
}


@pytest.mark.parametrize(("template", "value"), ADDRESSES.values(), ids=ADDRESSES)
def test_template_rejects_an_address(network: Network, client: semanode.Client, template: str, value: object) -> None:
    for decorator in client.synchronized(template), client.synchronized("a", also=[template]):
        with pytest.raises(semanode.InvalidRequest, match="memory address"):
            decorator(lambda value: None)(value)
    assert not network.attempts


@pytest.mark.parametrize(("template", "value"), STABLE.values(), ids=STABLE)
def test_template_accepts_a_stable_name(client: semanode.Client, template: str, value: object) -> None:
    name_of = client.synchronized(template)(lambda value: semanode.current_lock().name)
    assert name_of(value) == template.format(value=value)


def test_name_function_rejects_a_default_repr(client: semanode.Client) -> None:
    for decorator in client.synchronized(lambda v: f"a/{v}"), client.synchronized("a", also=lambda v: [f"a/{v}"]):
        work = decorator(lambda v: "done")
        assert work(LOOKALIKE) == "done"
        with pytest.raises(semanode.InvalidRequest, match="memory address"):
            work(PLAIN)


def test_unknown_field_in_a_specification_is_rejected_at_once(client: semanode.Client) -> None:
    with pytest.raises(semanode.InvalidRequest, match="typo"):
        client.synchronized("{value:{typo}}")(lambda value: None)


@pytest.mark.parametrize("annotation", ["Account", "list[Account] | None", "functools.Missing"])
@pytest.mark.parametrize("wrapper", ["", "@functools.cache", "@client.lock('inner')"])
@pytest.mark.parametrize(
    "decorator", ["lock('a')", "synchronized('{to}', also=['b/{to}'])", "once('{to}', at_least=1)"]
)
def test_decorators_accept_forward_references(
    client: semanode.Client, decorator: str, wrapper: str, annotation: str
) -> None:
    source = f"""class Account:
        @client.{decorator}
        {wrapper}
        def transfer(self, to: {annotation}) -> {annotation}:
            return to
        """
    exec(compile(source, "<test>", "exec", dont_inherit=True), names := {"client": client, "functools": functools})
    assert names["Account"]().transfer(7) == 7
