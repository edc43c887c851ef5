"""The client combines the status of all endpoints. The cases are shared with the other clients."""

from __future__ import annotations

import json
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest
from scripted import ScriptedNode, Server, error, responding

import semanode
from semanode import _wire

CASES = json.loads((Path(__file__).parents[2] / "conformance" / "status.json").read_text())


def parse(view: str) -> dict[str, Any]:
    cluster, *members = view.split(" ")
    nodes = []
    for member in members:
        id, state, term, version, *_ = [*member.replace("=", "/").split("/"), ""]
        node = {"id": id, "state": state, "term": int(term), "version": version, "leader": state == "leader"}
        unused = {"grpcAddr": "", "raftAddr": "", "commitIndex": 0, "appliedIndex": 0}
        nodes.append(node | unused | {"error": "gone" if state == "unreachable" else ""})
    return {"clusterId": cluster, "nodes": nodes}


def server(view: str) -> Server:
    if view in ("hangs", "down"):
        return Server(responding(then_close=view == "down"))
    return ScriptedNode(error(403, "DENIED") if view == "denies" else (200, parse(view)))


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
async def test_status_combines_views(case: dict[str, Any]) -> None:
    async with AsyncExitStack() as stack:
        endpoints = [f"127.0.0.1:{(await stack.enter_async_context(server(view))).port}" for view in case["views"]]
        async with semanode.Client(endpoints) as client:
            status = await client.status()
    want = _wire.to_status(parse(case["want"]))
    assert (status.cluster_id, status.nodes) == (want.cluster_id, want.nodes)
    assert len(status.warnings) == len(case["warnings"])
    for text in case["warnings"]:
        for i, endpoint in enumerate(endpoints):
            text = text.replace(f"${i}", endpoint)
        assert any(warning.startswith(text) for warning in status.warnings), status.warnings


async def test_status_raises_rejection_if_no_node_reports() -> None:
    async with ScriptedNode(error(403, "DENIED")) as node, semanode.Client([node.address]) as client:
        with pytest.raises(semanode.Denied):
            await client.status()
