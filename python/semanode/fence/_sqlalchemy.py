"""The token check for SQLAlchemy, whose sessions also cache the objects that they have loaded."""

from dataclasses import dataclass
from typing import Any

from semanode._errors import InvalidRequest
from semanode.fence._drivers import check_database, class_names, with_placeholders
from semanode.fence._protocol import Claim, Rows, run_blocking

_LAST_CHECK = "semanode.fence"
"""The key in `Session.info` of the transaction and the claim that passed the last check."""


@dataclass(frozen=True, slots=True)
class _Connection:
    connection: Any
    how_to_begin = "use an engine or connection whose isolation_level is not AUTOCOMMIT"

    async def query(self, sql: str, *parameters: object) -> Rows:
        sql = with_placeholders(sql, self.connection.dialect.paramstyle)
        result = self.connection.exec_driver_sql(sql, parameters)
        return list(result) if result.returns_rows else []


async def check_connection(connection: Any, claim: Claim) -> None:
    tx = _Connection(connection)
    await check_database(connection.dialect.name, tx, lambda: connection.connection.driver_connection, claim)


async def check_session(session: Any, claim: Claim) -> None:
    """Check on the session's connection, which does not autoflush, and then expire what was loaded before."""
    connection = _connection_of(session)
    transaction = session.get_nested_transaction() or session.get_transaction()
    if session.info.get(_LAST_CHECK) == (transaction, claim):  # all objects were loaded after the earlier check
        await check_connection(connection, claim)
        return
    _reject_pending_changes(session)
    await check_connection(connection, claim)
    session.expire_all()
    session.info[_LAST_CHECK] = transaction, claim


async def check_async_connection(connection: Any, claim: Claim) -> None:
    await connection.run_sync(lambda blocking: run_blocking(check_connection(blocking, claim)))


async def check_async_session(session: Any, claim: Claim) -> None:
    await session.run_sync(lambda blocking: run_blocking(check_session(blocking, claim)))


def _connection_of(session: Any) -> Any:
    try:
        return session.connection()
    except Exception as error:
        if "sqlalchemy.UnboundExecutionError" in class_names(error):
            raise InvalidRequest(
                "the session is not bound to one engine, so the database to fence is unknown: pass "
                'session.connection(bind_arguments={"mapper": YourModel}), and then call session.expire_all()'
            ) from error
        raise


def _reject_pending_changes(session: Any) -> None:
    """Flushing such changes could overwrite another holder's writes, and expiring their objects would drop them."""
    changed = [*session.dirty, *session.deleted]
    if changed:
        raise InvalidRequest(
            f"the session has a pending change to an object of class {type(changed[0]).__name__}, which was loaded "
            "before the token check and may be stale: make the check first, and then load and change the object"
        )
