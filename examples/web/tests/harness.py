"""Runs the example applications as real servers on loopback, and inspects their database."""

import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from http.client import HTTPConnection
from pathlib import Path
from typing import Self

import psycopg

EXAMPLES = Path(__file__).resolve().parent.parent
CHECKOUT = EXAMPLES.parent.parent
PATIENCE = 90


def until(condition: Callable[[], object], description: str) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        time.sleep(0.05)


def reserve_port(port: int = 0) -> socket.socket:
    """Bind a port without listening. Linux then assigns it to no other socket, but a server can still listen on it."""
    reservation = socket.socket()
    try:
        reservation.bind(("127.0.0.1", port))
    except OSError:
        reservation.close()
        raise
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return reservation


@contextmanager
def reserved_ports(count: int) -> Iterator[int]:
    """Reserve consecutive ports, and yield the first."""
    while True:
        with ExitStack() as reservations:
            first = reservations.enter_context(reserve_port()).getsockname()[1]
            try:
                for port in range(first + 1, first + count):
                    reservations.enter_context(reserve_port(port))
            except OSError:
                continue
            yield first
            return


@dataclass(frozen=True)
class Edit:
    file: str
    old: str
    new: str


@dataclass(frozen=True)
class Application:
    directory: Path
    command: str
    """The shell command that serves on $PORT."""
    remove_check: Edit
    check_after_read: Edit
    """Adds the token check again, too late."""
    gate_slow_call: Edit
    """Makes the slow call create the file "gate", and last until that is deleted."""

    def edited(self, directory: Path, *edits: Edit) -> Self:
        """Return a changed copy of the application."""
        shutil.copytree(self.directory, directory, ignore=shutil.ignore_patterns("node_modules", ".*"))
        (directory / "node_modules").symlink_to(EXAMPLES / "express/node_modules")
        for edit in edits:
            source = (directory / edit.file).read_text()
            assert source.count(edit.old) == 1, f"{edit.file} must contain {edit.old!r} once"
            (directory / edit.file).write_text(source.replace(edit.old, edit.new))
        return replace(self, directory=directory)


GATE = "touch gate; while [ -e gate ]; do sleep 0.05; done"
PYTHON_GATE = f"import os; os.system({GATE!r})"
NODE_GATE = f"(await import('node:child_process')).execSync({GATE!r})"


def django(command: str) -> Application:
    views = "bank/views.py"
    after_read = "    if account.balance + amount < 0:\n"
    check = "    from semanode import current_lock, fence\n"
    check += "    fence.advance(transaction.get_connection(), current_lock())\n"
    unfenced = "def fenced_atomic(lock, **options): return transaction.atomic(**options)"
    return Application(
        EXAMPLES / "django",
        command,
        Edit(views, "from semanode.django import fenced_atomic", unfenced),
        Edit(views, after_read, check + after_read),
        Edit(views, "time.sleep(0.2)", PYTHON_GATE),
    )


def fastapi(module: str, advance: str, connection: str, sleep: str) -> Application:
    """The late check gets the session's connection, because with the session it would expire the loaded account."""
    after_read = "    if account is None:\n"
    return Application(
        EXAMPLES / "fastapi",
        f"uvicorn {module}:app --port $PORT",
        Edit(f"{module}.py", f"{advance}(db, lock)", "pass"),
        Edit(f"{module}.py", after_read, f"    {advance}({connection}, semanode.current_lock())\n{after_read}"),
        Edit(f"{module}.py", f"{sleep}(0.2)", PYTHON_GATE),
    )


def express() -> Application:
    after_read = "if (rows.length === 0)"
    return Application(
        EXAMPLES / "express",
        "node dist/server.js",
        Edit("dist/locking.js", "await fence.advance(db, lock);", "db.check = () => fence.advance(db, lock);"),
        Edit("dist/server.js", after_read, f"await db.check(); {after_read}"),
        Edit("dist/server.js", "await sleep(200)", NODE_GATE),
    )


APPLICATIONS = {
    "django-wsgi": django("gunicorn 'django.core.wsgi:get_wsgi_application()' --threads 8 --bind 127.0.0.1:$PORT"),
    "django-asgi": django("uvicorn --factory django.core.asgi:get_asgi_application --port $PORT"),
    "fastapi-async": fastapi("async_app", "await fence.advance_async", "await db.connection()", "await asyncio.sleep"),
    "fastapi-sync": fastapi("sync_app", "fence.advance", "db.connection()", "time.sleep"),
    "express": express(),
}


def environment(database_url: str) -> dict[str, str]:
    """Return the variables for an application, without any that refer to another cluster."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("SEMANODE_")}
    return inherited | {
        "DATABASE_URL": database_url,
        "DJANGO_SETTINGS_MODULE": "bank.settings",
        "GUNICORN_CMD_ARGS": "--no-control-socket",  # all servers would share one in the home directory
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "PYTHONPATH": str(CHECKOUT / "python"),
    }


class Visitor:
    """One POST request, which is sent at once."""

    def __init__(self, port: int, path: str) -> None:
        self._connection = HTTPConnection("127.0.0.1", port, timeout=PATIENCE)
        self._connection.request("POST", path)

    def status(self) -> int:
        """Wait for the response."""
        try:
            with self._connection.getresponse() as response:
                response.read()
                return response.status
        finally:
            self.leave()

    def leave(self) -> None:
        self._connection.close()


class Server:
    """A running application. It prints its log when it is closed, and pytest shows that if a test fails."""

    def __init__(self, application: Application, variables: dict[str, str], log: Path) -> None:
        self._reservation = reserve_port()
        self.port: int = self._reservation.getsockname()[1]
        self.log = log
        self.directory = application.directory
        with log.open("wb") as output:
            self.process = subprocess.Popen(
                shlex.split(application.command.replace("$PORT", str(self.port))),
                cwd=application.directory,
                env=variables | {"PORT": str(self.port)},
                stdout=output,
                stderr=output,
                process_group=0,
            )

    def await_start(self) -> None:
        until(lambda: self.process.poll() is not None or self.is_listening(), "the server listens")
        assert self.process.poll() is None, "the server has exited"
        self.ping()

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def ping(self) -> None:
        """Complete a request that takes no lock, so that the server has seen the earlier network events."""
        assert self.post("/") == 404

    def send(self, path: str) -> Visitor:
        return Visitor(self.port, path)

    def post(self, path: str) -> int:
        return self.send(path).status()

    def pause(self) -> None:
        os.killpg(self.process.pid, signal.SIGSTOP)

    def resume(self) -> None:
        os.killpg(self.process.pid, signal.SIGCONT)

    def close(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self._reservation.close()
        print(self.log.read_text()[-8000:])


class Database:
    def __init__(self, url: str) -> None:
        self.url = url
        self.connection = psycopg.connect(url, autocommit=True)

    def reset(self) -> None:
        """Open the accounts 1 and 2 with a balance of 100 each."""
        self.connection.execute("""
            DELETE FROM sema_fence; DELETE FROM ledger; DELETE FROM account;
            INSERT INTO account (id, balance) VALUES (1, 100), (2, 100);
            INSERT INTO ledger (account_id, amount) VALUES (1, 100), (2, 100);
        """)

    def balances(self) -> list[int]:
        return [balance for (balance,) in self.connection.execute("SELECT balance FROM account ORDER BY id")]

    def lost_updates(self) -> bool:
        """Report whether a balance differs from the sum of its entries in the ledger."""
        sums = self.connection.execute("SELECT sum(amount) FROM ledger GROUP BY account_id ORDER BY account_id")
        return [total for (total,) in sums] != self.balances()

    @contextmanager
    def blocking_writes(self) -> Iterator[None]:
        """Hold the applications between their read and their first write."""
        with psycopg.connect(self.url) as gate:
            gate.execute("LOCK TABLE account, ledger IN EXCLUSIVE MODE")
            yield

    def idle_transactions(self) -> int:
        query = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND state = 'idle in transaction'"
        return self.connection.execute(query).rowcount

    def await_blocked(self, sessions: int) -> None:
        query = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
        until(lambda: self.connection.execute(query).rowcount == sessions, f"{sessions} sessions are blocked")
