"""Starts gunicorn, uWSGI and Celery with the applications in this directory, and sends operations to them."""

import contextlib
import http.client
import importlib.util
import itertools
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

HERE = Path(__file__).parent
PATIENCE = 180  # seconds; starting several interpreters is slow on an overloaded machine
NEVER = str(10 * PATIENCE)  # for the servers' own timeouts, so that they do not hide a worker that hangs
SIGNS_OF_TROUBLE = ("Traceback", "Exception ignored", "Fatal Python error", "Segmentation", "DAMN !", "never awaited")


def require(*, modules: Sequence[str] = (), programs: Sequence[str] = ()) -> None:
    """Skip the test if something is not installed, or fail it if SEMA_REQUIRE_SERVERS is 1."""
    missing = [module for module in modules if module not in sys.modules and not importlib.util.find_spec(module)]
    missing += [program for program in programs if not shutil.which(program)]
    if "gevent" in missing and sysconfig.get_config_var("Py_GIL_DISABLED"):
        pytest.skip("gevent has no free-threaded wheels")
    if missing:
        report = pytest.fail if os.environ.get("SEMA_REQUIRE_SERVERS") == "1" else pytest.skip
        report(f"not installed: {', '.join(missing)}")


def wait_until[T](what: str, condition: Callable[[], T | None]) -> T:
    """Poll until the condition returns a true value, and return that value."""
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        if time.monotonic() > deadline:
            pytest.fail(f"timed out waiting until {what}")
        time.sleep(0.02)
    return value


class Sandbox:
    """A working directory and a process group. All its processes end with it, or when the test process dies."""

    def __init__(self, endpoints: Sequence[str]) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="sema-"))  # pytest's paths are too long for Unix sockets
        package = importlib.util.find_spec("semanode")
        assert package and package.origin
        self.environment = {key: value for key, value in os.environ.items() if not key.startswith("SEMANODE_")} | {
            "SEMANODE_ENDPOINTS": ",".join(endpoints),
            "PYTHONPATH": os.pathsep.join([str(HERE), str(Path(package.origin).parents[1])]),
            "PYTHONUNBUFFERED": "1",
        }
        self._cleanup = contextlib.ExitStack()
        self._cleanup.callback(shutil.rmtree, self.directory, ignore_errors=True)
        watchdog = subprocess.Popen(["sh", "-c", "read -r _; kill -KILL 0"], stdin=subprocess.PIPE, process_group=0)
        self._group = self._cleanup.enter_context(watchdog).pid
        (self.directory / "log").touch()

    def start(self, *command: str, stdin: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        with open(self.directory / "log", "ab") as log:
            process = subprocess.Popen(
                command,
                bufsize=0,
                cwd=self.directory,
                env=self.environment,
                stdin=stdin,
                stdout=log,
                stderr=log,
                process_group=self._group,
            )
        return self._cleanup.enter_context(process)

    def connect(self, file: str) -> socket.socket | None:
        """Connect to a Unix socket in the directory. Return None if no process listens there yet."""
        connection = self._cleanup.enter_context(socket.socket(socket.AF_UNIX))
        if connection.connect_ex(str(self.directory / file)):
            connection.close()
            return None
        connection.settimeout(PATIENCE)
        return connection

    def create(self, file: str) -> None:
        (self.directory / file).touch()

    def read(self, file: str) -> str:
        """Return the contents of a file, or "" if it does not exist."""
        try:
            return (self.directory / file).read_text(errors="replace")
        except FileNotFoundError:
            return ""

    def expect_clean_exit(self, *processes: subprocess.Popen[bytes]) -> None:
        assert [process.wait(PATIENCE) for process in processes] == [0] * len(processes)
        log = self.read("log")
        assert [line for line in log.splitlines() if any(s in line for s in SIGNS_OF_TROUBLE)] == []

    def close(self) -> None:
        os.killpg(self._group, signal.SIGKILL)
        print(self.read("log"))  # pytest shows this if the test has failed
        self._cleanup.close()


@dataclass(frozen=True)
class Config:
    """One way to run a server."""

    server: type[Server]
    options: str
    concurrency: int = 1
    """The number of operations that one worker process can run at a time."""
    preloads: bool = False
    """The server imports the application before it forks the workers."""
    green: str = ""
    """The library that monkey-patches the workers, if any."""


@dataclass(frozen=True)
class Call:
    """An operation that a worker has started."""

    pid: int
    outcome: Callable[[], dict[str, Any]]
    """Waits for the return value of `operations.run`."""

    def result(self) -> Any:
        outcome = self.outcome()
        assert "error" not in outcome, outcome["traceback"]
        return outcome["value"]


class Server:
    """A running server. Subclasses start its processes and deliver the requests."""

    shutdown_message: str
    """What the server logs when a graceful shutdown begins."""

    def __init__(self, sandbox: Sandbox, config: Config, workers: int) -> None:
        require(modules=[config.green] if config.green else [])
        self.sandbox, self.config, self.workers = sandbox, config, workers
        self._ids = itertools.count()
        self._processes = self._start()

    def call(self, operation: str, *, worker: int = 0, **arguments: object) -> Call:
        """Send an operation and wait until it has started. Servers that choose the worker ignore `worker`."""
        id = next(self._ids)
        outcome = self._send({"id": id, "operation": operation, "arguments": arguments}, worker)
        pid = wait_until(f"a worker starts {operation}", lambda: self.sandbox.read(f"{id}.started"))
        return Call(int(pid), outcome)

    def saturate(self, operation: str, **arguments: object) -> list[Call]:
        """Start a blocking operation in every thread or greenlet of every worker."""
        workers = list(range(self.workers)) * self.config.concurrency
        return [self.call(operation, worker=worker, **arguments) for worker in workers]

    def begin_shutdown(self) -> None:
        self._request_shutdown()
        wait_until("the shutdown begins", lambda: self.shutdown_message in self.sandbox.read("log"))

    def expect_clean_exit(self) -> None:
        self.sandbox.expect_clean_exit(*self._processes)

    def _request_shutdown(self) -> None:
        for process in self._processes:
            process.terminate()

    def _start(self) -> list[subprocess.Popen[bytes]]:
        raise NotImplementedError

    def _send(self, request: dict[str, Any], worker: int) -> Callable[[], dict[str, Any]]:
        raise NotImplementedError


class WSGIServer(Server):
    def begin_shutdown(self) -> None:
        # A worker that is still starting would miss the only signal that it gets, or be interrupted in an import.
        wait_until("all workers are ready", lambda: len(list(self.sandbox.directory.glob("*.ready"))) >= self.workers)
        super().begin_shutdown()

    def saturate(self, operation: str, **arguments: object) -> list[Call]:
        # Any worker may accept a connection, so pause one of the two to direct requests to the other.
        assert self.workers == 2
        first = self.call(operation, **arguments)
        with paused(first.pid):
            calls = [self.call(operation, **arguments) for _ in range(self.config.concurrency)]
        with paused(calls[0].pid):
            calls += [self.call(operation, **arguments) for _ in range(self.config.concurrency - 1)]
        return [first, *calls]

    def _send(self, request: dict[str, Any], worker: int) -> Callable[[], dict[str, Any]]:
        connection = wait_until("the server listens", lambda: self.sandbox.connect("http.sock"))
        connection.sendall(f"GET /?{quote(json.dumps(request))} HTTP/1.0\r\n\r\n".encode())

        def outcome() -> dict[str, Any]:
            with connection, http.client.HTTPResponse(connection) as response:
                response.begin()
                return dict(json.load(response))

        return outcome


class Gunicorn(WSGIServer):
    shutdown_message = "Handling signal: term"

    def _start(self) -> list[subprocess.Popen[bytes]]:
        require(modules=["gunicorn"])
        options = f"--bind unix:http.sock --workers {self.workers} --timeout {NEVER} --graceful-timeout {NEVER}"
        options += f" --config python:gunicorn_hooks {self.config.options} wsgi_app"
        return [self.sandbox.start(sys.executable, "-m", "gunicorn", *options.split())]


class UWSGI(WSGIServer):
    shutdown_message = "graceful shutdown triggered"

    def _start(self) -> list[subprocess.Popen[bytes]]:
        require(modules=["pyuwsgi"])
        options = f"--master --master-fifo fifo --http-socket http.sock --processes {self.workers} --need-app"
        options += f" --reload-mercy {NEVER} --worker-reload-mercy {NEVER} --module wsgi_app {self.config.options}"
        return [self.sandbox.start(sys.executable, "-c", "import pyuwsgi; pyuwsgi.run()", *options.split())]

    def _request_shutdown(self) -> None:
        (self.sandbox.directory / "fifo").write_text("q")  # No signal shuts uWSGI down gracefully.


class Celery(Server):
    shutdown_message = "Warm shutdown"

    def _start(self) -> list[subprocess.Popen[bytes]]:
        require(modules=["celery", "redis"], programs=["redis-server"])
        self.sandbox.start("redis-server", "--port", "0", "--unixsocket", "redis.sock", "--save", "")
        wait_until("Redis listens", lambda: self.sandbox.connect("redis.sock"))
        self._producer = self.sandbox.start(sys.executable, str(HERE / "celery_app.py"), stdin=subprocess.PIPE)
        if self.config.preloads:  # The prefork pool forks its own worker processes.
            return [self._start_worker(0, self.workers)]
        return [self._start_worker(queue, self.config.concurrency) for queue in range(self.workers)]

    def _start_worker(self, queue: int, concurrency: int) -> subprocess.Popen[bytes]:
        options = f"--app celery_app worker --hostname w{queue} --queues q{queue} --concurrency {concurrency}"
        options += f" --without-gossip --without-mingle --without-heartbeat {self.config.options}"
        return self.sandbox.start(sys.executable, "-m", "celery", *options.split())

    def _send(self, request: dict[str, Any], worker: int) -> Callable[[], dict[str, Any]]:
        assert self._producer.stdin
        queue = f"q{worker % len(self._processes)}"
        self._producer.stdin.write(json.dumps(request | {"queue": queue}).encode() + b"\n")
        return lambda: json.loads(wait_until("the task ends", lambda: self.sandbox.read(f"{request['id']}.result")))


@contextlib.contextmanager
def paused(pid: int) -> Iterator[None]:
    def state() -> str:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]

    os.kill(pid, signal.SIGSTOP)
    try:
        wait_until("the worker is paused", lambda: state() == "T")
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
