"""The statements of the token check. They must stay compatible with those of the Go and TypeScript packages.

The check is written once, as a coroutine. With a blocking driver it never suspends, and `run_blocking` runs it.
"""

from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from semanode._blocks import _caller
from semanode._errors import InvalidRequest, NotHeld, OldSnapshot, SemaError, StaleToken
from semanode._lock import Lock

POSTGRES_SCHEMA = """CREATE TABLE IF NOT EXISTS sema_fence (
\tresource text   PRIMARY KEY,
\ttoken    bigint NOT NULL CHECK (token > 0)
)"""
"""Creates the table in PostgreSQL. Deleting a row makes the stale tokens of its name valid again."""

MYSQL_SCHEMA = """CREATE TABLE IF NOT EXISTS sema_fence (
\tresource VARBINARY(512) PRIMARY KEY,
\ttoken    BIGINT NOT NULL CHECK (token > 0),
\tversion  BIGINT NOT NULL DEFAULT 0
) ENGINE = InnoDB"""
"""Creates the table in MySQL or MariaDB. Deleting a row makes the stale tokens of its name valid again."""

SQLITE_SCHEMA = """CREATE TABLE IF NOT EXISTS sema_fence (
\tresource text   NOT NULL PRIMARY KEY,
\ttoken    bigint NOT NULL CHECK (token > 0)
)"""
"""Creates the table in SQLite. Deleting a row makes the stale tokens of its name valid again."""

IDLE_LIMIT_MS = 10_000

Rows = Sequence[Sequence[Any]]


class Transaction(Protocol):
    """The caller's transaction, as a driver adapter presents it."""

    async def query(self, sql: str, *parameters: object) -> Rows:
        """Run a statement whose placeholders are "?", and return its rows, if it has any."""

    @property
    def how_to_begin(self) -> str:
        """The fix for a missing transaction with this driver."""


@dataclass(frozen=True, slots=True)
class Claim:
    """The token of an exclusive lock, and its names in the order in which every language locks their rows."""

    token: int
    names: tuple[str, ...]

    @staticmethod
    def of(lock: Lock) -> Claim:
        if not isinstance(lock, Lock):
            raise InvalidRequest(f"lock must be a held semanode.Lock, not {type(lock).__name__}: pass the lock itself")
        hold = lock.hold
        if _caller.outlived(lock):  # the object is shared, and the token is that of its next holder
            text = "the lock was released after this thread or task had started under it"
            raise NotHeld(f"{text}: acquire the lock here, or start the thread with lock.to_thread", name=lock.name)
        for part in hold.parts:
            if part.shared or part.permits > part.weight:
                mode = "it is shared" if part.shared else f"it takes only {part.weight} of {part.permits} permits"
                raise InvalidRequest(
                    f"cannot fence a lock that can have several holders: {mode}, so a concurrent holder's higher token "
                    "would make this one stale. Use an exclusive lock, or the fences for several holders",
                    name=part.name,
                )
        names = sorted((part.name for part in hold.parts), key=str.encode)
        return Claim(hold.token, tuple(names))


def run_blocking(check: Coroutine[Any, Any, None]) -> None:
    """Run a check whose adapter blocks instead of suspending."""
    try:
        check.send(None)
    except StopIteration:
        return
    raise AssertionError("the adapter of a blocking driver has suspended")


# PostgreSQL.

_PG_NO_TRANSACTION = "25P01"
_PG_NO_TABLE = "42P01"

# The setting has a unit, as in "500ms" or "1min", and 0 means no limit. The view pg_settings has it in milliseconds, but
# reading that view costs more than the rest of the check.
_PG_IDLE_SETTING = "'idle_in_transaction_session_timeout'"
_PG_IDLE_MS = f"(date_part('epoch', current_setting({_PG_IDLE_SETTING})::interval) * 1000)::bigint"
_PG_LIMIT_IDLE = f"SELECT set_config({_PG_IDLE_SETTING}, LEAST(NULLIF({_PG_IDLE_MS}, 0), ?)::text, true)"

# This locks the row even if the condition is false. An equal token also updates the row, so that a transaction whose
# snapshot is older than that update fails with a serialization error.
_PG_ADVANCE = """INSERT INTO sema_fence AS f (resource, token) VALUES (?, ?)
ON CONFLICT (resource) DO UPDATE SET token = excluded.token
WHERE f.token <= excluded.token
RETURNING token"""

_PG_READ_TOKEN = "SELECT token FROM sema_fence WHERE resource = ?"


async def check_postgres(tx: Transaction, claim: Claim) -> None:
    await _require_transaction(tx, _PG_NO_TRANSACTION)
    await tx.query(_PG_LIMIT_IDLE, IDLE_LIMIT_MS)
    for name in claim.names:
        try:
            advanced = await tx.query(_PG_ADVANCE, name, claim.token)
        except Exception as error:
            if _has_code(error, _PG_NO_TABLE):
                raise _missing_table("search_path", "POSTGRES_SCHEMA") from error
            raise
        if not advanced:
            [(stored_token,)] = await tx.query(_PG_READ_TOKEN, name)
            raise _stale(name, claim.token, int(stored_token))


# MySQL and MariaDB. Names are sent in hexadecimal, so that the connection's character set cannot change their bytes.
# The number of affected rows depends on a flag of the connection, so no step uses it.

_MYSQL_NO_SAVEPOINT = 1305
_MYSQL_NO_TABLE = 1146
_MYSQL_LOCK_WAIT_TIMEOUT = 1205

_MYSQL_LOCK_ROW = "INSERT INTO sema_fence (resource, token) VALUES (UNHEX(?), ?) ON DUPLICATE KEY UPDATE token = token"
_MYSQL_READ_LATEST = "SELECT token, version FROM sema_fence WHERE resource = UNHEX(?) FOR UPDATE"
_MYSQL_READ_SNAPSHOT = "SELECT version FROM sema_fence WHERE resource = UNHEX(?)"
_MYSQL_ADVANCE = "UPDATE sema_fence SET token = ?, version = version + 1 WHERE resource = UNHEX(?)"


async def check_mysql(tx: Transaction, claim: Claim) -> None:
    await _require_transaction(tx, _MYSQL_NO_SAVEPOINT)
    # The first plain SELECT creates the transaction's snapshot, so it must wait until all rows are locked.
    latest = {name: await _lock_mysql_row(tx, name, claim.token) for name in claim.names}
    for name in claim.names:
        visible = await tx.query(_MYSQL_READ_SNAPSHOT, name.encode().hex())
        if not visible or int(visible[0][0]) != latest[name]:
            raise OldSnapshot(
                "the transaction's snapshot is older than another holder's commit, so its reads would be stale: roll "
                "back and retry, and make the token check the first statement of the transaction",
                name=name,
            )
    # A transaction always sees its own changes, so an earlier update would have hidden an old snapshot.
    for name in claim.names:
        await tx.query(_MYSQL_ADVANCE, claim.token, name.encode().hex())


async def _lock_mysql_row(tx: Transaction, name: str, token: int) -> int:
    """Lock the row of a name without changing it, check the token, and return the row's latest version."""
    try:
        await tx.query(_MYSQL_LOCK_ROW, name.encode().hex(), token)
        [(stored_token, version)] = await tx.query(_MYSQL_READ_LATEST, name.encode().hex())
    except Exception as error:
        if _has_code(error, _MYSQL_NO_TABLE):
            raise _missing_table("database", "MYSQL_SCHEMA") from error
        if _has_code(error, _MYSQL_LOCK_WAIT_TIMEOUT):
            raise SemaError(
                "the token check timed out waiting for its row in sema_fence, probably because an earlier holder is "
                "paused in its transaction: roll back and retry, or find that session in "
                "information_schema.innodb_trx and kill it",
                name=name,
            ) from error
        raise
    if int(stored_token) > token:
        raise _stale(name, token, int(stored_token))
    return int(version)


# SQLite. A transaction that has written excludes all other writers, and one with an old snapshot cannot write.

_SQLITE_BEGIN_WRITING = "UPDATE sema_fence SET token = token WHERE 0"
_SQLITE_ADVANCE = """INSERT INTO sema_fence (resource, token) VALUES (?, ?)
ON CONFLICT (resource) DO UPDATE SET token = max(token, excluded.token)"""
_SQLITE_READ_TOKEN = "SELECT token FROM sema_fence WHERE resource = ?"


async def check_sqlite(tx: Transaction, in_transaction: Callable[[], bool], claim: Claim) -> None:
    """`in_transaction` reads SQLite's own state. A savepoint is no probe here, because it would begin a transaction."""
    try:
        await tx.query(_SQLITE_BEGIN_WRITING)  # by default, sqlite3 sends BEGIN only before the first write
    except Exception as error:
        if _has_code(error, "no such table: sema_fence"):
            raise _missing_table("database", "SQLITE_SCHEMA") from error
        raise
    if not in_transaction():
        raise _no_transaction(tx)
    for name in claim.names:
        await tx.query(_SQLITE_ADVANCE, name, claim.token)
        [(stored_token,)] = await tx.query(_SQLITE_READ_TOKEN, name)
        if stored_token > claim.token:
            raise _stale(name, claim.token, stored_token)


# Shared steps and errors.


async def _require_transaction(tx: Transaction, error_code: str | int) -> None:
    """Probe the server with a savepoint, which fails outside a transaction and does not create a snapshot.

    The drivers' own flags are unreliable: some send BEGIN lazily, and some miss a rollback by the server.
    """
    try:
        await tx.query("SAVEPOINT sema_fence_probe")
        await tx.query("RELEASE SAVEPOINT sema_fence_probe")
    except Exception as error:
        if _has_code(error, error_code):
            raise _no_transaction(tx) from None
        raise


def _has_code(error: BaseException, code: str | int) -> bool:
    """Report whether an error has a SQLSTATE, a MySQL number or a SQLite message. Frameworks wrap the driver's error."""
    codes = getattr(error, "sqlstate", None), getattr(error, "pgcode", None), *error.args[:1]
    if code in codes:
        return True
    return error.__cause__ is not None and _has_code(error.__cause__, code)


def _no_transaction(tx: Transaction) -> InvalidRequest:
    text = "no transaction is open, so the token check would not protect the statements after it"
    return InvalidRequest(f"{text}: {tx.how_to_begin}")


def _missing_table(setting: str, schema: str) -> InvalidRequest:
    return InvalidRequest(
        f"the table sema_fence does not exist in the connection's {setting}: correct that setting if the table is "
        "elsewhere, because all writers must use one table. Otherwise, create it by executing "
        f'semanode.fence.{schema}, or in Django, add "semanode.django" to INSTALLED_APPS and migrate'
    )


def _stale(name: str, token: int, stored_token: int) -> StaleToken:
    return StaleToken(
        f"token {token} is stale, because the database has seen token {stored_token}. Another client has since "
        "acquired the lock: roll back, and acquire it again. If new tokens are also rejected, see "
        "docs/troubleshooting.md#stale-tokens",
        name=name,
        token=token,
        stored_token=stored_token,
    )
