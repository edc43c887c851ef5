"""The exceptions of this package. All of them derive from SemaError and can be pickled."""

from __future__ import annotations  # some of their types are not imported at run time

from datetime import timedelta
from typing import TYPE_CHECKING, Any

from semanode import _access_token

if TYPE_CHECKING:
    from collections.abc import Sequence

    from semanode._model import CutoffReason, Deadlock, Hold


class SemaError(Exception):
    """The base class of all errors of this package."""

    def __init__(self, message: str, *, name: str = "", nodes: Sequence[str] = ()) -> None:
        super().__init__(_access_token.hide(str(message)))
        self.name = _access_token.hide(name) if name else name
        """The name of the lock, or "" if the error does not concern one."""
        self.nodes = tuple(nodes)
        """The nodes that the client tried, each with the reason why it failed."""

    def __str__(self) -> str:
        text = super().__str__()
        if self.name and repr(self.name) not in text:
            text = f"{self.name!r}: {text}"
        if self.nodes:
            text = f"{text} (tried {'; '.join(self.nodes)})"
        return text

    def __reduce__(self) -> tuple[Any, ...]:
        # The default calls __init__ without the keyword arguments.
        return _blank, (type(self),), {"args": self.args, **vars(self)}


def _blank(kind: type[SemaError]) -> SemaError:
    if issubclass(kind, OSError):
        return OSError.__new__(kind)
    return kind.__new__(kind)


class LockHeld(SemaError):
    """Another holder had the lock for the whole wait, or an operator has throttled or paused it.

    The message names such a limit and who set it.
    """

    def __init__(
        self,
        message: str,
        *,
        name: str,
        holder: Hold | None = None,
        waiting: int = 0,
        nodes: Sequence[str] = (),
        deadlock: Deadlock | None = None,
    ) -> None:
        super().__init__(message, name=name, nodes=nodes)
        self.holder = holder
        """The current holder, or None if the caller lacks permission to read it."""
        self.waiting = waiting
        """The number of waiters in the queue."""
        self.deadlock = deadlock
        """The suspected deadlock that the request was part of when its wait ended, or None."""


class SelfDeadlock(LockHeld, RuntimeError):
    """The caller would wait for a lock that cannot be released while it waits.

    The holder is the same thread or task, its Django transaction, or a `semanode lock` command that runs this program.
    """


class LockLost(SemaError):
    """The lock was lost, or may have been lost, before the work finished. Another client may hold it now."""


class LockRevoked(LockLost):
    """The lock was revoked, or has reached its maximum hold time, so the work must stop.

    No other client is granted the lock until its holder releases it or its lease ends.
    """

    def __init__(self, message: str, *, reason: CutoffReason, name: str = "", nodes: Sequence[str] = ()) -> None:
        super().__init__(message, name=name, nodes=nodes)
        self.reason = reason
        """Equal to "revoked" or "maximum"."""


class StaleToken(LockLost):
    """The database has seen a higher fencing token than the lock's. The caller must roll back its transaction."""

    def __init__(
        self, message: str, *, token: int, stored_token: int, name: str = "", nodes: Sequence[str] = ()
    ) -> None:
        super().__init__(message, name=name, nodes=nodes)
        self.token = token
        """The token of the caller's lock."""
        self.stored_token = stored_token
        """The highest token that the database has seen for the name."""


class OldSnapshot(SemaError):
    """A MySQL or MariaDB transaction read before its token check, and would miss the writes of an earlier holder.

    The lock is not lost. The caller must roll back, and may then retry the transaction.
    """


class NotHeld(SemaError):
    """The caller does not hold the lock, or no longer holds it."""


class RenewalRejected(LockRevoked, NotHeld):
    """A renewal came after the lock's cutoff. The holder should stop its work and then release the lock."""


class InvalidRequest(SemaError, ValueError):
    """An argument or setting is invalid. The message names it and the accepted values."""


class Unauthenticated(SemaError):
    """The cluster requires a valid client certificate or access token."""


class Denied(SemaError):
    """The caller lacks a permission."""


class LimitReached(SemaError):
    """The request exceeds a limit of the caller or of the cluster."""

    def __init__(
        self, message: str, *, name: str = "", nodes: Sequence[str] = (), retry_after: timedelta | None = None
    ) -> None:
        super().__init__(message, name=name, nodes=nodes)
        self.retry_after = retry_after
        """How long to wait before a retry, or None if that is unknown."""


class Unavailable(SemaError, ConnectionError):
    """No node completed the request in time. The request had no effect."""


class OutcomeUnknown(SemaError):
    """No response arrived in time, so the request may or may not have taken effect."""


class Upgrading(SemaError):
    """A node runs a version that does not support the request yet."""
