"""Runs the Python code of the page "Fencing with drivers and ORMs", and the models that it links to."""

import re
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from databases.drivers import django_database, engine_options
from databases.harness import MYSQL, POSTGRES, SERVERS, SQLITE, Database, overlap
from databases.models import django_entry_model, django_model, sqlalchemy_model

from semanode import Lock, StaleToken, fence
from semanode.testing import FakeCluster

CHECKOUT = Path(__file__).parents[3]
PAGE = CHECKOUT / "docs/guides/fencing-drivers.md"
DJANGO, ROUTER, SQLALCHEMY, BIND = re.findall(r"^```python\n(.*?)^```", PAGE.read_text("utf-8"), re.M | re.S)
MODEL = (CHECKOUT / "examples/fencing/sqlalchemy_model.py").read_text("utf-8")
MYSQL_MODEL = (CHECKOUT / "examples/fencing/sqlalchemy_model_mysql.py").read_text("utf-8")

pytestmark = pytest.mark.parametrize("server", [*SERVERS, SQLITE])


def run(code: str, **names: Any) -> dict[str, Any]:
    exec(code, names)
    return names


def options_for(database: Database) -> dict[str, Any]:
    return engine_options(database, {POSTGRES: "psycopg", SQLITE: "pysqlite"}.get(database.server, "pymysql"))


@pytest.fixture
def engine(database: Database) -> Iterator[Any]:
    from sqlalchemy import create_engine

    engine = create_engine(**options_for(database))
    yield engine
    engine.dispose()


def check_deposit(database: Database, deposit: Callable[[int, int], None]) -> None:
    deposit(1, 10)
    database.execute("UPDATE sema_fence SET token = 100")
    with pytest.raises(StaleToken):
        deposit(1, 1)
    assert database.balances() == [10, 0]


def test_django_deposit_is_fenced(database: Database, fake: FakeCluster) -> None:
    with django_database(database):
        check_deposit(database, run(DJANGO, client=fake.client(), Account=django_model())["deposit"])


def test_router_keeps_implicit_queries_on_fenced_database(database: Database, acquire: Callable[..., Lock]) -> None:
    from django.test import override_settings

    from semanode.django import fenced_atomic

    router = run(ROUTER.replace('"replica"', '"other"'))["ReplicaRouter"]()
    with django_database(database), django_database(database, "other"), override_settings(DATABASE_ROUTERS=[router]):
        first, second = django_model().objects.order_by("id")
        assert first._state.db == "other"
        with fenced_atomic(acquire("a")):
            first.balance = 10
            first.save()
            entry = django_entry_model()(account_id=1)
            assert entry.account.balance == 10
            entry.account = second
            entry.full_clean()
            second.refresh_from_db()


def test_sqlalchemy_deposit_is_fenced_and_survives_late_loss(
    database: Database, fake: FakeCluster, engine: Any
) -> None:
    from sqlalchemy import event, orm

    deposit = run(SQLALCHEMY, client=fake.client(), Account=sqlalchemy_model())["deposit"]
    with orm.Session(engine) as session:
        session.get(sqlalchemy_model(), 1)
        event.listen(session, "after_flush", lambda *_: fake.lose("account/1"))
        check_deposit(database, partial(deposit, session))


@pytest.mark.parametrize("code", [DJANGO, SQLALCHEMY], ids=["django", "sqlalchemy"])
def test_deposit_of_paused_holder_is_kept(database: Database, fake: FakeCluster, engine: Any, code: str) -> None:
    if database.server == SQLITE:
        pytest.skip("SQLite does not show which connections wait")
    from sqlalchemy import orm

    def write(value: int, pause: Callable[[], None]) -> None:
        class Amount:
            def __radd__(self, balance: int) -> int:  # runs between the read and the write
                pause()
                return balance + value

        if code == DJANGO:
            with django_database(database):
                run(code, client=fake.client(), Account=django_model())["deposit"](1, Amount())
        else:
            with orm.Session(engine) as session:
                run(code, client=fake.client(), Account=sqlalchemy_model())["deposit"](session, 1, Amount())

    end_lock = partial(fake.lose, "account/1")
    assert overlap(database, "account/1", end_lock, partial(write, 1), partial(write, 10)) == [None, None]
    assert database.balances() == [11, 0]


def test_bind_of_flask_model_is_fenced(database: Database, acquire: Callable[..., Lock]) -> None:
    from flask import Flask
    from flask_sqlalchemy import SQLAlchemy

    app = Flask(__name__)
    app.config.update(SQLALCHEMY_DATABASE_URI="sqlite://", SQLALCHEMY_BINDS={"bank": options_for(database)})
    db = SQLAlchemy(app, session_options={"expire_on_commit": False})

    class Account(db.Model):
        __bind_key__ = "bank"
        id = db.Column(db.Integer, primary_key=True)
        balance = db.Column(db.Integer)

    lock = acquire("a")
    with app.app_context():
        with db.session.begin():
            account = db.session.get(Account, 1)
        database.execute("UPDATE account SET balance = 1 WHERE id = 1")
        with db.session.begin():
            run(BIND, fence=fence, session=db.session, Account=Account, lock=lock)
            account.balance += 10
        db.engines["bank"].dispose()
    assert database.tokens() == {"a": lock.token}
    assert database.balances() == [11, 0]


@pytest.mark.parametrize(
    "convention",
    [None, {"pk": "pk_%(table_name)s", "ck": "ck_%(table_name)s_%(constraint_name)s"}],
    ids=["default", "naming-convention"],
)
def test_model_keeps_table_in_alembic_and_can_create_it(
    database: Database, engine: Any, acquire: Callable[..., Lock], convention: dict[str, str] | None
) -> None:
    from alembic.autogenerate import compare_metadata
    from alembic.migration import MigrationContext
    from sqlalchemy import MetaData, inspect, orm

    def check_names() -> list[str | None]:
        return [check["name"] for check in inspect(engine).get_check_constraints("sema_fence")]

    def changes() -> list[Any]:
        with engine.connect() as connection:
            context = MigrationContext.configure(connection, opts={"include_name": lambda name, *_: name != "account"})
            return compare_metadata(context, base.metadata)

    base = orm.declarative_base(metadata=MetaData(naming_convention=convention))
    assert [change[0] for change in changes()] == ["remove_table"]
    model = MODEL if database.server in (POSTGRES, SQLITE) else MYSQL_MODEL
    run(re.sub(r"class Base\(.*\n.*\n", "", model), Base=base)  # as in a program that has its own base class
    assert changes() == []

    lock = acquire("a")
    existing_names = check_names()
    database.execute("DROP TABLE sema_fence")
    try:
        base.metadata.create_all(engine)
        assert changes() == []
        if database.server in (POSTGRES, MYSQL):  # an optional plugin of Alembic compares the names
            assert check_names() == existing_names
        with engine.begin() as connection:
            fence.advance(connection, lock)
        assert database.tokens() == {"a": lock.token}
    finally:
        database.execute("DROP TABLE IF EXISTS sema_fence")
        database.execute(database.schema)
