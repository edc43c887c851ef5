"""Distributed locks and semaphores: the client for Sema.

    import semanode

    client = semanode.Client(["https://n1:7362", "https://n2:7362", "https://n3:7362"])
    with client.lock("report") as lock:
        ...

Every operation works in both threads and coroutines.
"""

# The package has six layers, and each imports only from those below it. `with client.lock("report")` passes them so:
#
#   API          _client.py   `Client.lock` checks the arguments and returns a `Lock`. Nothing is sent yet.
#       |        _lock.py     `__enter__` creates an `Entry` with a `Lease`, and waits until that is acquired.
#       |                     `__exit__` releases the lease, and raises `LockLost` if it did not last.
#       v
#   _blocks      The `Entry` records which thread or task runs the block. `PendingAcquire` finds the locks that this
#       |        caller already holds, in order to detect deadlocks. After a loss, this layer notifies the block.
#       |        In a Django transaction, `_kept` postpones the release until that transaction ends.
#       v
#   _leases      The `Lease` waits in the queue, renews the lock until the block ends, and releases it. The I/O thread
#       |        does that, so renewals continue while the block runs. Only the first try of the acquire and of the
#       |        release may use the caller's thread, through the `FastPath`.
#       v
#   _transport   `Cluster` turns each acquire, renewal and release into an HTTP call. `Failover` repeats the call at
#   or _fake     other nodes until it has a result, and `LongWait` leaves a node that has frozen during a wait. The two
#       |        layers above see only the interfaces in _backend.py. `_fake` implements `Backend` in memory.
#       v
#   Values       _backend.py, _model.py, _errors.py, _settings.py and the like: what the layers pass to each other.
#       v
#   _runtime     The I/O thread, the promises through which callers wait for it, clocks, timeouts and limits.
#
# Pickles contain the names of the modules in this directory, so those cannot move.

from semanode import fence
from semanode._blocks._loss import LossEvent
from semanode._client import Client
from semanode._election import Election
from semanode._errors import (
    Denied,
    InvalidRequest,
    LimitReached,
    LockHeld,
    LockLost,
    LockRevoked,
    NotHeld,
    OldSnapshot,
    OutcomeUnknown,
    RenewalRejected,
    SelfDeadlock,
    SemaError,
    StaleToken,
    Unauthenticated,
    Unavailable,
    Upgrading,
)
from semanode._history import EndCause, History, HistoryGap, HistoryRecord, HistorySummary, Ranking, Usage
from semanode._lock import Lock, current_lock
from semanode._model import (
    Change,
    ClusterStatus,
    Cutoff,
    CutoffReason,
    Deadlock,
    DeadlockWaiter,
    EndedHold,
    HeldPart,
    Hold,
    NodeStatus,
    Part,
    Reservation,
    Semaphore,
    Status,
    Terms,
    Waiter,
)
from semanode._runtime._results import Answer, Stream
from semanode._service import SemaphoreInfo, SemaphoreService, SemaphoreStatusEnu
from semanode._spread import ShardWorker

__all__ = [
    "Answer",
    "Change",
    "Client",
    "ClusterStatus",
    "Cutoff",
    "CutoffReason",
    "Deadlock",
    "DeadlockWaiter",
    "Denied",
    "Election",
    "EndCause",
    "EndedHold",
    "HeldPart",
    "History",
    "HistoryGap",
    "HistoryRecord",
    "HistorySummary",
    "Hold",
    "InvalidRequest",
    "LimitReached",
    "Lock",
    "LockHeld",
    "LockLost",
    "LockRevoked",
    "LossEvent",
    "NodeStatus",
    "NotHeld",
    "OldSnapshot",
    "OutcomeUnknown",
    "Part",
    "Ranking",
    "RenewalRejected",
    "Reservation",
    "SelfDeadlock",
    "SemaError",
    "Semaphore",
    "SemaphoreInfo",
    "SemaphoreService",
    "SemaphoreStatusEnu",
    "ShardWorker",
    "StaleToken",
    "Status",
    "Stream",
    "Terms",
    "Unauthenticated",
    "Unavailable",
    "Upgrading",
    "Usage",
    "Waiter",
    "current_lock",
    "fence",
]
