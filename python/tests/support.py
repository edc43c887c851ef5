"""Helpers for the tests of locks: an in-memory cluster with injectable faults, conditions, and child processes."""

import asyncio
import os
import signal
import subprocess
import sys
import textwrap
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

import semanode
from semanode._backend import CALL_TIME, Attempt, Outcome, Renewal, Request
from semanode._fake._memory import Memory
from semanode._model import Hold
from semanode._runtime._results import Answer

PATIENCE = 30.0
"""How long a test waits for a condition on a busy machine."""

LONG = bool(os.environ.get("SEMA_LONG"))
long = pytest.mark.skipif(not LONG, reason="set SEMA_LONG=1")
"""Marks an expensive variant of a test, which the step `soak-clients` runs."""

WAIT_WARNINGS = "still waiting for ", "a wait for ", "no response from any node"

Fault = Callable[[str], Awaitable[None]]


async def no_fault(_: str) -> None:
    return


class Network(Memory):
    """An in-memory cluster behind a network that can fail. Each fault is called with the operation's name."""

    def __init__(self) -> None:
        super().__init__()
        self.before: Fault = no_fault
        """Runs before a request arrives."""
        self.after: Fault = no_fault
        """Runs before a response arrives."""
        self.attempts: list[Attempt] = []

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        self.attempts.append(attempt)
        await self.before("acquire")
        outcome = await super().acquire(request, attempt, wait)
        await self.after("acquire")
        return outcome

    async def renew(self, name: str, token: int, within: float = CALL_TIME, renewal: Renewal | None = None) -> Hold:
        await self.before("renew")
        hold = await super().renew(name, token)
        await self.after("renew")
        return hold

    def expire(self, name: str) -> None:
        """End a lock without notifying its holder."""
        on_io_thread(lambda: self.lose(name))

    def state(self, name: str) -> semanode.Semaphore:
        return on_io_thread(lambda: self._describe(name, 1000))

    def free(self, name: str) -> bool:
        """Report whether a name has neither a holder nor a waiter."""
        state = self.state(name)
        return state.holding == state.waiting == 0


def on_io_thread(function: Callable[[], Any]) -> Any:
    async def call() -> Any:
        return function()

    return Answer(call).result()


def cut(*calls: str) -> Fault:
    """Return a fault that makes these calls fail."""

    async def fail(call: str) -> None:
        if call in calls:
            await asyncio.sleep(0.01)
            raise semanode.Unavailable("the network is down")

    return fail


def once(error: Exception) -> Fault:
    """Return a fault that makes only the first acquire raise `error`."""
    left = [error]

    async def fail(call: str) -> None:
        if call == "acquire" and left:
            raise left.pop()

    return fail


async def eventually(condition: Callable[[], object], what: str) -> None:
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, f"not within {PATIENCE} s: {what}"
        await asyncio.sleep(0.005)


def wait_until(condition: Callable[[], object], what: str) -> None:
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, f"not within {PATIENCE} s: {what}"
        time.sleep(0.005)


def held_elsewhere(client: semanode.Client, name: str, **options: Any) -> semanode.Lock:
    """Acquire a lock in another thread, and return it. The caller may release it."""
    lock = client.lock(name, **options)
    thread = threading.Thread(target=lock.acquire)
    thread.start()
    thread.join()
    return lock


@contextmanager
def started(
    script: str, endpoints: list[str] | None = None, name: str = "", *, prelude: str = "", patience: float = PATIENCE
) -> Iterator[subprocess.Popen[str]]:
    """Run a script with a `client`, after the prelude. Its warnings and errors are part of its output."""
    backend = f"semanode.Client({endpoints})" if endpoints else "semanode.Client(backend=Memory())"
    head = f"{textwrap.dedent(prelude)}\nimport asyncio, os, signal, sys, time, semanode\n"
    head += f"from semanode._fake._memory import Memory\nclient, name = {backend}, {name!r}\n"
    # Python warns about every fork of a process with threads, and gevent and eventlet use deprecated names.
    warnings = ("-W", "always", "-W", "ignore::DeprecationWarning")
    child = subprocess.Popen(
        [sys.executable, *warnings, "-c", head + textwrap.dedent(script)],
        cwd=Path(__file__).parents[1],
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        process_group=0,
    )

    def end() -> None:
        with suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)  # including its own children

    watchdog = threading.Timer(patience, end)
    watchdog.start()
    with child:
        try:
            yield child
        finally:
            watchdog.cancel()
            end()


def output_of(script: str, *args: Any, **options: Any) -> str:
    """Return a script's output without the warnings that depend on how long its calls happen to wait."""
    with started(script, *args, **options) as child:
        assert child.stdout
        return "".join(line for line in child.stdout if not line.startswith(WAIT_WARNINGS)).strip()
