"""Recognizes access tokens and JWTs by their form, to accept them and to keep them out of messages and DNS queries."""

import re

MAX_LENGTH = 8192
WHOLE = re.compile(r"sema_[\w-]{48}|eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]+", re.ASCII)
_IN_TEXT = re.compile(r"sema_(?=[\w-]{0,47}[A-Z])[\w-]{48}|eyJ[\w-]{8,}\.eyJ[\w-]{8,}(\.[\w-]*)?", re.ASCII)
"""It also matches a truncated JWT, but not a long name without capitals."""


def occurs_in(text: str) -> bool:
    return bool(_IN_TEXT.search(text))


def hide(text: str) -> str:
    return _IN_TEXT.sub("(not shown)", text)
