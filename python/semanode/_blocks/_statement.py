"""Detects a `with` statement that has ended without leaving its lock.

A signal handler can raise before the first line of `__exit__`, where no `try` can catch it. But the interpreter keeps
the bound `__exit__` for exactly as long as the statement runs, and no traceback refers to it. Each statement therefore
gets its own, and a weak reference reports its end. Other callers of `__enter__`, such as an ExitStack, are not watched.

No public interface reports the end of a statement, so this relies on bytecode and on reference counts. If either
differs, no statement is watched. Such a signal then leaves the lock held, which is safe.
"""

import dis
import inspect
import sys
import weakref
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from types import FrameType, MethodType
from typing import Any, cast

_with_opcodes = {dis.opmap["LOAD_SPECIAL"]} if "LOAD_SPECIAL" in dis.opmap else set()
"""The instructions with which a statement looks up its exit method. Empty if statements are not watched."""

starting: dict[tuple[object, FrameType | None], Statement] = {}
"""The statements that are about to enter, by lock and frame. The lock removes its statement and sets `recover`."""


class Statement:
    """One execution of a `with` or `async with` statement."""

    __slots__ = ("_frame", "_lock", "_references", "outer", "recover")

    def __init__(self, lock: object, frame: FrameType) -> None:
        self._lock = lock
        self._frame = frame
        self._references: tuple[weakref.ref[Any], ...] = ()
        self.recover: Callable[[], object] | None = None
        """Called if the statement ends before `disarm`."""
        self.outer: Collection[object] = ()
        """The entries that the statement must not end instead of its own, once `release` has ended that."""

    def watch[T](self, kept: T) -> T:
        """Treat the end of an object as the end of the statement."""
        ended = self._ended
        # A second pending signal would interrupt the first callback.
        self._references = (weakref.ref(kept, ended), weakref.ref(kept, ended))
        return kept

    def exit_method(self) -> object:
        """Return the object through which the statement will leave its lock, or None if that is not watched."""
        references = self._references
        return references[0]() if references else None

    def disarm(self) -> None:
        self.recover = None
        self._references = ()

    def call_async_exit[T](self, function: Callable[..., T], *error: object) -> T:
        """Call `__aexit__`. From then on, the statement keeps only the coroutine of this call."""
        return self.watch(function(self._lock, *error, _from=self))

    def _ended(self, reference: object) -> None:
        # A replaced reference still calls back if it outlives its object. A memory profiler can cause that, and so can
        # a collection in another thread of a free-threaded interpreter.
        if reference not in self._references:
            return
        starting.pop((self._lock, self._frame), None)
        # In any other frame, the garbage collector has found a suspended generator, whose block has yet to unwind.
        if self.recover and sys._getframe().f_back is self._frame:
            self.recover()
        self.disarm()


class _Exit:
    """A descriptor that gives each statement its own exit method."""

    def __init__(self, function: Any) -> None:
        self._function = function
        self._is_async = inspect.iscoroutinefunction(function)

    def __get__(self, lock: object, owner: object = None) -> Any:
        if lock is None:
            return self._function
        frame = sys._getframe().f_back if _with_opcodes else None
        if frame is None or frame.f_code.co_code[frame.f_lasti] not in _with_opcodes:
            return MethodType(self._function, lock)

        statement = Statement(lock, frame)
        # The interpreter would drop a plain method before it calls it, but keeps a partial.
        if self._is_async:
            method = partial(statement.call_async_exit, self._function)
        else:
            method = partial(self._function, lock, _from=statement)
        statement.watch(method)
        starting[lock, frame] = statement
        return method


def watched[T](function: T) -> T:
    """Decorate `__exit__` or `__aexit__`. A statement passes itself as the argument `_from`."""
    return cast(T, _Exit(function))


class _Probe:
    """A context manager that counts the statements whose exit method was still watched when they called it."""

    def __init__(self) -> None:
        self.watched_exits = 0

    def __enter__(self) -> None:
        pass

    async def __aenter__(self) -> None:
        pass

    @watched
    def __exit__(self, kind: object, error: object, trace: object, _from: Statement | None = None) -> None:
        self._count(_from)

    @watched
    async def __aexit__(self, kind: object, error: object, trace: object, _from: Statement | None = None) -> None:
        self._count(_from)

    async def run_statements(self) -> None:
        with self:
            pass
        async with self:
            pass

    def _count(self, statement: Statement | None) -> None:
        if statement and statement.exit_method():
            self.watched_exits += 1


def check_interpreter() -> None:
    """Stop watching statements unless the interpreter keeps each exit method until it calls it.

    Otherwise a lock could be released while its block runs.
    """
    probe = _Probe()
    with suppress(StopIteration, AttributeError, IndexError):  # the errors come from frames without bytecode
        probe.run_statements().send(None)
    if probe.watched_exits != 2:
        _with_opcodes.clear()


check_interpreter()
