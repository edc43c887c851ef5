"""Fenced transactions for Django. Add "semanode.django" to `INSTALLED_APPS`, and migrate to create the table sema_fence.

    from semanode.django import fenced_atomic

    with client.lock("accounts/7") as lock:
        with fenced_atomic(lock):
            ...  # read and write
        lock.mark_done()

No other module of the package imports Django.
"""

from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager
from typing import NoReturn

from django.db import DEFAULT_DB_ALIAS, connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from semanode import fence
from semanode._errors import InvalidRequest
from semanode._lock import Lock

__all__ = ["fenced_atomic"]


@contextmanager
def fenced_atomic(
    lock: Lock, *, using: str | None = None, allow: Collection[str] = (), durable: bool = False
) -> Iterator[None]:
    """Run a block in `transaction.atomic`, beginning with the token check of `fence.advance`.

    The check protects one database, but a router can send queries elsewhere, for example to a replica that lags. In the
    block, a query to another database therefore raises `InvalidRequest`. This covers the ORM, and a cursor's `execute`
    and `executemany`, in the calling thread. The check clears no query cache, so read with `select_for_update()`.

    Args:
        lock: A held lock, all of whose names are exclusive.
        using: The alias of the database to fence, if it is not "default".
        allow: The aliases of other databases that the block may query. The check does not protect them.
        durable: Raise `RuntimeError` inside another atomic block, such as that of `ATOMIC_REQUESTS`, where the end of
            this block would not commit.
    """
    using = using or DEFAULT_DB_ALIAS
    if isinstance(allow, str):
        raise InvalidRequest(f"allow must be a list of database aliases: pass allow=[{allow!r}]")
    permitted = [connections[alias] for alias in (using, *allow)]
    # The guards end before the commit, so that on_commit callbacks may use any database.
    with transaction.atomic(using=using, durable=durable), ExitStack() as guards:
        fence.advance(connections[using], lock)
        for connection in connections.all():
            if connection not in permitted:
                guards.enter_context(_rejecting_queries(connection, using))
        yield


@contextmanager
def _rejecting_queries(connection: BaseDatabaseWrapper, fenced_alias: str) -> Iterator[None]:
    def reject(*query: object) -> NoReturn:
        raise InvalidRequest(
            f"cannot query the database {connection.alias!r}, because the token check protects only {fenced_alias!r}: "
            f"add .using({fenced_alias!r}) or change the router. If that database is not a replica and the lock does "
            f"not protect its data, pass allow=[{connection.alias!r}] to fenced_atomic"
        )

    was_closed = connection.connection is None
    # Django's execute_wrapper() removes the last wrapper, which is the wrong one if a tracer has added its own since.
    connection.execute_wrappers.insert(0, reject)
    try:
        yield
    finally:
        connection.execute_wrappers.remove(reject)
        if was_closed and connection.connection is not None:
            connection.close()  # the statements that set up the session were rejected too
