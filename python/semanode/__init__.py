"""Distributed locks and semaphores: the client for Sema.

    import semanode

    client = semanode.Client("https://n1:7362")
    with client.lock("report") as lock:
        ...

Every operation works in both threads and coroutines.
"""

from semanode import fence
from semanode._blocks._loss import LossEvent
from semanode._client import Client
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
from semanode._service import SemaphoreInfo, SemaphoreService, SemaphoreStatusEnu

__all__ = [
    "Change",
    "Client",
    "ClusterStatus",
    "Cutoff",
    "CutoffReason",
    "Deadlock",
    "DeadlockWaiter",
    "Denied",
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
    "StaleToken",
    "Status",
    "Terms",
    "Unauthenticated",
    "Unavailable",
    "Upgrading",
    "Usage",
    "Waiter",
    "current_lock",
    "fence",
]
