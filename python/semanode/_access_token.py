"""Recognizes access tokens and JWTs by their form, to accept them and to keep them out of messages and DNS queries."""

import base64
import re

MAX_LENGTH = 8192
WHOLE = re.compile(r"sema_[\w-]{48}|eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]+", re.ASCII)
_HIDDEN = "(not shown)"
_JWT = re.compile(r"eyJ[\w-]{8,}\.eyJ[\w-]{8,}(\.[\w-]*)?", re.ASCII)
"""It also matches a truncated JWT."""
_CANDIDATE = re.compile(r"(?=(sema_[\w-]{48}))", re.ASCII)
"""The lookahead also finds a token that begins inside an earlier candidate."""


def occurs_in(text: str) -> bool:
    return hide(text) != text


def hide(text: str) -> str:
    for candidate in _CANDIDATE.findall(text):
        if _has_checksum(candidate):
            text = text.replace(candidate, _HIDDEN)
    return _JWT.sub(_HIDDEN, text)


def _has_checksum(candidate: str) -> bool:
    """Distinguish a token from an ordinary name, as the nodes do: its last four bytes are the CRC-32C of the others."""
    data = base64.urlsafe_b64decode(candidate.removeprefix("sema_"))
    crc = 0xFFFFFFFF
    for byte in data[:-4]:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 * (crc & 1))
    return crc ^ 0xFFFFFFFF == int.from_bytes(data[-4:])
