"""The loop of the I/O thread loses no call from another thread, and needs none of asyncio's internals for that."""

import ast
import asyncio
import contextvars
import gc
import inspect
import socket
import threading
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from support import PATIENCE, wait_until

from semanode._runtime import _io_thread, _loop
from semanode._runtime._loop import Loop

request_id: contextvars.ContextVar[str] = contextvars.ContextVar("request_id", default="")


@pytest.fixture
def loop() -> Iterator[Loop]:
    """A running loop, whose creator has a context variable."""
    context = contextvars.Context()
    context.run(request_id.set, "creator")
    loop = context.run(Loop)
    thread = threading.Thread(target=loop.run, daemon=True)
    thread.start()
    yield loop
    loop.submit(loop.stop)
    thread.join(PATIENCE)
    assert loop.is_closed()


def round_trip(loop: Loop) -> None:
    arrived = threading.Event()
    loop.submit(arrived.set)
    assert wait(arrived)


def wait(event: threading.Event) -> bool:
    return event.wait(PATIENCE)


def test_source_names_no_private_attribute_of_asyncio() -> None:
    plain = asyncio.SelectorEventLoop()
    private = {name for name in dir(plain) if name.startswith("_") and not name.endswith("__")} | {"_current_frames"}
    plain.close()
    for module in _loop, _io_thread:
        nodes = list(ast.walk(ast.parse(inspect.getsource(module))))
        used = {node.attr for node in nodes if isinstance(node, ast.Attribute)}
        defined = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
        assert not (used | defined) & private


def test_loop_wakes_without_the_sockets_of_asyncio(loop: Loop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loop, "_write_to_self", lambda: None, raising=False)
    wait_until(loop.is_idle, "the loop sleeps")
    assert asyncio.run_coroutine_threadsafe(asyncio.sleep(0, "woken"), loop).result(PATIENCE) == "woken"


def test_concurrent_callers_lose_no_wakeup(loop: Loop) -> None:
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(round_trip, [loop] * 200))


def test_function_that_arrives_while_others_run_is_not_left_behind(loop: Loop) -> None:
    arrived = threading.Event()
    loop.submit(lambda: loop.submit(arrived.set))
    assert wait(arrived)


def test_interrupted_wakeup_is_repeated_by_the_next_call(loop: Loop, monkeypatch: pytest.MonkeyPatch) -> None:
    class Interrupted:
        def send(self, _: bytes) -> None:
            raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(loop, "_writer", Interrupted())
        loop.submit(lambda: None)
    round_trip(loop)


@pytest.mark.parametrize("error", [ValueError, asyncio.CancelledError])
def test_failed_function_does_not_hold_up_the_next(loop: Loop, error: type[BaseException]) -> None:
    reported: list[dict[str, Any]] = []
    loop.set_exception_handler(lambda _, context: reported.append(context))
    arrived = threading.Event()

    def fail() -> None:
        raise error

    def submit_both() -> None:
        loop.submit(fail)
        loop.submit(arrived.set)

    loop.submit(submit_both)
    assert wait(arrived)
    assert [type(context["exception"]) for context in reported] == [error]


def test_cancelled_handle_does_not_run(loop: Loop) -> None:
    ran: list[int] = []
    loop.submit(lambda: loop.call_soon_threadsafe(ran.append, 1).cancel())
    round_trip(loop)
    round_trip(loop)
    assert not ran


def test_functions_see_no_context_variable_of_the_program(loop: Loop) -> None:
    seen: list[str] = []
    context = contextvars.Context()
    context.run(request_id.set, "caller")
    context.run(loop.submit, lambda: seen.append(request_id.get()))
    round_trip(loop)
    assert seen == [""]


def test_loop_is_idle_only_while_it_sleeps(loop: Loop) -> None:
    seen: list[bool] = []
    loop.submit(lambda: seen.append(loop.is_idle()))
    round_trip(loop)
    wait_until(loop.is_idle, "the loop sleeps")
    assert seen == [False]


def test_broken_connection_is_no_internal_error(loop: Loop, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without its finalizer, a stream behaves as if the garbage collector had finalized its future first."""

    async def write_to_closed_peer() -> None:
        ours, theirs = socket.socketpair()
        reader, writer = await asyncio.open_connection(sock=ours)
        theirs.close()
        writer.write(b"request")
        with pytest.raises(BrokenPipeError):
            await reader.read()

    monkeypatch.setattr(asyncio.StreamReaderProtocol, "__del__", lambda _: None)
    assert reported_errors(loop, write_to_closed_peer) == []


def test_other_unretrieved_errors_are_reported(loop: Loop) -> None:
    async def fail() -> None:
        raise BrokenPipeError

    async def drop_failures() -> None:
        loop.create_future().set_exception(ValueError())
        await asyncio.wait([loop.create_task(fail())])

    assert set(reported_errors(loop, drop_failures)) == {ValueError, BrokenPipeError}


def reported_errors(loop: Loop, work: Callable[[], Coroutine[Any, Any, None]]) -> list[type]:
    """Run `work`, collect its garbage, and return the types of the errors that the loop has reported."""
    errors = []
    loop.set_exception_handler(lambda _, context: errors.append(type(context["exception"])))
    asyncio.run_coroutine_threadsafe(work(), loop).result(PATIENCE)
    round_trip(loop)
    gc.collect()
    return errors
