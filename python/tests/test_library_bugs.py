"""Bugs of other libraries that the client works around. If a test fails, its workaround can be removed."""

from types import SimpleNamespace

import pytest


def test_django_removes_the_last_execute_wrapper_instead_of_its_own() -> None:
    """`semanode.django` therefore edits the list of wrappers itself."""
    base = pytest.importorskip("django.db.backends.base.base")
    connection = SimpleNamespace(execute_wrappers=[])
    with base.BaseDatabaseWrapper.execute_wrapper(connection, "own"):
        connection.execute_wrappers.append("tracer")
    assert connection.execute_wrappers == ["own"]
