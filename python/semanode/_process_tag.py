"""Identifies the process of a shard worker to the other members of its group.

The tag follows the key in a member's owner. The rest of the owner identifies no process, because a program can choose
it. The clients of all languages share the format, and tests/conformance/spread.json has their common test cases.
"""

import os
import re
import socket
import sys
import zlib
from dataclasses import dataclass

from semanode._runtime import _process

_OWNER = re.compile(r".*@([0-9a-f]{1,8})\.([1-9][0-9]{0,8})\.([0-9a-f]{1,8})")

_own: dict[_process.Process, ProcessTag | None] = {}
"""By process, because a forked child needs another tag than its parent."""


@dataclass(frozen=True, slots=True)
class ProcessTag:
    host: int
    """The checksum of the host's name."""
    pid: int
    nonce: int
    """Distinguishes the runs of a container, which all have the same process ID."""

    def __str__(self) -> str:
        return f"@{self.host:x}.{self.pid}.{self.nonce:x}"

    def has_outlived(self, other: ProcessTag) -> bool:
        """Report whether another process of this host seems to have ended. Containers can make the result wrong."""
        if other.host != self.host or other == self:
            return False
        return other.pid == self.pid or not _may_exist(other.pid)


def own() -> ProcessTag | None:
    """Return the tag of this process, or None if the host has no name."""
    return _own.setdefault(_process.current(), _new_tag())


def parse(owner: str) -> ProcessTag | None:
    """Return the tag in a member's owner, or None if it has none."""
    match = _OWNER.fullmatch(owner)
    if not match:
        return None
    return ProcessTag(host=int(match[1], 16), pid=int(match[2]), nonce=int(match[3], 16))


def _new_tag() -> ProcessTag | None:
    try:
        host = socket.gethostname()
    except OSError:
        return None
    if not host:
        return None
    checksum = zlib.crc32(host.encode(errors="surrogateescape"))
    return ProcessTag(host=checksum, pid=os.getpid(), nonce=int.from_bytes(os.urandom(4)))


def _may_exist(pid: int) -> bool:
    if sys.platform == "win32":  # signal 0 is Ctrl-C there
        return True
    try:
        os.kill(pid, 0)
    except Exception as error:  # an audit hook may raise any error
        return not isinstance(error, ProcessLookupError)
    return True
