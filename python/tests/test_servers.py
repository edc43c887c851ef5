"""The client under real application servers and process pools. The applications are in servers/."""

import json
import os
import signal
import sys
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

import pytest
from nodes import Nodes
from servers.harness import HERE, UWSGI, Celery, Config, Gunicorn, Sandbox, Server, require, wait_until
from support import long

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the harness reads /proc")

ROUNDS = 5

CONFIGS = {
    "gunicorn-sync": Config(Gunicorn, ""),
    "gunicorn-sync-preload": Config(Gunicorn, "--preload", preloads=True),
    "gunicorn-gthread": Config(Gunicorn, "-k gthread --threads 3", 3),
    "gunicorn-gthread-preload": Config(Gunicorn, "-k gthread --threads 3 --preload", 3, preloads=True),
    "gunicorn-gevent": Config(Gunicorn, "-k gevent", 3, green="gevent"),
    "gunicorn-gevent-preload": Config(Gunicorn, "-k gevent --preload", 3, preloads=True, green="gevent"),
    "uwsgi-default": Config(UWSGI, "", preloads=True),
    "uwsgi-threads": Config(UWSGI, "--threads 3", 3, preloads=True),
    "uwsgi-lazy": Config(UWSGI, "--lazy-apps"),
    "celery-prefork": Config(Celery, "--pool prefork", preloads=True),
    "celery-threads": Config(Celery, "--pool threads", 3),
    "celery-gevent": Config(Celery, "--pool gevent", 3, green="gevent"),
    "celery-eventlet": Config(Celery, "--pool eventlet", 3, green="eventlet"),
    "celery-solo": Config(Celery, "--pool solo"),
}

# Without SEMA_LONG, each server runs only in its most demanding modes, which fork after the client has been used.
DEFAULT = "gunicorn-gthread-preload", "gunicorn-gevent-preload", "uwsgi-default", "celery-prefork"
CASES = [pytest.param(config, id=id, marks=() if id in DEFAULT else long) for id, config in CONFIGS.items()]

every_server = pytest.mark.parametrize("config", CASES)
green_servers = pytest.mark.parametrize("config", [case for case in CASES if CONFIGS[case.id].green])


@pytest.fixture
def sandbox(cluster: Nodes) -> Iterator[Sandbox]:
    sandbox = Sandbox(cluster.endpoints)
    yield sandbox
    sandbox.close()


def start(sandbox: Sandbox, config: Config, *, workers: int, lock_at_import: bool = True) -> Server:
    if lock_at_import:
        sandbox.environment["LOCK_AT_IMPORT"] = f"{sandbox.directory.name}/migrations"
    return config.server(sandbox, config, workers)


def stop(server: Server) -> None:
    server.begin_shutdown()
    server.expect_clean_exit()


def get(cluster: Nodes, name: str) -> Any:
    """Return the state of a lock without using the client under test."""

    def response() -> Any:
        try:
            state = cluster.request("n1", f"/v1/get?{urlencode({'name': name})}")
        except TimeoutError:
            return None
        return None if "error" in state else state

    return wait_until("the cluster responds", response)


def assert_tokens_increase(sandbox: Sandbox, count: int) -> None:
    tokens = [int(line) for line in sandbox.read("tokens").split()]
    assert len(tokens) == count
    assert tokens == sorted(set(tokens))


@every_server
def test_workers_exclude_each_other(sandbox: Sandbox, config: Config, name: str) -> None:
    # No worker has taken a lock before, so all its threads or greenlets take their first one at the same time.
    server = start(sandbox, config, workers=2, lock_at_import=config.preloads)
    calls = server.saturate("contend", name=name, rounds=ROUNDS)
    sandbox.create("go")
    assert len({call.result() for call in calls}) == 2
    assert_tokens_increase(sandbox, len(calls) * ROUNDS)
    stop(server)


def test_uwsgi_forks_only_after_the_io_thread_is_idle(sandbox: Sandbox, name: str) -> None:
    sandbox.environment["SLOW_IO_THREAD"] = "1"
    config = Config(UWSGI, "--hook-post-app exec:./pause", preloads=True)  # The master keeps the GIL during the hook.
    (sandbox.directory / "pause").write_text("sleep 0.2\n")
    (sandbox.directory / "pause").chmod(0o700)
    test_workers_exclude_each_other(sandbox, config, name)


@every_server
def test_lock_is_renewed_while_worker_sleeps_or_computes(sandbox: Sandbox, config: Config, name: str) -> None:
    server = start(sandbox, config, workers=2)
    calls = [
        server.call("await_renewal", worker=worker, name=f"{name}/{work}", work=work)
        for worker, work in enumerate(("sleep", "compute"))
    ]
    assert [call.result() for call in calls] == [True, True]
    stop(server)


@every_server
def test_worker_waits_for_busy_lock(cluster: Nodes, sandbox: Sandbox, config: Config, name: str) -> None:
    server = start(sandbox, config, workers=1)
    request = {"name": name, "timeout": "10m", "attempt": sandbox.directory.name}
    token = wait_until("the test holds the lock", lambda: cluster.request("n1", "/v1/acquire", request).get("token"))

    outcome = server.call("acquire", name=name, wait=1).outcome()
    assert outcome.get("error") == "LockHeld", outcome
    wait_until("the waiter has left the queue", lambda: get(cluster, name)["waiting"] == 0)

    waiter = server.call("acquire", name=name)
    wait_until("the waiter is queued", lambda: get(cluster, name)["waiting"] == 1)
    if config.concurrency > 1:  # The only worker process keeps running its other threads or greenlets.
        assert server.call("acquire", name=f"{name}/other").result()
    cluster.request("n1", "/v1/release", {"name": name, "token": token})
    assert waiter.result() > int(token)

    # A graceful shutdown lets the block finish and release the lock.
    holder = server.call("hold", name=name)
    wait_until("the worker holds the lock", lambda: sandbox.read("holding"))
    assert get(cluster, name)["holders"]
    server.begin_shutdown()
    sandbox.create("finish")
    assert holder.result()
    server.expect_clean_exit()
    assert get(cluster, name)["holders"] == []


@pytest.mark.parametrize("server_id", ["gunicorn-gevent-preload", "uwsgi-default"])
def test_replacement_worker_takes_locks(sandbox: Sandbox, server_id: str, name: str) -> None:
    # The master forks the replacement long after it took its own lock.
    server = start(sandbox, CONFIGS[server_id], workers=1)
    first = server.call("acquire", name=name)
    token = first.result()
    os.kill(first.pid, signal.SIGKILL)
    wait_until("the master has reaped the worker", lambda: not os.path.exists(f"/proc/{first.pid}"))
    assert server.call("acquire", name=name).result() > token


@green_servers
def test_django_queries_work_under_and_after_lock(sandbox: Sandbox, config: Config, name: str) -> None:
    require(modules=["django"])
    server = start(sandbox, config, workers=1)
    assert server.call("query_database", name=name).result() == [1, 2]
    stop(server)


@pytest.mark.parametrize(
    ("library", "method"),
    [
        *((library, m) for library in ("multiprocessing", "futures") for m in ("fork", "forkserver", "spawn")),
        ("joblib", "loky"),
        ("joblib", "multiprocessing"),
    ],
)
def test_pool_workers_are_separate_callers(sandbox: Sandbox, library: str, method: str, name: str) -> None:
    require(modules=["joblib"] if library == "joblib" else [])
    workers = 3
    program = sandbox.start(sys.executable, str(HERE / "pool_app.py"), library, method, name, str(workers), str(ROUNDS))
    sandbox.expect_clean_exit(program)
    report = json.loads(sandbox.read("report"))
    assert report.get("held") == {"name": name, "token": report["token"]}, "LockHeld did not reach the parent intact"
    assert len(set(report["pids"])) == workers
    assert_tokens_increase(sandbox, workers * ROUNDS)
