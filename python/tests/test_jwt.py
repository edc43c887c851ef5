"""A JWT is accepted as an access token, and appears in no error if it is passed in another place."""

import asyncio
import socket
from pathlib import Path
from typing import Any

import pytest
from scripted import ScriptedNode, error

from semanode import Client, InvalidRequest, Unauthenticated, _settings
from semanode._transport._cluster import Cluster

JWT = "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhcGkifQ." + "Ab3-" * 20


def test_jwt_in_a_file_is_sent_and_its_rejection_is_final_despite_a_dead_node(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_bytes(f"{JWT}\r\n".encode("utf-8-sig"))

    async def main(dead: str) -> None:
        async with ScriptedNode(error(401, "UNAUTHENTICATED")) as node:
            backend = Cluster(_settings.read([node.address, dead], token_file=file))
            with pytest.raises(Unauthenticated):
                await backend.get("a", 0)
            await backend.close()
        assert f"Authorization: Bearer {JWT}\r\n" in node.requests[0]["head"]

    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        asyncio.run(main(f"127.0.0.1:{closed_port.getsockname()[1]}"))


@pytest.mark.parametrize("token", [JWT + "x" * 8192, JWT.rpartition(".")[0] + "."], ids=["too large", "unsigned"])
def test_invalid_jwt_is_rejected(token: str) -> None:
    with pytest.raises(InvalidRequest, match="a signed JWT of at most 8 KiB"):
        Client(token=token)


@pytest.mark.parametrize("setting", ["endpoints", "ca", "cert", "token_file"])
def test_jwt_in_another_setting_is_rejected_and_hidden(setting: str) -> None:
    settings: dict[str, Any] = {setting: JWT}
    with pytest.raises(InvalidRequest, match=r"contains an access token|cannot read the token file") as raised:
        Client(**settings)
    assert "eyJ" not in str(raised.value)


def test_error_hides_a_static_token_but_no_ordinary_name() -> None:
    token = "sema_fI69rdxK9-rZ-bhNU9seUXRF3epxIxKQu1vzRf-76fJtEc5_"
    raised = InvalidRequest(f"invalid name {token}", name=f"sema_jobs_{token}")
    assert "fI69" not in f"{raised} {raised!r} {vars(raised)}"
    name = "sema_orders_3F2504E0-4F89-11D3-9A0C-0305E82C3301_charge_v2"
    assert InvalidRequest("invalid", name=name).name == name
    with pytest.raises(InvalidRequest, match="an endpoint contains an access token"):
        Client(token)


def test_error_hides_a_jwt_in_the_name_of_a_lock() -> None:
    raised = InvalidRequest(f"invalid name {JWT}", name=f"jobs/{JWT}")
    assert "eyJ" not in f"{raised} {raised!r} {vars(raised)}"
