"""Counters in an SQLite file in the working directory. As a program, it checks them."""

import sqlite3
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

FILE = "counters.db"

# The log is append-only, and a counter's value is its latest entry.
SCHEMA = """
PRAGMA journal_mode = WAL;
CREATE TABLE log (counter TEXT, value INTEGER);
CREATE TABLE fence (counter TEXT PRIMARY KEY, token INTEGER);
"""

ADVANCE = """
INSERT INTO fence VALUES (?, ?)
ON CONFLICT (counter) DO UPDATE SET token = excluded.token WHERE token <= excluded.token
"""


class StaleToken(Exception):
    """The store has seen the token of a later holder."""


def create(directory: Path) -> None:
    with closing(sqlite3.connect(directory / FILE)) as db:
        db.executescript(SCHEMA)


class Store:
    """Each method is one transaction, which is fenced unless its token is None."""

    def __init__(self) -> None:
        self._db = sqlite3.connect(FILE, timeout=600)  # a paused worker may be in a transaction
        self._db.execute("PRAGMA synchronous = OFF")

    @contextmanager
    def _fenced(self, counter: str, token: int | None) -> Iterator[None]:
        with self._db:
            if token is not None and self._db.execute(ADVANCE, [counter, token]).rowcount == 0:
                raise StaleToken(f"token {token} is stale")
            yield

    def read(self, counter: str, token: int | None) -> int:
        with self._fenced(counter, token):
            query = "SELECT value FROM log WHERE counter = ? ORDER BY rowid DESC LIMIT 1"
            return sum(value for (value,) in self._db.execute(query, [counter]))

    def recount(self, counter: str, token: int | None) -> int:
        """Compute the value from the number of entries, and so ignore any wrong one."""
        with self._fenced(counter, token):
            [(count,)] = self._db.execute("SELECT count(*) FROM log WHERE counter = ?", [counter])
            return int(count)

    def write(self, counter: str, token: int | None, value: int) -> None:
        with self._fenced(counter, token):
            self._db.execute("INSERT INTO log VALUES (?, ?)", [counter, value])

    def audit(self) -> tuple[int, int]:
        """Return the number of entries, and how many of them do not follow from the previous one."""
        query = "SELECT value - lag(value, 1, 0) OVER (PARTITION BY counter ORDER BY rowid) FROM log"
        steps = [step for (step,) in self._db.execute(query)]
        return len(steps), len(steps) - steps.count(1)


if __name__ == "__main__":
    entries, wrong = Store().audit()
    print(f"{wrong} of {entries} entries are wrong")
    sys.exit(1 if wrong else 0 if entries else 2)
