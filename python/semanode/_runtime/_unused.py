"""Warns when a program drops an object that it had to use, as Python does for a coroutine that is never awaited."""

import logging
import sys

from semanode._runtime import _log, _process

_logged: set[str] = set()
"""A program may drop such objects on purpose, so each message is logged only once."""


class UnusedWarning:
    """Logs a message if it is collected before `disarm`. Only the object in question may refer to it."""

    _message = ""  # a signal handler may interrupt the constructor

    def __init__(self, message: str) -> None:
        self._process = _process.current()
        self._message = message

    def disarm(self) -> None:
        self._message = ""

    def __del__(self) -> None:
        if not self._message or sys.is_finalizing():
            return
        is_inherited = self._process != _process.current()
        if is_inherited or self._message in _logged:
            return
        _logged.add(self._message)
        _log.log(logging.WARNING, self._message)
