"""Recognizes JWTs by their form, to accept them as tokens and to keep them out of messages and DNS queries."""

import re

MAX_LENGTH = 8192
WHOLE = r"eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]+"
IN_TEXT = re.compile(r"eyJ[\w-]{8,}\.eyJ[\w-]{8,}(\.[\w-]*)?", re.ASCII)
"""It also matches a truncated JWT."""


def hide(text: str) -> str:
    return IN_TEXT.sub("(not shown)", text)
