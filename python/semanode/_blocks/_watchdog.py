"""Warns of a lock that its program seems to have forgotten. The lock is still renewed."""

import sys
import weakref
from types import FrameType

from semanode._blocks._caller import Entry
from semanode._leases._lease import Lease
from semanode._runtime import _clock, _timeouts


class Watchdog:
    """Watches one lease. It does nothing before the first renewal, so that it costs short locks almost nothing."""

    _held_since: float | None = None
    _was_collected = False
    _warned_of_wait = False
    _warned_of_leak = False

    def __init__(self, entries: set[Entry], frame: FrameType | None) -> None:
        """`entries` are the open entries of the lease, and `frame` is that of the `with` statement, if there is one."""
        self._entries = weakref.ref(entries)  # a strong reference would keep their locks and frames alive
        self._file, self._line = _find_place(frame or sys._getframe(1))

    def on_renewal(self, lease: Lease) -> None:
        """Check a lease that has just been renewed. Only the I/O thread calls this."""
        now = _clock.now()
        if self._held_since is None:
            self._held_since = now
        age = now - self._held_since
        limit = _timeouts.SUSPICIOUS_TTLS * lease.request.ttl.total_seconds()
        if age < limit:
            return
        if not self._warned_of_wait:
            self._check_waits(lease, now - limit)
        if not self._warned_of_leak:
            self._check_leak(lease)

    def _check_waits(self, lease: Lease, cutoff: float) -> None:
        since, name = lease.session.waits.oldest_behind(lease.request)
        if since <= cutoff:
            self._warned_of_wait = lease.session.wait_warnings.warn(
                "a wait for %r has been behind a holder of the same client for %d TTLs (%s): "
                "check that the holder can finish, and set wait and at_most",
                name,
                _timeouts.SUSPICIOUS_TTLS,
                self._describe(lease),
            )

    def _check_leak(self, lease: Lease) -> None:
        """Warn one renewal after the collector has freed the entries, because a collected generator still unwinds."""
        if self._was_collected:
            self._warned_of_leak = lease.session.leak_warnings.warn(
                "%r is still being renewed, but this process can no longer release it (%s), "
                "because its Lock object is unreachable: call release() in a finally clause, or use a with block",
                lease.request.name,
                self._describe(lease),
            )
        self._was_collected = self._entries() is None

    def _describe(self, lease: Lease) -> str:
        place = f", acquired at {self._file}:{self._line}" if self._file else ""
        return f"token {lease.hold.token}{place}"


def _find_place(start: FrameType) -> tuple[str, int]:
    """Return the file and line of the code that has called this package, directly or through an exit stack."""
    frame: FrameType | None = start
    while frame:
        module = str(frame.f_globals.get("__name__"))
        if module.startswith("asyncio."):  # the call is a task of its own
            break
        if not module.startswith("semanode.") and module != "contextlib":
            return frame.f_code.co_filename, frame.f_lineno
        frame = frame.f_back
    return "", 0
