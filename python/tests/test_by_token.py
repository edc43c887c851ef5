"""`touch_token` and `release_token` renew and release a lock that another process has acquired."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import pytest
from nodes import Nodes
from scripted import Server

import semanode
from semanode.testing import FakeCluster

HOUR = timedelta(hours=1)


@dataclass
class Handover:
    """A lock that a service has acquired and does not renew, and an unrelated client."""

    client: semanode.Client
    name: str
    token: int


@pytest.fixture(params=["fake", "real"])
async def held(request: pytest.FixtureRequest, name: str) -> AsyncIterator[Handover]:
    if request.param == "fake":
        fake = FakeCluster()
        service, client = fake.service(), fake.client()
    else:
        endpoints = request.getfixturevalue("cluster").endpoints
        service, client = semanode.SemaphoreService(endpoints), semanode.Client(endpoints)
    async with service.client, client:
        info = await service.acquire_semaphore_async(name, "bob", HOUR)
        yield Handover(client, name, info.token)


async def test_touch_renews_the_lock(held: Handover) -> None:
    [before] = (await held.client.get(held.name)).holders
    hold = await held.client.touch_token(held.name, held.token)
    assert (hold.name, hold.owner, hold.token, hold.timeout) == (held.name, "bob", held.token, HOUR)
    assert hold.expires_at > before.expires_at


async def test_release_reports_whether_the_lock_was_held(held: Handover) -> None:
    assert held.client.release_token(held.name, held.token).result() is True
    assert (await held.client.get(held.name)).free
    assert await held.client.release_token(held.name, held.token) is False
    with pytest.raises(semanode.NotHeld):
        await held.client.touch_token(held.name, held.token)


async def test_other_token_affects_no_lock(held: Handover) -> None:
    assert await held.client.release_token(held.name, held.token + 1) is False
    with pytest.raises(semanode.NotHeld):
        await held.client.touch_token(held.name, held.token + 1)
    assert (await held.client.get(held.name)).holding == 1


async def test_revoked_lock_can_be_released_but_not_renewed(held: Handover) -> None:
    await held.client.revoke(held.name, held.token)
    with pytest.raises(semanode.RenewalRejected):
        await held.client.touch_token(held.name, held.token)
    assert await held.client.release_token(held.name, held.token)


@pytest.mark.parametrize("token", [0, -1, None, True, 1.0, "1"])
def test_invalid_token_is_rejected_before_any_request(client: semanode.Client, token: Any) -> None:
    for call in client.touch_token, client.release_token:
        with pytest.raises(semanode.InvalidRequest, match="token must be the token of a lock"):
            call("a", token)


def test_name_must_be_a_str(client: semanode.Client) -> None:
    for call in client.touch_token, client.release_token:
        with pytest.raises(semanode.InvalidRequest, match="name must be a str"):
            call(1, 1)


class LossyProxy(Server):
    """Forwards requests to a node, and closes the connection instead of delivering the first response."""

    def __init__(self, address: str) -> None:
        super().__init__(self._forward)
        self._address = address
        self.statuses: list[int] = []

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = await read_message(reader)
        node_reader, node_writer = await asyncio.open_connection(*self._address.split(":"))
        node_writer.write(request)
        response = await read_message(node_reader)
        node_writer.close()
        await node_writer.wait_closed()
        self.statuses.append(int(response.split()[1]))
        if len(self.statuses) > 1:
            writer.write(response)


async def read_message(reader: asyncio.StreamReader) -> bytes:
    head = await reader.readuntil(b"\r\n\r\n")
    length = head.partition(b"Content-Length: ")[2].split()[0]
    return head + await reader.readexactly(int(length))


async def test_lost_responses_are_retried(cluster: Nodes, name: str) -> None:
    service = semanode.SemaphoreService(cluster.endpoints)
    async with service.client:
        token = (await service.acquire_semaphore_async(name, "bob", HOUR)).token
    address = cluster.addresses[cluster.leader()]

    async with LossyProxy(address) as proxy, semanode.Client(f"127.0.0.1:{proxy.port}") as client:
        assert (await client.touch_token(name, token)).token == token
    assert proxy.statuses[:2] == [200, 200]

    async with LossyProxy(address) as proxy, semanode.Client(f"127.0.0.1:{proxy.port}") as client:
        assert await client.release_token(name, token) is True
    assert proxy.statuses[:2] == [200, 409]
