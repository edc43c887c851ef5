"""Reads the server-sent events of a watch."""

from collections.abc import AsyncGenerator

from semanode._runtime._timeouts import STREAM_SILENCE
from semanode._transport._call import Failed
from semanode._transport._response import MAX_BODY, Response


async def read_events(response: Response) -> AsyncGenerator[tuple[str, bytes]]:
    """Yield the type and data of each event."""
    kind = ""
    data = b""
    partial_line: list[bytes] = []
    while piece := await response.read_some(STREAM_SILENCE):
        partial_line.append(piece)
        if b"\n" not in piece:
            if sum(map(len, partial_line)) > MAX_BODY:
                raise Failed(f"an event has more than {MAX_BODY} bytes", maybe_applied=False)
            continue
        *lines, rest = b"".join(partial_line).split(b"\n")
        partial_line = [rest]
        for line in lines:
            name, _, value = line.partition(b": ")
            if name == b"event":
                kind = value.decode(errors="replace")
            elif name == b"data":
                data += value
            elif not line and data:  # an empty line ends an event
                yield kind, data
                kind = ""
                data = b""
