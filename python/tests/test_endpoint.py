"""The endpoints that all clients must read in the same way."""

import json
from pathlib import Path
from typing import Any

import pytest

from semanode import _settings
from semanode._errors import InvalidRequest

CASES = json.loads((Path(__file__).parents[2] / "tests/conformance" / "endpoints.json").read_text("utf-8"))


@pytest.mark.parametrize("case", CASES["valid"], ids=lambda case: case["text"])
def test_valid_endpoint_matches_the_other_clients(case: dict[str, Any]) -> None:
    (got,) = _settings.read([case["text"]]).endpoints
    assert (got.host, got.port, bool(got.tls), got.path) == (case["host"], case["port"], case["tls"], case["path"])


@pytest.mark.parametrize("text", CASES["invalid"])
def test_invalid_endpoint_matches_the_other_clients(text: str) -> None:
    with pytest.raises(InvalidRequest, match="endpoint"):
        _settings.read([text])
