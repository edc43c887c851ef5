"""The Redis gateway can create locks without a TTL, and with TTLs that an acquire would reject."""

from datetime import timedelta

import pytest

from semanode._model import describe_blocker
from semanode._transport import _wire

CREATED = "2026-01-02T03:04:05Z"


@pytest.mark.parametrize(
    ("text", "ttl"),
    [("0s", timedelta()), ("1ms", timedelta(milliseconds=1)), ("876000h0m0s", timedelta(days=36500))],
)
def test_holder_may_have_any_ttl(text: str, ttl: timedelta) -> None:
    hold = _wire.to_hold({"owner": "ann", "holderToken": "1", "timeout": text, "createdAt": CREATED}, "a")
    assert (hold.timeout, hold.never_expires) == (ttl, not ttl)


def test_refusal_distinguishes_lock_without_ttl_from_reservation() -> None:
    refusal = {"status": "OWNED_BY_SOMEONE_ELSE", "name": "a", "holder": "ann", "holderCreatedAt": CREATED}
    assert describe_blocker("a", _wire.to_outcome(refusal).hold) == "held by 'ann', with no TTL"
    reserved = _wire.to_outcome(refusal | {"waitingFor": "b"}).hold
    assert reserved is not None
    assert not reserved.never_expires
