"""History queries and rankings. Tests that use `client` run against both the in-memory cluster and real nodes."""

import asyncio
import pickle
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, timezone
from urllib.parse import parse_qsl, urlsplit

import pytest
from nodes import Nodes
from scripted import ScriptedNode, error

import semanode
from semanode import EndCause, HistoryGap, HistoryRecord, HistorySummary, Part
from semanode._fake import _state
from semanode.testing import FakeCluster


@pytest.fixture(params=["memory", "nodes"])
def client(request: pytest.FixtureRequest) -> Iterator[semanode.Client]:
    real = request.param == "nodes"
    with semanode.Client(request.getfixturevalue("cluster").endpoints) if real else FakeCluster().client() as client:
        yield client


def use(client: semanode.Client, name: str, **options) -> int:
    with client.lock(name, **options) as lock:
        return lock.token


def test_records_describe_each_lock(client: semanode.Client, name: str) -> None:
    use(client, name + "/released", owner="anna", also=[Part(name + "/pool", permits=3)])
    with pytest.raises(semanode.LockLost), client.lock(name + "/forced") as lock:
        client.force_release(lock.name, lock.token).result()
    with client.lock(name + "/revoked") as lock:
        client.revoke(lock.name, lock.token, grace=60).result()
    with client.lock(name + "/held"):
        history = client.history(name).result()
    ends = ["held", "revoked", "forced", "released"]
    assert [(record.name, record.end) for record in history.records] == [(f"{name}/{end}", end) for end in ends]
    oldest = history.records[-1]
    assert oldest.parts == (Part(name + "/released"), Part(name + "/pool", permits=3))
    assert oldest.owner == "anna" and oldest.waited is not None and oldest.granted_at.tzinfo
    assert history.node and not history.next and not history.summaries
    assert pickle.loads(pickle.dumps(history)) == history


def test_conditions_select_records(client: semanode.Client, name: str) -> None:
    def tokens(prefix: str = name, **conditions) -> list[int]:
        return [record.token for record in client.history(prefix, **conditions).result().records]

    first, second = use(client, name, owner="anna@host"), use(client, name + "/b", owner="ben@host")
    assert tokens() == tokens(since=timedelta(hours=1)) == [second, first]
    assert tokens(exact=True) == tokens(owner="NNa") == tokens("", token=first) == [first]
    assert tokens(until=timedelta(hours=1)) == []
    newest = client.history(name).result().records[0]
    during = newest.granted_at + newest.duration / 2
    assert tokens(at=during) == tokens(at=during.astimezone().replace(tzinfo=None)) == [second]
    page = client.history(name, limit=1).result()
    assert [record.token for record in page.records] == [second] and tokens(after=page.next) == [first]


def test_lock_that_is_granted_at_once_has_not_waited(client: semanode.Client, name: str) -> None:
    use(client, name + "/single")
    use(client, name + "/multi", also=[name + "/other"])
    assert [record.waited for record in client.history(name).result().records] == [timedelta(), timedelta()]


async def test_rank_orders_names_by_their_totals(client: semanode.Client, name: str) -> None:
    async def wait() -> None:
        async with client.lock(name + "/busy"):
            pass

    async with client.lock(name + "/long"), client.lock(name + "/busy"):
        waiter = asyncio.create_task(wait())
        while not (await client.get(name + "/busy")).waiting:
            pass
        assert (await client.rank(name, by="held")).names[0].name == name + "/long"
    await waiter
    (busy,) = (await client.rank(name, limit=1)).names
    assert (busy.name, busy.locks, busy.expired) == (name + "/busy", 2, 0) and busy.waited and busy.held


async def test_rank_counts_only_the_time_within_the_period(client: semanode.Client, name: str) -> None:
    async def wait() -> None:
        async with client.lock(name):
            pass

    period = timedelta(milliseconds=1)
    async with client.lock(name):
        waiter = asyncio.create_task(wait())
        while (await client.rank(name)).names[0].waited < 5 * period:
            await asyncio.sleep(0.01)
    await waiter
    second, _first = (await client.history(name)).records
    until = second.granted_at - 2 * period
    (usage,) = (await client.rank(name, since=until - period, until=until)).names
    assert (usage.locks, usage.held, usage.waiting, usage.waited) == (1, period, 1, period)


async def test_history_explains_a_skipped_job_and_failed_waits(client: semanode.Client, name: str) -> None:
    async with client.lock(name, at_least=3600):
        pass
    (record,) = (await client.history(name, at=datetime.now(UTC) + timedelta(minutes=30))).records
    assert record.end is EndCause.RELEASED and record.blocked_until
    assert record.duration < timedelta(minutes=30) < record.blocked_until - record.granted_at

    async def wait() -> None:
        async with client.lock(name):
            pass

    waiter = asyncio.create_task(wait())
    while not (await client.rank(name)).names[0].waiting:
        await asyncio.sleep(0.01)
    waiter.cancel()
    await asyncio.wait([waiter])
    while (usage := (await client.rank(name)).names[0]).waiting:
        await asyncio.sleep(0.01)
    assert (usage.locks, usage.failed_waits) == (1, 1) and len((await client.history(name)).records) == 1


def test_restricted_client_sees_only_readable_names(tls_cluster: Nodes, name: str) -> None:
    with semanode.Client(tls_cluster.endpoints, **tls_cluster.tls) as jobs:
        use(jobs, name)
        token = use(jobs, "billing/" + name)
    with semanode.Client(tls_cluster.endpoints, ca=tls_cluster.tls["ca"], token_file=tls_cluster.token_file) as billing:
        records = billing.history().result().records
        assert token in [record.token for record in records] and all(r.name.startswith("billing/") for r in records)
        assert billing.deadlocks().result() == ()  # nested waits for unrelated names poll with an empty prefix


async def test_fake_reports_expiry_at_the_deadline_and_deleted_records(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_state, "MAX_HISTORY", 1)
    fake = FakeCluster()
    client = fake.client()
    await fake.service().acquire_semaphore_async("b", "anna", timedelta(seconds=30))
    fake.advance(60)
    (record,) = (await client.history()).records
    assert (record.end, record.duration) == (EndCause.EXPIRED, timedelta(seconds=30))
    use(client, "a")
    assert [usage.name for usage in (await client.rank(by="expired")).names] == ["b", "a"]
    use(client, "a")
    assert [gap.reason for gap in (await client.history()).gaps] == ["retention"]


async def test_short_pages_are_joined_with_their_summaries_and_gaps() -> None:
    text, time = "2026-01-02T03:04:05Z", datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    record = {"parts": [{"name": "a"}], "token": "7", "owner": "o", "grantedAt": text, "duration": "1s", "end": "new"}
    summary = {"name": "a", "prefix": True, "locks": 9, "expired": 1, "waited": "2s", "held": "3s", "owners": ["o"]}
    summary |= {"from": text, "to": text, "firstToken": "1", "lastToken": "6", "moreOwners": True}
    coverage = {"node": "n2", "gaps": [{"to": text, "reason": "retention", "recordedBy": "n3"}], "rules": ["A rule."]}
    empty = {"records": [], "summaries": [], "coverage": coverage}
    pages = {"next": "p2"}, {"records": [record], "next": "p3"}, {"summaries": [summary], "next": "p4"}
    async with ScriptedNode(*((200, empty | page) for page in pages)) as node, semanode.Client(node.address) as client:
        history = await client.history("a", at=time.astimezone(timezone(timedelta(hours=2))), limit=2, stale=True)
    second = timedelta(seconds=1)
    assert history == semanode.History(
        (HistoryRecord((Part("a"),), 7, "o", time, second, EndCause.UNKNOWN, waited=None),),
        (HistorySummary("a", True, 9, 1, 2 * second, 3 * second, time, time, 1, 6, ("o",), True),),
        "p4",
        node="n2",
        gaps=(HistoryGap(None, time, "retention", "n3"),),
        rules=("A rule.",),
    )
    query = dict(parse_qsl(urlsplit(node.requests[-1]["head"].split()[1]).query))
    times = dict.fromkeys(["since", "until"], time.isoformat())
    assert query == {"prefix": "a", "stale": "true", "pageSize": "1", "pageToken": "p3", **times}


async def test_unknown_path_raises_upgrading() -> None:
    async with ScriptedNode(error(404, "NO_SUCH_PATH")) as node, semanode.Client(node.address) as client:
        for call in client.history, client.rank, client.deadlocks:
            with pytest.raises(semanode.Upgrading):
                await call()


@pytest.mark.parametrize(
    ("method", "arguments"),
    [
        ("history", {"at": timedelta(), "since": timedelta()}),
        ("history", {"since": timedelta(hours=1), "until": timedelta(hours=2)}),
        ("history", {"since": 3600}),
        ("history", {"since": timedelta(hours=-1)}),
        ("history", {"since": timedelta.max}),
        ("history", {"token": 0}),
        ("history", {"limit": 0}),
        ("rank", {"by": "name"}),
        ("rank", {"limit": 1001}),
    ],
)
def test_invalid_arguments_are_rejected(method: str, arguments: dict[str, object]) -> None:
    with pytest.raises(semanode.InvalidRequest):
        getattr(FakeCluster().client(), method)(**arguments)
