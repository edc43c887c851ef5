"""Cooperative waiting for programs that run under gevent or eventlet.

Their primitives must not be used from another operating system thread. The I/O thread therefore writes to a socket,
and a relay greenlet in the program's thread wakes the waiting greenlets.
"""

import functools
import socket
import sys
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from importlib import import_module
from typing import Any

from semanode._runtime import _native, _process


@dataclass(frozen=True, slots=True)
class Library:
    """The parts of gevent or eventlet that the client uses."""

    spawn: Callable[[Callable[[], object]], object]
    event: Callable[[], Any]
    wait_read: Callable[[int], object]


def library() -> Library | None:
    """Return the library that has patched the standard library, or None."""
    return _load(socket.socket.__module__)


@functools.cache
def _load(socket_module: str) -> Library | None:
    if socket_module.startswith("gevent."):
        wait_read = import_module("gevent.socket").wait_read
        return Library(import_module("gevent").spawn, import_module("gevent.event").Event, wait_read)
    if socket_module.startswith("eventlet."):
        wait_read = functools.partial(import_module("eventlet.hubs").trampoline, read=True)
        return Library(import_module("eventlet").spawn_n, import_module("eventlet.green.threading").Event, wait_read)
    return None


_deferred: deque[Callable[[], object]] = deque(maxlen=16)
_thread = _native.local()
_last_relay: Relay | None = None


class Relay:
    """Runs functions in the thread that created it. Its greenlet exists only while another greenlet waits."""

    def __init__(self, library: Library) -> None:
        self.process = _process.current()
        self._library = library
        self._reader, self._writer = _native.socket_pair()
        self._inbox: deque[Callable[[], object]] = deque()
        self._users = 0
        self._running = False

    def __del__(self) -> None:
        self._reader.close()
        self._writer.close()

    def post(self, function: Callable[[], object]) -> None:
        """Schedule a function that does not block and may run twice. Any thread may call this."""
        self._inbox.append(function)
        self.wake()

    def wake(self) -> None:
        with suppress(OSError):  # a full socket is readable already, and one that a fork closed has no reader
            self._writer.send(b"\0")

    @contextmanager
    def running(self) -> Iterator[None]:
        self._users += 1
        if not self._running:
            self._start()
        try:
            yield
        finally:
            self._users -= 1
            if not self._users:
                self.wake()

    def _start(self) -> None:
        self._library.spawn(self._run)
        self._running = True

    def _run(self) -> None:
        try:
            while self._users and self.process == _process.current():
                self._library.wait_read(self._reader.fileno())
                if self.process != _process.current():  # greenlets survive a fork, and the data is for the parent
                    break
                with suppress(BlockingIOError):
                    self._reader.recv(4096)
                self._run_inbox()
                self._spawn_deferred()
            self._running = False
        except BaseException as error:
            self._running = False
            # A signal handler raises in whichever greenlet is running. The waiting greenlets still need a relay.
            if not isinstance(error, (OSError, sys.modules["greenlet"].GreenletExit)):
                self.wake()
                self._start()
            raise

    def _run_inbox(self) -> None:
        while self._inbox:
            self._inbox[0]()
            self._inbox.popleft()  # only now, so that the next greenlet repeats an interrupted call

    def _spawn_deferred(self) -> None:
        with suppress(IndexError):  # the relays of other threads take functions too
            while True:
                self._library.spawn(_deferred.popleft())


def relay(library: Library) -> Relay:
    """Return the relay of the calling thread."""
    global _last_relay
    own: Relay | None = getattr(_thread, "relay", None)
    if own is None or own.process != _process.current():
        own = Relay(library)
        _thread.relay = own
    _last_relay = own
    return own


def defer(function: Callable[[], object]) -> None:
    """Run a function in a new greenlet as soon as the program waits for the client. Any thread may call this."""
    _deferred.append(function)
    if _last_relay:
        _last_relay.wake()
