"""The limits that a real cluster enforces on an acquire."""

from datetime import timedelta

from semanode._backend import Request, validate_text
from semanode._errors import InvalidRequest

MAX_NAME_BYTES = 512
MAX_OWNER_BYTES = 256
MAX_PERMITS = 10_000
MAX_NAMES = 32
MAX_NAMES_BYTES = 2048
MIN_TTL = timedelta(milliseconds=100)
MAX_TTL = timedelta(days=7)


def validate(request: Request) -> None:
    """Raise `InvalidRequest` if a cluster would reject the request."""
    validate_text("name", request.name, MAX_NAME_BYTES)
    validate_text("owner", request.owner, MAX_OWNER_BYTES)
    ttl = request.ttl
    terms = request.terms
    names = request.names
    for name in names[1:]:
        validate_text("also", name, MAX_NAME_BYTES)
    rules = [
        (MIN_TTL <= ttl <= MAX_TTL, f"invalid timeout {ttl}: the TTL must be between 100 ms and 7 days"),
        (timedelta() <= terms.at_least <= MAX_TTL, f"invalid at_least {terms.at_least}: must be at most 7 days"),
        (timedelta() <= terms.at_most <= MAX_TTL, f"invalid at_most {terms.at_most}: must be at most 7 days"),
        (len(names) <= MAX_NAMES, f"invalid also: at most {MAX_NAMES} names in one request"),
        (len(names) == len(set(names)), "invalid also: each name only once in a request"),
        (len("".join(names).encode()) <= MAX_NAMES_BYTES, f"invalid also: at most {MAX_NAMES_BYTES} bytes of names"),
    ]
    for part in request.parts:
        rules += [
            (1 <= part.permits <= MAX_PERMITS, f"invalid permits {part.permits}: must be between 1 and {MAX_PERMITS}"),
            (not part.shared or part.permits == 1, "permits cannot be combined with shared, which has no limit"),
            (1 <= part.weight <= MAX_PERMITS, f"invalid weight {part.weight}: must be between 1 and {MAX_PERMITS}"),
            (part.shared or part.weight <= part.permits, f"invalid weight {part.weight}: must not exceed permits"),
        ]
    slots = sum(part.weight for part in request.parts if not part.shared)
    rules.append((slots <= MAX_PERMITS, f"invalid weight {slots}: at most {MAX_PERMITS} for all names together"))
    for valid, message in rules:
        if not valid:
            raise InvalidRequest(message, name=request.name)
