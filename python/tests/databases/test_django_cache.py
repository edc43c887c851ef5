"""The guide's deposit with django-cachalot. It patches Django, so the step data-layers runs this file alone."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from databases.drivers import django_database, set_up_django
from databases.harness import SERVERS, Database
from databases.models import django_model
from databases.test_fence_guide import DJANGO, run
from support import PATIENCE

from semanode.testing import FakeCluster

pytest.importorskip("cachalot")

from django.core.cache import cache
from django.db import transaction
from django.test import modify_settings


@pytest.fixture(scope="module", autouse=True)
def query_cache() -> Iterator[None]:
    set_up_django()
    with modify_settings(INSTALLED_APPS={"append": "cachalot"}):
        yield


@pytest.mark.parametrize("server", SERVERS)
@pytest.mark.parametrize(
    ("code", "balance"),
    [(DJANGO, 11), (DJANGO.replace(".select_for_update()", ""), 10)],
    ids=["guide-keeps-both", "cached-read-loses-one"],
)
def test_deposit_between_commit_and_invalidation(
    database: Database, fake: FakeCluster, code: str, balance: int
) -> None:
    deposit = run(code, client=fake.client(), Account=django_model())["deposit"]

    def second_request() -> None:
        with django_database(database):
            deposit(1, 10)

    cache.clear()
    with django_database(database), ThreadPoolExecutor() as executor:
        django_model().objects.get(pk=1)  # fills the cache
        with transaction.atomic():  # as with ATOMIC_REQUESTS
            deposit(1, 1)
            transaction.on_commit(lambda: executor.submit(second_request).result(PATIENCE))
    assert database.balances() == [balance, 0]
