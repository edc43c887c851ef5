"""The fenced block, the model and the migration of semanode.django."""

import io
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from databases.drivers import django_database
from databases.harness import MARIADB, MYSQL, SERVERS, SQLITE, Database
from databases.models import django_model

from semanode import InvalidRequest, Lock, StaleToken

pytest.importorskip("django")

from django.core.management import call_command
from django.db import connections, transaction
from django.test import override_settings

from semanode.django import fenced_atomic

Acquire = Callable[..., Lock]

pytestmark = pytest.mark.parametrize("server", [*SERVERS, SQLITE])


@pytest.fixture(autouse=True)
def accounts(database: Database) -> Iterator[Any]:
    """The manager of the accounts. The aliases "default" and "other" both lead to the test's database."""
    with django_database(database), django_database(database, "other"):
        yield django_model().objects
    database.execute("DROP TABLE IF EXISTS django_migrations")
    database.execute(database.schema)


class ReplicaRouter:
    def db_for_read(self, model: object, **hints: object) -> str:
        return "other"

    def allow_migrate(self, db: str, app_label: str, **hints: object) -> bool:
        return db == "default"


def commit_token(lock: Lock, **options: Any) -> None:
    with fenced_atomic(lock, **options):
        pass


def test_block_commits_unless_token_is_stale(database: Database, accounts: Any, acquire: Acquire) -> None:
    old, new = acquire("a"), acquire("a")
    with fenced_atomic(new):
        accounts.update(balance=1)
    old.mark_done()  # it has no effect on the check
    with pytest.raises(StaleToken), fenced_atomic(old):
        accounts.update(balance=2)
    assert database.balances() == [1, 1]


def test_routed_read_is_rejected(database: Database, accounts: Any, acquire: Acquire) -> None:
    with override_settings(DATABASE_ROUTERS=[ReplicaRouter()]):
        with pytest.raises(InvalidRequest, match="'other'.*protects only 'default'"), fenced_atomic(acquire("a")):
            accounts.update(balance=1)
            accounts.get(id=1)
        assert accounts.get(id=1).balance == 0
    if database.server in (MYSQL, MARIADB):  # the rejected query has left no session without Django's settings
        with connections["other"].cursor() as cursor:
            cursor.execute("SHOW VARIABLES LIKE 't%_isolation'")
            assert cursor.fetchone()[1] == "READ-COMMITTED"


def test_using_and_allow_select_databases(database: Database, accounts: Any, acquire: Acquire) -> None:
    lock = acquire("a")
    with fenced_atomic(lock, using="other"):
        accounts.using("other").update(balance=1)
        with pytest.raises(InvalidRequest, match=r"allow=\['default'\]"):
            accounts.update(balance=2)
    with fenced_atomic(lock, allow=["other"]):
        assert accounts.using("other").get(id=1).balance == 1
    with pytest.raises(InvalidRequest, match="must be a list"):
        commit_token(lock, allow="other")


def test_guard_outlasts_nested_block_and_ends_before_on_commit(accounts: Any, acquire: Acquire) -> None:
    def tracer(execute: Callable[..., object], *query: object) -> object:
        return execute(*query)

    lock = acquire("a")
    with fenced_atomic(lock):
        transaction.on_commit(accounts.using("other").count)
        connections["other"].execute_wrappers.append(tracer)
        commit_token(lock)
        with pytest.raises(InvalidRequest):
            accounts.using("other").count()
    assert connections["other"].execute_wrappers == [tracer]


def test_durable_block_rejects_enclosing_transaction(acquire: Acquire) -> None:
    with transaction.atomic(), pytest.raises(RuntimeError, match="durable"):
        commit_token(acquire("a"), durable=True)


def test_migration_creates_keeps_and_adopts_table(database: Database, acquire: Acquire) -> None:
    database.execute("DROP TABLE sema_fence")
    call_command("migrate", "semanode")
    lock = acquire("a")
    commit_token(lock)
    for target in ("zero", "0001"):
        call_command("migrate", "semanode", target)
        assert database.tokens() == {"a": lock.token}
    assert database.schema in call_command("sqlmigrate", "semanode", "0001")
    call_command("makemigrations", "semanode", check=True)
    call_command("check", "semanode", databases=["default"], fail_level="WARNING")


def test_table_is_created_and_kept_without_migrations(database: Database, acquire: Acquire) -> None:
    database.execute("DROP TABLE sema_fence")
    old, new, upper = acquire("a"), acquire("a"), acquire("A")
    try:
        with override_settings(MIGRATION_MODULES={"semanode": None}):
            for lock in (new, upper):
                call_command("migrate", run_syncdb=True)
                commit_token(lock)
        with pytest.raises(StaleToken):
            commit_token(old)
        assert database.tokens() == {"a": new.token, "A": upper.token}
    finally:
        database.execute("DROP TABLE IF EXISTS sema_fence")


@pytest.mark.parametrize("modules", [{}, {"semanode": None}], ids=["migrations", "no-migrations"])
def test_migration_obeys_router(database: Database, modules: dict[str, None]) -> None:
    database.execute("DROP TABLE sema_fence")
    with override_settings(DATABASE_ROUTERS=[ReplicaRouter()], MIGRATION_MODULES=modules):
        call_command("migrate", database="other", run_syncdb=True)
    assert "sema_fence" not in connections["other"].introspection.table_names()


def test_tokens_are_dumped_flushed_and_loaded_with_data(
    database: Database, acquire: Acquire, monkeypatch: pytest.MonkeyPatch
) -> None:
    lock = acquire("é")
    commit_token(lock)
    dump = io.StringIO()
    call_command("dumpdata", "semanode", stdout=dump)
    assert [row["pk"] for row in json.loads(dump.getvalue())] == ["é"]
    call_command("flush", interactive=False)
    assert database.tokens() == {}
    monkeypatch.setattr("sys.stdin", io.StringIO(dump.getvalue()))
    call_command("loaddata", "-", format="json")
    assert database.tokens() == {"é": lock.token}
