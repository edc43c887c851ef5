"""The ways in which a holder learns of a lost lock: an event and a callback. `_cancel` cancels its task."""

import logging
from collections.abc import Callable
from typing import Any

from semanode._blocks import _cancel, _offload
from semanode._errors import LockLost
from semanode._leases._lease import Lease
from semanode._runtime import _green, _log, _spare_thread
from semanode._runtime._promise import Promise


class LossEvent:
    """Set when a lock is lost. It offers the reading methods of `threading.Event`.

    In the thread of `Lock.to_thread`, it is set whenever `Lock.check` would raise, which includes a cancellation.
    """

    def __init__(self, lease: Lease) -> None:
        self._lease = lease
        self._work_ended = lease.ended

    def __bool__(self) -> bool:
        return self.is_set()

    def is_set(self) -> bool:
        """Report whether the lock is lost. This reads the clock, like `Lock.check`."""
        is_set = self._is_set()
        if is_set:
            _cancel.postpone_cancellation(self._lease)
        return is_set

    def _is_set(self) -> bool:
        was_left_to_transaction = self._work_ended is not self._lease.ended
        if was_left_to_transaction:
            return self._work_ended.result()
        work = _offload.work_under(self._lease)
        return work.must_stop if work else self._lease.lost

    def wait(self, timeout: float | None = None) -> bool:
        """Block until the lock is lost or released, or for `timeout` seconds. Return whether it is lost."""
        if not self.is_set():
            self._ended().wait(timeout)
        return self.is_set()

    async def wait_async(self) -> bool:
        """Wait until the lock is lost or released. Return whether it is lost.

        If the loss cancels the caller, as in an `async with` block, the cancellation is raised here.
        """
        if not self._is_set():
            await _cancel.wait_for_end(self._ended())
        await _cancel.deliver_cancellation(self._lease)
        return self._is_set()

    def _ended(self) -> Promise[Any]:
        if work := _offload.work_under(self._lease):
            return work.stopped
        return self._work_ended


def call_on_loss(lease: Lease, callback: Callable[[LockLost], object]) -> None:
    """Run the callback in a thread or greenlet of its own, so that it cannot delay any other report.

    While no thread can start, callbacks share the spare thread.
    """
    ended = lease.ended

    def call() -> None:
        ended.wait()
        was_lost = ended.result()
        if was_lost:
            try:
                callback(lease.loss())
            except Exception as error:
                _log.log(logging.ERROR, "the on_lost callback of %r failed", lease.request.name, error=error)

    if library := _green.library():
        library.spawn(call)
        return
    spare = _spare_thread.reserve()

    def start() -> None:
        was_lost = ended.result()
        if was_lost:
            spare.run(call)

    ended.subscribe(start)
