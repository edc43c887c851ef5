"""The client works behind a real nginx that rejects /v1/batch."""

import asyncio
import subprocess
import uuid
from collections.abc import Awaitable, Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from nodes import Nodes, free_ports
from servers.harness import require
from support import PATIENCE, eventually, wait_until

import semanode
from semanode import _settings
from semanode._backend import Attempt, Renewal, Request
from semanode._transport._cluster import Cluster

CONFIG = """
daemon off; master_process off; pid nginx.pid;
events {}
http {
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  log_format short '$uri $status';
  access_log access.log short;
  server {
    listen %s;
    location = /v1/batch { return %d; }
    location / { proxy_pass http://%s; proxy_http_version 1.1; }
  }
}
"""


@pytest.fixture
def proxy(cluster: Nodes, status: int, tmp_path: Path) -> Iterator[str]:
    """The address of nginx."""
    require(programs=["nginx"])
    leader, address = cluster.addresses[cluster.leader()], f"127.0.0.1:{free_ports(1)[0]}"
    (tmp_path / "nginx.conf").write_text(CONFIG % (address, status, leader))
    with subprocess.Popen(["nginx", "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"]) as nginx:
        try:
            wait_until((tmp_path / "nginx.pid").exists, "nginx is listening")
            yield address
        finally:
            nginx.kill()


@pytest.mark.parametrize("status", [403, 404])
async def test_locks_work_if_nginx_rejects_batches(proxy: str, status: int, name: str, tmp_path: Path) -> None:
    """A rejection suspends batches, so each step uses a new client."""
    log, names = tmp_path / "access.log", [f"{name}/{number}" for number in range(20)]

    async def step(call: Callable[[Cluster, Any], Awaitable[Any]], arguments: list[Any]) -> list[Any]:
        log.write_text("")
        backend = Cluster(_settings.read([proxy]))
        try:
            await backend.get(name, 0, PATIENCE)  # the response shows that the node has batches
            results = await asyncio.gather(*(call(backend, each) for each in arguments))
        finally:
            await backend.close()
        await eventually(lambda: f"/v1/batch {status}" in log.read_text(), "nginx has rejected a batch")
        return results

    requests = [Request(each, "me", timedelta(minutes=10)) for each in names]
    for _ in range(2):
        outcomes = await step(lambda b, r: b.acquire(r, Attempt(uuid.uuid4().hex, 1, 1), 0, PATIENCE), requests)
        assert {outcome.status for outcome in outcomes} == {semanode.Status.ACQUIRED}
        holds = await step(lambda b, o: b.renew(o.hold.name, o.hold.token, PATIENCE, Renewal(batched=True)), outcomes)
        assert [hold.name for hold in holds] == names
        await step(lambda b, hold: b.release(hold.name, hold.token, PATIENCE), holds)
