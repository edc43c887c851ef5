"""Error reports show the variables of each frame, so no variable may show the access token."""

import asyncio
import enum
import os
import pickle
import socket
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from types import FrameType
from typing import Any

import pytest
from nodes import Nodes
from scripted import ScriptedNode, error
from support import PATIENCE, eventually, output_of

import semanode
from semanode import Client, SemaphoreService, _endpoint
from semanode._runtime._limits import Limits
from semanode._secret import hide
from semanode._transport._call import headers_with
from semanode._transport._http import Origin
from semanode._transport._response import HTTPError

TOKEN = "sema_" + "Ab3-" * 12


def variables_showing(token: str, frame: FrameType, show: Callable[[object], str] = repr) -> list[str]:
    in_test = frame.f_globals is globals()
    in_environ = frame.f_locals.get("self") is os.environ  # its own methods show the whole environment
    if in_test or in_environ:
        return []
    return [f"{frame.f_code.co_qualname}: {name}" for name, value in frame.f_locals.items() if token in show(value)]


def plain_text(value: object) -> str:
    """Return what a reporter shows that ignores the `repr` of strings and bytes, also in a collection."""
    if isinstance(value, str):
        return value[:]
    if isinstance(value, bytes):
        return value.decode("latin-1")
    if isinstance(value, dict):
        return plain_text(list(value.items()))
    if isinstance(value, list | tuple | set):
        return " ".join(map(plain_text, value))
    return repr(value)


def assert_omits(token: str, raised: BaseException) -> None:
    """Check an error's text and frames, and those of its causes, even if they are suppressed."""
    assert token not in f"{raised} {raised!r} {vars(raised)}"
    for frame, _ in traceback.walk_tb(raised.__traceback__):
        assert variables_showing(token, frame, plain_text) == []
    for cause in (raised.__cause__, raised.__context__):
        if cause:
            assert_omits(token, cause)


@pytest.fixture
def token(tls_cluster: Nodes) -> str:
    return Path(tls_cluster.token_file).read_text().strip()


@pytest.fixture(params=["argument", "file", "function", "variable", "pickle"])
def client(
    request: pytest.FixtureRequest, tls_cluster: Nodes, token: str, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Client]:
    """A client for each source of a token."""
    monkeypatch.setenv("SEMANODE_AUTH_TOKEN", token)
    options = {
        "argument": {"token": token},
        "file": {"token_file": tls_cluster.token_file},
        "function": {"token": lambda: token},
    }
    client = Client(tls_cluster.endpoints, ca=tls_cluster.tls["ca"], **options.get(request.param, {}))
    if request.param == "pickle":
        client = pickle.loads(pickle.dumps(client))
    with client:
        yield client


def test_rejections_omit_the_token(client: Client, token: str) -> None:
    calls: list[tuple[type[Exception], Callable[[], object]]] = [
        (semanode.Denied, client.lock("payroll/1").acquire),
        (semanode.Denied, lambda: next(iter(client.watch("payroll/")))),
        (semanode.NotHeld, lambda: client.touch_token("billing/free", 1).result()),
        (semanode.InvalidRequest, lambda: client.get("billing/" + "x" * 2000).result()),
    ]
    for kind, call in calls:
        with pytest.raises(kind) as raised:
            call()
        assert_omits(token, raised.value)


async def test_loss_keeps_its_cause_and_omits_the_token(tls_cluster: Nodes, token: str, name: str) -> None:
    async with Client(tls_cluster.endpoints, ca=tls_cluster.tls["ca"], token=token) as client:
        with pytest.raises(semanode.LockLost) as raised:
            async with client.lock(f"billing/{name}", ttl=9) as lock:
                assert token not in f"{client!r} {vars(client)} {lock!r} {vars(lock)}"
                await client.release_token(lock.name, lock.token)
                await asyncio.sleep(PATIENCE)
    assert raised.value.__cause__ and raised.value.__cause__.__traceback__
    assert_omits(token, raised.value)


async def test_failed_write_omits_the_token() -> None:
    """The error begins in a frame of asyncio, whose argument is the whole request."""
    async with ScriptedNode(None) as node:
        origin = Origin(_endpoint.parse(node.address), "127.0.0.1", Limits(1024))

        def break_connection() -> bytes:
            (connection,) = origin._in_use
            connection.writer.get_extra_info("socket").shutdown(socket.SHUT_WR)
            return b""

        headers = headers_with(hide(TOKEN))
        with pytest.raises(HTTPError) as raised:
            async with origin.request("GET", "/", headers, break_connection, connect=PATIENCE, respond=PATIENCE):
                pass
        await eventually(lambda: node.connections, "the node accepts the connection")
    assert_omits(TOKEN, raised.value)


INVALID_SETTINGS = {
    "endpoint": {"endpoints": "a b:0", "token": TOKEN},
    "missing CA": {"ca": "missing.pem", "token": TOKEN},
    "malformed token": {"token": f"Bearer {TOKEN}"},
    "bytes": {"token": TOKEN.encode()},
    "tuple": {"token": (TOKEN,)},
    "token as a path": {"token_file": TOKEN},
    "malformed file": {"token_file": "malformed"},
}


@pytest.mark.parametrize("constructor", [Client, SemaphoreService])
@pytest.mark.parametrize("settings", INVALID_SETTINGS.values(), ids=INVALID_SETTINGS)
def test_constructor_errors_omit_the_token(
    constructor: type, settings: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("malformed").write_text(f"token={TOKEN}")
    with pytest.raises(semanode.InvalidRequest) as raised:
        constructor(**settings)
    assert_omits(TOKEN, raised.value)


def test_constructor_error_leaves_the_variables_of_an_earlier_error() -> None:
    def fail(argument: int) -> None:
        raise KeyError

    try:
        fail(7)
    except KeyError as earlier:
        with pytest.raises(semanode.InvalidRequest):
            Client(token="invalid")
        assert earlier.__traceback__.tb_next.tb_frame.f_locals == {"argument": 7}


@pytest.mark.parametrize("variable", ["SEMANODE_AUTH_TOKEN", "SEMANODE_TOKEN_FILE"])
def test_invalid_variable_omits_the_token(variable: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(variable, f"{TOKEN}!")
    with pytest.raises(semanode.InvalidRequest) as raised:
        Client()
    assert_omits(TOKEN, raised.value)


async def test_error_for_invalid_result_of_token_function_omits_the_token() -> None:
    async with ScriptedNode(None) as node, Client(node.address, token=lambda: f"{TOKEN}!") as client:
        with pytest.raises(semanode.InvalidRequest) as raised:
            await client.get("a")
    assert_omits(TOKEN, raised.value)


def test_interrupt_at_any_line_of_a_request_would_omit_the_token(
    client: Client, token: str, tls_cluster: Nodes, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("semanode._transport._direct.DIRECT_TRY_TIME", PATIENCE)
    client._session()  # an unpickled client completes its construction here
    Path(tls_cluster.token_file).touch()  # the request reads the file again
    leaks: set[str] = set()
    functions: set[str] = set()

    def trace(frame: FrameType, *_: object) -> Any:
        functions.add(frame.f_code.co_qualname)
        with suppress(AttributeError):  # an object that is under construction may have no repr yet
            leaks.update(variables_showing(token, frame))
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        with client.lock(f"billing/{name}", ttl=600):
            pass
    finally:
        sys.settrace(previous)
    assert leaks == set()
    sends_directly = not callable(client._target.token)
    assert ("BlockingConnection.exchange" in functions) == sends_directly


def test_pickled_client_keeps_its_token() -> None:
    copy = pickle.loads(pickle.dumps(Client(token=TOKEN)))
    assert copy._target.token == TOKEN
    assert TOKEN not in f"{copy._target!r} {vars(copy)}"


def test_token_may_be_an_enum_member() -> None:
    tokens = enum.Enum("Tokens", {"BILLING": TOKEN}, type=str)
    assert Client(token=tokens.BILLING)._target.token == TOKEN


@pytest.fixture(params=["proxy", "promise"])
def lazy(request: pytest.FixtureRequest) -> Callable[[str], Any]:
    """Makes one of Django's lazy strings. Only the proxy claims to be an instance of `str`."""
    functional = pytest.importorskip("django.utils.functional")
    if request.param == "proxy":
        return lambda text: functional.SimpleLazyObject(lambda: text)
    return lambda text: functional.lazystr(text)


@pytest.mark.parametrize("from_function", [False, True])
async def test_lazy_token_is_sent(lazy: Callable[[str], Any], from_function: bool) -> None:
    token = (lambda: lazy(TOKEN)) if from_function else lazy(TOKEN)
    async with ScriptedNode(error(403, "DENIED")) as node, Client(node.address, token=token) as client:
        with pytest.raises(semanode.Denied) as raised:
            await client.get("a")
    assert f"Bearer {TOKEN}\r\n" in node.requests[0]["head"]
    assert_omits(TOKEN, raised.value)


async def test_callable_proxy_of_a_token_is_sent() -> None:
    token = pytest.importorskip("celery.local").Proxy(lambda: TOKEN)
    async with ScriptedNode(error(403, "DENIED")) as node, Client(node.address, token=token) as client:
        with pytest.raises(semanode.Denied):
            await client.get("a")
    assert f"Bearer {TOKEN}\r\n" in node.requests[0]["head"]


@pytest.mark.parametrize("constructor", [Client, SemaphoreService])
def test_constructor_errors_omit_a_lazy_token(constructor: type, lazy: Callable[[str], Any]) -> None:
    with pytest.raises(semanode.InvalidRequest) as raised:
        constructor(token=lazy(f"{TOKEN}!"))
    assert_omits(TOKEN, raised.value)


@pytest.mark.parametrize("lazy", ["proxy"], indirect=True)
def test_other_arguments_may_be_lazy_proxies(lazy: Callable[[str], Any], tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text(TOKEN)
    lock = Client(token_file=lazy(str(file))).lock(lazy("a"), owner=lazy("me"))
    assert (type(lock.name), lock.name) == (str, "a")


REPORTERS = {
    "sentry_sdk": """
        import sentry_sdk

        class Collector(sentry_sdk.transport.Transport):
            def capture_envelope(self, envelope):
                if event := envelope.get_event():
                    print(event["exception"]["values"][-1]["type"], json.dumps(event))

        # The integrations with other libraries would import all that are installed.
        sentry_sdk.init(transport=Collector(), auto_enabling_integrations=False)
        report = sentry_sdk.capture_exception
    """,
    "rollbar": """
        import rollbar

        def collect(payload, **_):
            print(sys.exception().__class__.__name__, json.dumps(payload, default=repr))
            return False  # nothing is sent

        rollbar.init("unused", handler="blocking", locals=dict(safe_repr=False, sizes=dict(maxstring=10_000)))
        rollbar.events.add_payload_handler(collect)
        report = rollbar.report_exc_info
    """,
}


@pytest.mark.parametrize("reporter", REPORTERS)
def test_reports_omit_the_token(
    reporter: str, tls_cluster: Nodes, token: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A reporter patches the standard library, so it runs in another process."""
    if not find_spec(reporter):
        pytest.skip(f"needs {reporter}")
    monkeypatch.setenv("SEMANODE_AUTH_TOKEN", token)
    monkeypatch.setenv("SEMANODE_TLS_CA", tls_cluster.tls["ca"])
    script = f"""
        import json
        from semanode._transport import _blocking, _direct
        {REPORTERS[reporter]}

        def lose():
            with client.lock(name, ttl=9) as lock:
                client.release_token(name, lock.token).result()
                lock.lost.wait()

        def interrupt():
            signal.signal(signal.SIGINT, signal.default_int_handler)
            _direct.DIRECT_TRY_TIME = 30
            _blocking.BlockingConnection._receive = lambda *_: signal.raise_signal(signal.SIGINT)
            semanode.Client(endpoints).lock(name, ttl=600).acquire()

        for call in (
            client.lock("payroll/1").acquire,
            lambda: client.touch_token(name, 1).result(),
            lambda: client.get(name + "x" * 2000).result(),
            lambda: semanode.Client(token=os.environ["SEMANODE_AUTH_TOKEN"] + "!"),
            lose,
            interrupt,
        ):
            try:
                call()
            except BaseException:
                report()
    """
    prelude = f"endpoints = {tls_cluster.endpoints}"
    output = output_of(script, tls_cluster.endpoints, f"billing/{name}", prelude=prelude, patience=4 * PATIENCE)
    events = [line for line in output.splitlines() if ' {"' in line]
    kinds = [event.split()[0] for event in events]
    assert kinds == ["Denied", "NotHeld", "InvalidRequest", "InvalidRequest", "LockLost", "KeyboardInterrupt"], output
    assert [kind for kind, event in zip(kinds, events, strict=True) if token in event] == []
    assert "<hidden>" in output, "the reporter has recorded no variables"
