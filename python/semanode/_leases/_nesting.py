"""Declares the locks under which a request waits, and reports the deadlocks that the leader finds among them."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import unquote

from semanode._backend import Backend, Request, common_prefix
from semanode._errors import Denied, NotHeld, Upgrading
from semanode._model import Deadlock
from semanode._runtime import _log
from semanode._runtime._timeouts import CHECK_INTERVAL


class Command(NamedTuple):
    """One name that is held by a `semanode lock` command which runs this program."""

    name: str
    token: int
    owner: str


def enclosing_commands() -> list[Command]:
    """Return the locks that `semanode lock` has put into the environment, outermost first."""
    entries = [[unquote(part) for part in entry.split("/")] for entry in os.environ.get("SEMA_HOLDS", "").split()]
    if name := os.environ.get("SEMA_NAME"):
        entries.append([name, os.environ.get("SEMA_TOKEN", ""), os.environ.get("SEMA_OWNER", "")])
    if not entries:
        return []
    valid = (entry for entry in entries if len(entry) == 3 and entry[1].isdecimal())
    return list(dict.fromkeys(Command(name, int(token), owner) for name, token, owner in valid))


@dataclass(eq=False, slots=True)
class NestedWait:
    """A waiting request that has declared enclosing locks."""

    request: Request
    logged: set[tuple[str, Deadlock]]
    """The warnings of the session, by name. Thousands of tasks can inherit one lock and wait for the same name."""
    deadlock: Deadlock | None = None
    """The deadlock of this request according to the last poll."""
    warned: bool = False

    def warn(self, deadlock: Deadlock) -> None:
        warned, self.warned = self.warned, True
        if not warned and (self.request.name, deadlock) not in self.logged:
            self.logged.add((self.request.name, deadlock))
            _log.log(logging.WARNING, "still waiting for %r: %s", self.request.name, deadlock)


class Nesting:
    """The nested waits of one session. Only the I/O thread uses it.

    A waiting request gets no response until its wait ends, so one task polls for the deadlocks of all nested waits.
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._waits: set[NestedWait] = set()
        self._logged: set[tuple[str, Deadlock]] = set()
        self._poller: asyncio.Task[None] | None = None
        self._confirmed: dict[Command, bool] = {}

    async def confirm(self, commands: Sequence[Command], within: float) -> list[Command]:
        """Return the commands whose locks are in this cluster. Another cluster may use the same name and token.

        The cluster is queried once per command. Without a response in time, the command is omitted from this result.
        """
        if unknown := [command for command in commands if command not in self._confirmed]:
            with suppress(Exception):  # the acquire that follows reports any error that matters
                async with asyncio.timeout(within):
                    for command in unknown:
                        self._confirmed[command] = await self._is_held(command)
        return [command for command in commands if self._confirmed.get(command)]

    async def _is_held(self, command: Command) -> bool:
        with suppress(Denied):
            semaphore = await self._backend.get(command.name, 0)
            if semaphore.holding == len(semaphore.holders):
                return any((hold.token, hold.owner) == (command.token, command.owner) for hold in semaphore.holders)
        try:  # a renewal needs no permission to read
            return (await self._backend.renew(command.name, command.token)).owner == command.owner
        except (Denied, NotHeld):
            return False

    @contextmanager
    def waiting(self, request: Request) -> Iterator[NestedWait]:
        """Look for a deadlock of a request for as long as the block runs."""
        self._waits.add(wait := NestedWait(request, self._logged))
        self._poller = self._poller or asyncio.create_task(self._poll())
        try:
            yield wait
        finally:
            self._waits.remove(wait)
            if not self._waits and self._poller:
                self._poller.cancel()
                self._poller = None
                self._logged.clear()

    async def _poll(self) -> None:
        while True:
            await asyncio.sleep(CHECK_INTERVAL)
            prefix = common_prefix([name for wait in self._waits for name in wait.request.names])
            try:
                deadlocks = await self._backend.deadlocks(prefix)
            except (Denied, Upgrading):  # only the responses to the acquires can report a deadlock
                return
            except Exception as error:
                _log.log(logging.DEBUG, "could not check for deadlocks: %s", error)
                deadlocks = ()
            self._logged -= {entry for entry in self._logged if entry[1] not in deadlocks}
            for wait in self._waits:
                wait.deadlock = next((d for d in deadlocks if wait.request.is_part_of(d)), None)
                if wait.deadlock:
                    wait.warn(wait.deadlock)
