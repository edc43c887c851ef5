"""Detects a `with` statement that has ended without leaving its lock.

A signal handler can raise before the first line of `__exit__`, where no `try` can catch it. But the interpreter keeps
the bound `__exit__` for exactly as long as the statement runs, and no traceback refers to it. Each statement therefore
gets its own, and a weak reference reports its end. Other callers of `__enter__`, such as an ExitStack, are not watched.
"""

from __future__ import annotations

import opcode
import sys
import weakref
from collections.abc import Callable, Collection
from functools import partial
from types import FrameType, MethodType
from typing import Any, TypeVar, cast

T = TypeVar("T")

_WITH_OPCODES = {opcode.opmap.get(name) for name in ("BEFORE_WITH", "BEFORE_ASYNC_WITH", "LOAD_SPECIAL")}

starting: dict[tuple[object, FrameType | None], Statement] = {}
"""The statements that are about to enter, by lock and frame. The lock removes its statement and sets `recover`."""


class Statement:
    """One execution of a `with` or `async with` statement."""

    def __init__(self, lock: object, frame: FrameType) -> None:
        self._lock, self._frame = lock, frame
        self._references: list[weakref.ref[Any]] = []
        self.recover: Callable[[], object] | None = None
        """Called if the statement ends before `disarm`."""
        self.outer: Collection[object] = ()
        """The entries that the statement must not end in place of its own, once `release` has ended that."""

    def watch(self, kept: T) -> T:
        """Treat the end of an object as the end of the statement."""
        # A second pending signal would interrupt the first callback.
        self._references = [weakref.ref(kept, self._ended), weakref.ref(kept, self._ended)]
        return kept

    def exit_method(self) -> object:
        """Return the object through which the statement will leave its lock, or None if that is not watched."""
        references = self._references
        return references[0]() if references else None

    def disarm(self) -> None:
        self.recover, self._references = None, []

    def _ended(self, _: object) -> None:
        starting.pop((self._lock, self._frame), None)
        # In any other frame, the garbage collector has found a suspended generator, whose block has yet to unwind.
        if self.recover and sys._getframe().f_back is self._frame:
            self.recover()
        self.disarm()


class _Exit:
    def __init__(self, function: Any) -> None:
        self._function = function

    def __get__(self, lock: object, owner: object = None) -> Any:
        if lock is None:
            return self._function
        method, frame = MethodType(self._function, lock), sys._getframe().f_back
        if not frame or frame.f_code.co_code[frame.f_lasti] not in _WITH_OPCODES:
            return method
        statement = Statement(lock, frame)
        # The interpreter would drop a plain method before the call. `async with` keeps only the call's coroutine.
        leave = partial(method, _from=statement)
        bound = leave if method.__name__ == "__exit__" else partial(lambda *error: statement.watch(leave(*error)))
        statement.watch(bound)
        starting[lock, frame] = statement
        return bound


def watched(function: T) -> T:
    """Decorate `__exit__` or `__aexit__`. A statement passes itself as the argument `_from`."""
    return cast(T, _Exit(function))
