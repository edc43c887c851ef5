"""No application loses an update or leaves a lock held."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest

import semanode
from harness import PATIENCE, Application, Database, Server, Visitor, environment, until

ACCOUNT = "accounts/1"
Start = Callable[[Application], Server]


@pytest.fixture(scope="module")
def client(endpoint: str) -> Iterator[semanode.Client]:
    client = semanode.Client(endpoint)
    yield client
    client.close().result()


@pytest.fixture(scope="module")
def variables(endpoint: str, database: Database) -> dict[str, str]:
    return environment(database.url) | {"SEMANODE_ENDPOINTS": endpoint}


@contextmanager
def running(application: Application, variables: dict[str, str], directory: Path) -> Iterator[Server]:
    with closing(Server(application, variables, directory / "server.log")) as server:
        server.await_start()
        yield server


@pytest.fixture(scope="module")
def server(
    application: Application, variables: dict[str, str], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Server]:
    """A server that the tests of one application share."""
    with running(application, variables, tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.fixture
def start(variables: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Start]:
    """Starts a server for one test."""
    with ExitStack() as servers:
        yield lambda app: servers.enter_context(running(app, variables, tmp_path_factory.mktemp("server")))


@pytest.fixture(autouse=True)
def leaves_no_lock(client: semanode.Client, database: Database, server: Server) -> Iterator[None]:
    """Resets the data before each test, and afterward requires that no lock was left to its TTL or its maximum."""
    database.reset()
    logged = server.log.stat().st_size
    yield
    print(server.log.read_bytes()[logged:].decode())
    await_idle(client)
    history = client.history().result()
    assert not [record for record in history.records if record.end in ("expired", "maximum")]
    assert not [summary for summary in history.summaries if summary.expired]


def await_idle(client: semanode.Client) -> None:
    until(lambda: not list(client.list()), "all locks are free")


def holder(client: semanode.Client) -> semanode.Hold:
    [hold] = client.get(ACCOUNT).result().holders
    return hold


def await_renewal(client: semanode.Client) -> None:
    last = holder(client).updated_at
    until(lambda: holder(client).updated_at != last, "the holder renews its lock")


def test_each_endpoint_books_its_amount(server: Server, database: Database) -> None:
    assert server.post("/deposit/1/5") == 204
    assert server.post("/transfer/1/2/105") == 204
    assert server.post("/transfer/2/2/1") == 204
    assert server.post("/interest/2") == 204
    assert database.balances() == [0, 207]
    assert not database.lost_updates()


@pytest.mark.parametrize(
    "path", ["/transfer/1/2/101", "/transfer/1/3/1", "/transfer/1/2/-1", "/deposit/x/1", "/interest/3"]
)
def test_invalid_request_changes_nothing(server: Server, database: Database, path: str) -> None:
    assert server.post(path) in (400, 404, 422)
    assert database.balances() == [100, 100]
    assert not database.lost_updates()


def test_concurrent_requests_all_count(server: Server, database: Database) -> None:
    changes = {"/deposit/1/10": (10, 0), "/transfer/1/2/3": (-3, 3), "/transfer/2/1/1": (1, -1)}
    paths = [*changes] * 16  # more than any server has threads or pooled connections
    visitors = [server.send(path) for path in paths]
    statuses = [visitor.status() for visitor in visitors]

    assert set(statuses) - {409, 503} == {204}  # on a loaded machine, a wait or a request can time out
    acknowledged = [changes[path] for path, status in zip(paths, statuses, strict=True) if status == 204]
    assert database.balances() == [100 + sum(amounts) for amounts in zip(*acknowledged, strict=True)]
    assert not database.lost_updates()


def test_busy_lock_gives_409(server: Server, database: Database, client: semanode.Client) -> None:
    with client.lock("accounts/2"):
        assert server.post("/transfer/1/2/5") == 409
    assert database.balances() == [100, 100]


def test_stale_token_gives_503(server: Server, database: Database) -> None:
    higher_token = 2**53 - 1
    database.connection.execute("INSERT INTO sema_fence VALUES ('accounts/2', %s)", [higher_token])
    assert server.post("/transfer/1/2/5") == 503
    assert database.balances() == [100, 100]
    until(lambda: str(higher_token) in server.log.read_text(), "the server logs the higher token")


def test_visitor_leaves_while_waiting(server: Server, database: Database, client: semanode.Client) -> None:
    with client.lock(ACCOUNT):
        visitor = server.send("/deposit/1/5")
        until(lambda: client.get(ACCOUNT).result().waiting, "the request waits for the lock")
        visitor.leave()
        server.ping()
    await_idle(client)
    assert server.post("/deposit/1/20") == 204
    assert database.balances() in ([120, 100], [125, 100])
    assert not database.lost_updates()


def test_visitor_leaves_during_the_work(server: Server, database: Database, client: semanode.Client) -> None:
    with database.blocking_writes():
        visitor = server.send("/deposit/1/5")
        database.await_blocked(1)
        visitor.leave()
        await_renewal(client)  # the lock lasts as long as the work
    await_idle(client)
    assert server.post("/deposit/1/20") == 204
    assert database.balances() == [125, 100]
    assert not database.lost_updates()


def test_revoked_holder_reports_its_commit(server: Server, database: Database, client: semanode.Client) -> None:
    with database.blocking_writes():
        visitor = server.send("/transfer/1/2/5")
        database.await_blocked(1)
        client.revoke(ACCOUNT, holder(client).token, grace=50).result()
        await_renewal(client)  # its response reports the revocation
        await_renewal(client)  # the holder has processed that response
    assert visitor.status() == 204
    assert not list(client.list())
    until(lambda: "revoked" in server.log.read_text(), "the server logs the revocation")
    assert database.balances() == [95, 105]
    assert not database.lost_updates()


@pytest.mark.parametrize("visitor_stays", [True, False], ids=["visitor stays", "visitor leaves"])
def test_sigterm_finishes_the_work(
    application: Application, start: Start, database: Database, client: semanode.Client, visitor_stays: bool
) -> None:
    server = start(application)
    with database.blocking_writes():
        visitor = server.send("/transfer/1/2/5")
        database.await_blocked(1)
        if not visitor_stays:
            visitor.leave()
        server.process.terminate()
        await_renewal(client)  # the server continues to hold the lock
    if visitor_stays:
        assert visitor.status() == 204
    server.process.wait(PATIENCE)
    assert not list(client.list())
    assert database.balances() == [95, 105]
    assert not database.lost_updates()


@contextmanager
def paused_holder(
    paused: Server, successor: Server, database: Database, client: semanode.Client, path: str = "/deposit/1/20"
) -> Iterator[tuple[Visitor, Visitor]]:
    """Pause a transfer of 5 between its read and its write, and give its lock to a request for the path."""
    try:
        with database.blocking_writes():
            transfer = paused.send("/transfer/1/2/5")
            database.await_blocked(1)
            paused.pause()
            client.force_release(ACCOUNT, holder(client).token).result()  # as if its TTL had passed
            request = successor.send(path)
            database.await_blocked(2)
        yield transfer, request
    finally:
        paused.resume()


@pytest.fixture(scope="module")
def replica(
    application: Application, variables: dict[str, str], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Server]:
    """A second server, whose slow call lasts as long as a `during_slow_call` block."""
    directory = tmp_path_factory.mktemp("replica")
    gated = application.edited(directory / "gated", application.gate_slow_call)
    with running(gated, variables, directory) as server:
        yield server


def test_paused_holder_commits_before_its_successor_reads(
    server: Server, replica: Server, database: Database, client: semanode.Client
) -> None:
    with paused_holder(server, replica, database, client) as visitors:
        pass
    assert [visitor.status() for visitor in visitors] == [204, 204]
    assert database.balances() == [115, 105]
    assert not database.lost_updates()


def test_check_after_the_read_loses_an_update(
    application: Application, server: Server, start: Start, database: Database, client: semanode.Client, tmp_path: Path
) -> None:
    """This is the negative control of the previous test."""
    broken = application.edited(tmp_path / "broken", application.remove_check, application.check_after_read)
    with paused_holder(server, start(broken), database, client) as visitors:
        pass
    assert [visitor.status() for visitor in visitors] == [204, 204]
    assert database.balances() == [120, 105]
    assert database.lost_updates()


def test_server_survives_the_idle_limit(
    server: Server, replica: Server, database: Database, client: semanode.Client
) -> None:
    with paused_holder(server, replica, database, client) as (transfer, deposit):
        assert deposit.status() == 204  # after PostgreSQL has ended the session of the paused holder
    assert transfer.status() == 500
    assert server.post("/deposit/2/1") == 204
    assert database.balances() == [120, 101]
    assert not database.lost_updates()


@contextmanager
def during_slow_call(replica: Server) -> Iterator[Visitor]:
    """Hold an interest payment of 1 between its two transactions."""
    gate = replica.directory / "gate"
    visitor = replica.send("/interest/1")
    until(gate.exists, "the slow call begins")
    try:
        yield visitor
    finally:
        gate.unlink()


def test_slow_call_holds_the_lock_but_no_transaction(
    replica: Server, database: Database, client: semanode.Client
) -> None:
    with during_slow_call(replica) as interest:
        committed = database.connection.execute("SELECT resource, token FROM sema_fence").fetchall()
        assert committed == [(ACCOUNT, holder(client).token)]
        assert database.idle_transactions() == 0
    assert interest.status() == 204
    assert database.balances() == [101, 100]
    assert not database.lost_updates()


def test_slow_work_cannot_overwrite_its_successor(
    server: Server, replica: Server, database: Database, client: semanode.Client
) -> None:
    with during_slow_call(replica) as interest:
        client.force_release(ACCOUNT, holder(client).token).result()
        assert server.post("/deposit/1/20") == 204
    assert interest.status() == 503
    assert database.balances() == [120, 100]
    assert not database.lost_updates()


def test_slow_work_reads_after_its_predecessor_commits(
    server: Server, replica: Server, database: Database, client: semanode.Client
) -> None:
    with paused_holder(replica, server, database, client, "/interest/1") as visitors:
        pass
    assert [visitor.status() for visitor in visitors] == [204, 204]
    assert database.balances() == [95, 105]  # the interest on 95 is rounded down to 0
    assert not database.lost_updates()
