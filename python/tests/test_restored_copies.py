"""Copies of a process that are restored from one snapshot never share a grant, and being a copy causes no error."""

import asyncio
import copy
import itertools
import random
import sys
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, ExitStack, asynccontextmanager, suppress
from datetime import timedelta
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest
from nodes import Nodes
from virtual import FakeNode, Reply, connected, in_virtual_time, success

from semanode import Client, LockHeld, OutcomeUnknown, SemaphoreService, SemaphoreStatusEnu, _attempts
from semanode._attempts import MAX_OPEN, MAX_SKIP, Attempts
from semanode._backend import CALL_TIME, Attempt, Outcome, Request
from semanode._fake._memory import Memory
from semanode._transport._lock_calls import AcquireCall

COPIES = 20
TTL = timedelta(seconds=30)
FINISHED: Reply = 0, 410, {"error": {"code": "ATTEMPT_FINISHED", "message": "finished"}}

Form = Callable[[SemaphoreService], AbstractAsyncContextManager[int]]
"""Holds the lock "a" and yields its token, or raises `LockHeld`."""


@asynccontextmanager
async def with_lock(service: SemaphoreService, name: str = "a", **options: Any) -> AsyncIterator[int]:
    async with service.client.lock(name, ttl=TTL, **options) as lock:
        yield lock.token


@asynccontextmanager
async def with_service(service: SemaphoreService) -> AsyncIterator[int]:
    info = await service.acquire_semaphore_async("a", "me", TTL)
    if info.status != SemaphoreStatusEnu.ACQUIRED:
        raise LockHeld(info.status.name, name="a")
    yield info.token
    await service.release_semaphore_async("a")


FORMS: dict[str, Form] = {
    "try": partial(with_lock, wait=0),
    "wait": with_lock,
    "multi-lock": partial(with_lock, also=["b"]),
    "pool": partial(with_lock, name="queue", one_of=["a"]),
    "service": with_service,
}
every_form = pytest.mark.parametrize("form", FORMS.values(), ids=FORMS)


class LossyLink(Memory):
    """One process's link to a cluster. It loses responses to acquires, and then repeats them as the transport does."""

    def __init__(self, cluster: Memory, seed: int) -> None:
        super().__init__()
        self._state = cluster._state
        self._random = random.Random(seed)
        self.lost_responses = 0

    async def acquire(self, request: Request, attempt: Attempt, wait: float = 0, within: float = CALL_TIME) -> Outcome:
        while True:
            await asyncio.sleep(self._random.uniform(0, 0.01))
            outcome = await super().acquire(request, attempt, wait)
            if self._random.random() > 0.3:
                return outcome
            self.lost_responses += 1


def restore(original: Client, into: Client) -> None:
    into._session().attempts = copy.deepcopy(original._session().attempts)


def finishing_node(count: int, requests: list[dict[str, Any]]) -> FakeNode:
    """Return a node that reports the first `count` attempts as finished. It records acquires and undos."""

    def reply(operation: str, fields: dict[str, Any]) -> Reply:
        if "attempt" not in fields:
            return success(0)
        requests.append({"operation": operation, **fields})
        return FINISHED if len(requests) <= count else success(0)

    return FakeNode(reply, leader="self")


def used_attempts() -> Attempts:
    attempts = Attempts()
    attempts.end(attempts.begin())
    return attempts


@every_form
@in_virtual_time
async def test_copies_contend_under_lost_responses(form: Form) -> None:
    cluster = Memory()
    original = Client(backend=cluster)
    async with original.lock("warm-up"):
        pass
    holders: list[int] = []
    tokens: list[int] = []

    async def contend(link: LossyLink) -> None:
        service = SemaphoreService(backend=link)
        restore(original, service.client)
        holds = 0
        while holds < 3:
            with suppress(LockHeld):
                async with form(service) as token:
                    assert holders == []
                    holders.append(token)
                    await asyncio.sleep(0.1)
                    tokens.append(holders.pop())
                holds += 1
            await asyncio.sleep(1)

    links = [LossyLink(cluster, seed) for seed in range(COPIES)]
    await asyncio.gather(*map(contend, links))
    assert tokens == sorted(set(tokens))
    assert any(link.lost_responses for link in links)


def test_blocking_copies_get_distinct_grants_from_real_nodes(
    cluster: Nodes, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen: set[str] = set()
    matches = AcquireCall.matches

    def lose_first_response(call: AcquireCall, result: dict[str, Any]) -> bool:
        is_retry = call._members in seen
        seen.add(call._members)
        return is_retry and matches(call, result)

    with ExitStack() as stack:
        original = stack.enter_context(Client(cluster.endpoints))
        with original.lock(name):
            pass
        monkeypatch.setattr(AcquireCall, "matches", lose_first_response)
        tokens = []
        for _ in range(COPIES):
            client = stack.enter_context(Client(cluster.endpoints))
            restore(original, client)
            with suppress(LockHeld):
                lock = stack.enter_context(client.lock(name, ttl=600, wait=0, permits=COPIES // 2))
                tokens.append(lock.token)
        assert len(tokens) == len(set(tokens)) == COPIES // 2


@every_form
@in_virtual_time
async def test_second_finished_attempt_replaces_the_id_without_an_undo(form: Form) -> None:
    requests: list[dict[str, Any]] = []
    async with connected(finishing_node(2, requests)) as backend, form(SemaphoreService(backend=backend)):
        pass
    assert {request["operation"] for request in requests} == {"acquire"}
    first, second, third = (request["client"] for request in requests[:3])
    assert first == second != third


@in_virtual_time
async def test_service_reports_the_third_finished_attempt() -> None:
    requests: list[dict[str, Any]] = []
    async with connected(finishing_node(10, requests)) as backend:
        info = await SemaphoreService(backend=backend).acquire_semaphore_async("a", "me", TTL)
    assert info.status == SemaphoreStatusEnu.RELEASE_IN_THE_MEAN_TIME
    assert len(requests) == 3


@in_virtual_time
async def test_batched_acquires_of_a_copy_take_one_new_id() -> None:
    ids: list[str] = []

    def reply(operation: str, fields: dict[str, Any]) -> Reply:
        if operation != "acquire":
            return success(0)
        ids.append(fields["client"])
        return FINISHED if fields["client"] == ids[0] else success(0)

    async def cycle(name: str) -> None:
        async with client.lock(name, wait=0):
            pass

    node = FakeNode(reply, leader="self")
    async with connected(node) as backend:
        client = Client(backend=backend)
        await asyncio.gather(*(cycle(str(i)) for i in range(200)))
    assert node.times("batch")
    assert len(set(ids)) == 2


@in_virtual_time
async def test_copies_differ_while_a_failed_acquire_is_being_undone() -> None:
    node = FakeNode(lambda *_: (0, 502, "bad gateway"))
    async with connected(node) as backend:
        client = Client(backend=backend)
        with pytest.raises(OutcomeUnknown):
            async with client.lock("a", wait=0):
                pass
        attempts = client._session().attempts
        assert copy.deepcopy(attempts).begin() != attempts.begin()


@pytest.mark.parametrize("snapshot", [Attempts, used_attempts])
@pytest.mark.parametrize("source", ["kernel", "clock"])
def test_either_source_separates_copies(
    source: str, snapshot: Callable[[], Attempts], monkeypatch: pytest.MonkeyPatch
) -> None:
    attempts = snapshot()
    clock = itertools.count(step=1 if source == "clock" else 0)
    monkeypatch.setattr(_attempts, "time", SimpleNamespace(time_ns=lambda: next(clock), perf_counter_ns=lambda: 0))
    if source == "clock":
        monkeypatch.setattr(_attempts, "os", SimpleNamespace(urandom=bytes))
    assert copy.deepcopy(attempts).begin() != attempts.begin()


def test_id_is_replaced_before_its_numbers_become_inexact(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = used_attempts()
    (sequence,) = attempts._generation.sequences.values()
    sequence.next = 2**53 - 3 * MAX_SKIP
    monkeypatch.setattr(_attempts, "_random_bits", lambda: MAX_SKIP - 1)
    for _ in range(5):
        attempt = attempts.begin()
        assert attempt.number < 2**53
        attempts.end(attempt)
    assert attempt.client != sequence.client


def test_thread_switch_during_the_draw_adds_no_id(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = used_attempts()
    others: list[Attempt] = []

    def switch_threads() -> int:
        monkeypatch.undo()
        others.append(attempts.begin())
        return MAX_SKIP - 1

    monkeypatch.setattr(_attempts, "_random_bits", switch_threads)
    attempt = attempts.begin()
    (other,) = others
    assert attempt == Attempt(other.client, other.number + 1, lowest_open=other.number)


def test_threads_get_valid_keys_while_ids_are_replaced() -> None:
    attempts = Attempts()
    acknowledged: dict[str, int] = {}

    def allocate(_: int) -> list[tuple[str, int]]:
        keys = []
        for i in range(2000):
            attempt = attempts.begin()
            assert 0 <= attempt.number - attempt.lowest_open < MAX_OPEN
            acknowledged[attempt.client] = attempt.lowest_open
            keys.append((attempt.client, attempt.number))
            if i % 100 == 0:
                attempts.replace_ids(attempt)
            assert acknowledged[attempt.client] <= attempt.number, "another thread has acknowledged an open attempt"
            attempts.end(attempt)
        return keys

    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(4) as pool:
            assert len({key for keys in pool.map(allocate, range(4)) for key in keys}) == 8000
    finally:
        sys.setswitchinterval(interval)
