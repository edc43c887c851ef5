"""The Python recipes of the manual lose no update to a paused holder."""

import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from databases.harness import POSTGRES, Database, overlap

from semanode import StaleToken
from semanode.testing import FakeCluster

GUIDES = Path(__file__).parents[3] / "docs/guides"


def first_program(page: str) -> list[str]:
    """Return the lines of the first Python block of a guide."""
    blocks: list[str] = re.findall(r"^```python\n(.*?)^```", (GUIDES / page).read_text("utf-8"), re.M | re.S)
    return blocks[0].splitlines()


def recipe(check_first: bool) -> str:
    """Return the program that deposits, or a variant whose check follows the read."""
    lines = first_program("fencing.md")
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
    assert first_error is None  # it lost its lock, but has committed
    assert second_error is None
    assert database.balances() == [balance, 0]


@pytest.mark.parametrize("server", [POSTGRES])
@pytest.mark.parametrize("omitted_check", [None, 0, 1])
def test_slow_work_rejects_paused_holder_only_with_both_checks(
    database: Database, fake: FakeCluster, omitted_check: int | None
) -> None:
    import psycopg

    lines = first_program("correctness.md")
    if omitted_check is not None:
        checks = [number for number, line in enumerate(lines) if "fence.advance(" in line]
        del lines[checks[omitted_check]]

    def add_interest(amount: int, pause: Callable[[], None]) -> None:
        def fetch_interest(_balance: int) -> int:
            assert conn.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
            pause()
            return amount

        program: dict[str, Any] = {"client": fake.client(), "fetch_interest": fetch_interest}
        exec("\n".join(lines), program)
        with psycopg.connect(database.url, autocommit=True) as conn:
            program["add_interest"](conn, 1)

    end_lock = partial(fake.lose, "account/1")
    first_error, second_error = overlap(database, "", end_lock, partial(add_interest, 1), partial(add_interest, 10))
    assert second_error is None
    assert database.balances() == [10, 0]
    if omitted_check is None:
        assert type(first_error) is StaleToken
    else:
        assert first_error is None  # its update was acknowledged, and then overwritten
