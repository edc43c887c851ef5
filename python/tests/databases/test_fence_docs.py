"""The Python recipe of the manual loses no update to a paused holder."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from databases.harness import POSTGRES, Database, overlap

from semanode import LockLost
from semanode.testing import FakeCluster

PAGE = Path(__file__).parents[3] / "docs/guides/fencing.md"


def recipe(check_first: bool) -> str:
    """Return the first Python block of the page, or a variant whose check follows the read."""
    lines = re.findall(r"^```python\n(.*?)^```", PAGE.read_text("utf-8"), re.M | re.S)[0].splitlines()
    if not check_first:
        [check] = [number for number, line in enumerate(lines) if "fence.advance(" in line]
        [read] = [number for number, line in enumerate(lines) if "SELECT" in line]
        lines.insert(read, lines.pop(check))
    return "\n".join(lines)


@pytest.mark.parametrize("server", [POSTGRES])
@pytest.mark.parametrize(("check_first", "balance"), [(True, 11), (False, 10)])
def test_recipe_keeps_update_of_paused_holder_only_if_check_is_first(
    database: Database, fake: FakeCluster, check_first: bool, balance: int
) -> None:
    import psycopg

    def deposit(amount: int, pause: Callable[[], None]) -> None:
        class PausingConnection(psycopg.Connection):
            def execute(self, query: str, *args: Any) -> Any:
                cursor = super().execute(query, *args)
                if query.startswith("SELECT"):
                    pause()
                return cursor

        program = {"client": fake.client()}
        exec(recipe(check_first), program)
        with PausingConnection.connect(database.url, autocommit=True) as conn:
            program["deposit"](conn, 1, amount)

    def end_lock() -> None:
        [held] = fake.client().list()
        fake.lose(held.name)

    first_error, second_error = overlap(database, "", end_lock, partial(deposit, 1), partial(deposit, 10))
    assert type(first_error) is LockLost  # from the end of its block, after its commit
    assert second_error is None
    assert database.balances() == [balance, 0]
