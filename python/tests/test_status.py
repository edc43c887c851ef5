"""The client combines the status of all endpoints. The cases are shared with the other clients."""

import json
from pathlib import Path
from typing import Any

import pytest
from scripted import error
from test_overload import NEVER, connected, in_virtual_time
from virtual import FakeNode, now

import semanode
from semanode._transport import _wire

CASES = json.loads((Path(__file__).parents[2] / "tests/conformance" / "status.json").read_text())


def parse(view: str) -> dict[str, Any]:
    cluster, *members = view.split(" ")
    nodes, warnings = [], []
    for member in members:
        id, state, term, version, problem, *_ = [*member.replace("=", "/").split("/"), "", ""]
        node = {"id": id, "state": state, "term": int(term), "version": version, "leader": state == "leader"}
        if "@" in id:
            node |= {"id": id.partition("@")[0], "member": id}
        unused = {"grpcAddr": "", "raftAddr": "", "commitIndex": 0, "appliedIndex": 0}
        nodes.append(node | unused | {"error": (problem or "gone").replace("_", " ") if state == "unreachable" else ""})
        if problem and state != "unreachable":
            warnings.append(f"{id}: {problem}")
    return {"clusterId": cluster, "nodes": nodes, "warnings": warnings}


def node(view: str) -> FakeNode:
    reply = error(403, "DENIED") if view == "denies" else (200, parse(view))
    return FakeNode(lambda *_: (NEVER if view == "hangs" else 0, *reply), handshake=NEVER if view == "down" else 0)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
@in_virtual_time
async def test_status_combines_views(case: dict[str, Any]) -> None:
    async with connected(*map(node, case["views"])) as backend:
        status = await backend.status()
        assert now() < 3
    want = _wire.to_status(parse(case["want"]))
    assert (status.cluster_id, status.nodes) == (want.cluster_id, want.nodes)
    assert len(status.warnings) == len(case["warnings"])
    for text in case["warnings"]:
        for i in range(len(case["views"])):
            text = text.replace(f"${i}", f"127.0.0.1:{i + 1}")
        assert any(warning.startswith(text) for warning in status.warnings), status.warnings


@in_virtual_time
async def test_status_raises_rejection_if_no_node_reports() -> None:
    async with connected(node("down"), node("denies")) as backend:
        with pytest.raises(semanode.Denied):
            await backend.status()
