"""Each call gets the result of its own request. A result of any other request is a failed try."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

import pytest
from nodes import Nodes
from virtual import FakeNode, Reply, connected, in_virtual_time, serial, success

import semanode
from semanode._backend import Attempt, Renewal, Request
from semanode._model import Part, Terms
from semanode._transport._cluster import Cluster

TTL = timedelta(seconds=30)
GRANT = {"status": "ACQUIRED", "name": "a", "owner": "me", "token": "7", "timeout": "30s", "weight": 1}
REFUSAL = {"status": "OWNED_BY_SOMEONE_ELSE", "name": "a"}
RELEASE = {"name": "a", "token": "7", "released": True}


def acquire(backend: Cluster, name: str = "a", also: str = "") -> Awaitable[Any]:
    terms = Terms(also=tuple(map(Part, also)))
    return backend.acquire(Request(name, "me", TTL, terms), Attempt("c", next(serial), 1))


def renew(backend: Cluster, name: str = "a", *, batched: bool = False) -> Awaitable[Any]:
    return backend.renew(name, 7, renewal=Renewal(batched=batched))


CALLS: dict[str, Callable[[Cluster], Awaitable[Any]]] = {
    "acquire": acquire,
    "multi-lock": lambda backend: acquire(backend, also="bc"),
    "renewal": renew,
    "release": lambda backend: backend.release("a", 7),
    "undo": lambda backend: backend.undo("a", Attempt("c", 1, 1)),
}


@pytest.mark.parametrize(
    ("call", "status", "body"),
    [
        ("acquire", 200, GRANT | {"name": "b"}),
        ("acquire", 200, GRANT | {"owner": "other"}),
        ("acquire", 200, GRANT | {"also": [{"name": "b"}]}),
        ("acquire", 409, REFUSAL | {"name": "b"}),
        ("multi-lock", 200, GRANT),
        ("multi-lock", 200, GRANT | {"also": [{"name": "b"}, {"name": "d"}]}),
        ("multi-lock", 409, REFUSAL | {"name": "d"}),
        ("renewal", 200, GRANT | {"name": "b"}),
        ("renewal", 200, GRANT | {"token": "8"}),
        ("release", 200, RELEASE | {"name": "b"}),
        ("release", 200, RELEASE | {"token": "8"}),
        ("release", 200, GRANT),
        ("release", 409, REFUSAL),
        ("undo", 200, RELEASE),
        ("undo", 200, {"name": "b", "released": True}),
    ],
)
@in_virtual_time
async def test_result_of_another_request_is_retried_on_a_new_connection(call: str, status: int, body: object) -> None:
    replies: list[Reply] = [(0, status, body), success(0)]
    requests = []

    def reply(_: str, fields: dict[str, Any]) -> Reply:
        requests.append(fields)
        return replies.pop(0)

    async with connected(node := FakeNode(reply)) as backend:
        await CALLS[call](backend)
    assert len(requests) == 2 and len(node.connections) == 2
    if "owner" in requests[0]:
        assert requests[1] == requests[0] | {"retry": True}, "the outcome of the first try is unknown"


@in_virtual_time
async def test_renewal_of_another_lock_does_not_extend_the_lease() -> None:
    def reply(operation: str, _: dict[str, Any]) -> Reply:
        if operation == "touch":
            return 0.1, 200, GRANT | {"name": "b"}
        return success(0)

    async with connected(FakeNode(reply)) as backend:
        lock = semanode.Client(backend=backend).lock("a", ttl=3)
        await lock.acquire_async()
        await asyncio.sleep(3)
        assert lock.lost
        await lock.release_async()


@in_virtual_time
async def test_one_misplaced_result_discards_the_whole_batch() -> None:
    """One misplaced result discards its batch.

    Motivation: errors echo nothing, so they may be misplaced too. Here, only the other result shows the swap.
    """
    not_held = {"status": 409, "body": {"error": {"code": "NOT_HELD", "message": "not held"}}}
    node = FakeNode(lambda *_: success(0), leader="self")

    def swap(calls: list[Any]) -> Reply:
        node.proxy = lambda _: None
        second = {"status": 200, "body": GRANT | {"name": calls[0]["request"]["name"]}}
        return 0, 200, {"results": [not_held, second]}

    node.proxy = swap
    async with connected(node) as backend:
        holds = await asyncio.gather(*(renew(backend, name, batched=True) for name in "ab"))
        assert [hold.name for hold in holds] == ["a", "b"]
        assert node.connections[0].done()


@pytest.mark.parametrize("operation", ["acquire", "touch"])
@pytest.mark.parametrize("stage", ["queued", "connecting", "sent", "responded"])
@in_virtual_time
async def test_cancellations_do_not_shift_the_results_of_a_batch(operation: str, stage: str) -> None:
    """The client would reject and repeat a shifted result, so the test also counts the requests."""
    names = [str(number) for number in range(40)]
    cancelled = random.Random(stage).sample(names, 10)
    kept = [name for name in names if name not in cancelled]
    received = []

    def reply(_: str, fields: dict[str, Any]) -> Reply:
        received.append(fields["name"])
        return success(0.4)

    async def call(name: str) -> str:
        if operation == "acquire":
            return (await acquire(backend, name)).hold.name
        return (await renew(backend, name, batched=True)).name

    def cancel(*_: object) -> None:
        for name in cancelled:
            tasks[name].cancel()

    async with connected(node := FakeNode(reply, handshake=0.4, leader="self")) as backend:
        await backend.release("first", 1)  # the response shows that the node has batches
        backend._failover._calls += 1  # so that the first call joins the batch too
        node_state = backend._failover._nodes.preferred
        node_state.origin.close_idle()
        received.clear()

        tasks = {name: asyncio.create_task(call(name)) for name in names}
        if stage == "responded":  # the client has read the response, and has not resumed the callers yet
            node_state.batches.accept = lambda: asyncio.get_running_loop().call_soon(cancel)
        else:
            await asyncio.sleep({"queued": 0, "connecting": 0.2, "sent": 0.6}[stage])
            cancel()
        await asyncio.wait(tasks.values())

    assert [tasks[name].result() for name in kept] == kept
    assert all(tasks[name].cancelled() for name in cancelled)
    sent = kept if stage in ("queued", "connecting") else names
    assert sorted(received) == sorted(sent) and len(node.times("batch")) == 1


def test_real_node_echoes_each_name_of_a_multi_lock(cluster: Nodes, name: str) -> None:
    first, second, third = (f"{name}/{suffix}" for suffix in "zab")
    with semanode.Client(cluster.endpoints) as client:
        lock = client.lock(first, also=[third, second], owner='é "quoted" \\ <owner>', ttl=600)
        assert lock.acquire()
        assert not client.lock(f"{name}/free", also=[second]).acquire(blocking=False)
        for each in (first, second, third):
            assert client.touch_token(each, lock.token).result().token == lock.token
        assert client.release_token(second, lock.token).result()
        with pytest.raises(semanode.LockLost):
            lock.release()
