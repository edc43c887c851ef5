"""Keeps a `SemaphoreService` from renewing or releasing another grant that has the token of its own."""

from dataclasses import dataclass
from datetime import datetime

from semanode._backend import Backend
from semanode._errors import NotHeld, RenewalRejected
from semanode._leases import _creation
from semanode._leases._lease import Lease
from semanode._model import Hold
from semanode._runtime import _io_thread


@dataclass(eq=False, slots=True)
class Identity:
    """Identifies a grant. All records of the grant share one object, so a late response cannot affect a later grant."""

    token: int
    created_at: datetime | None = None
    adopted: bool = False
    """The acquire's response is unknown, so the first creation time in any response takes its place."""
    lease: Lease | None = None
    """The lease of `isolate_work_async`, which renews and releases the same grant."""
    _replaced: bool = False
    _rejection: str = ""
    """The message of a renewal that found no lock."""

    @property
    def replaced(self) -> bool:
        """Whether the token belongs to another grant now."""
        if self.lease and self.lease.replaced:
            return True
        return self._replaced

    def compare(self, hold: Hold) -> None:
        """Record the cluster's description of the lock with this token. Any thread may call this."""
        if self.adopted and not self.created_at:
            self.created_at = hold.created_at
        if not _creation.differs(self.created_at, hold.created_at):
            return
        self._replaced = True
        if self.lease:
            _io_thread.loop().submit(self.lease.lose_as_replaced)  # it runs before any later release

    async def renew(self, backend: Backend, name: str) -> Hold:
        """Renew the grant on the I/O thread. Raises `NotHeld` if it has ended or was replaced."""
        self._check_not_replaced(name)
        try:
            hold = await backend.renew(name, self.token)
        except NotHeld as error:
            # An adopted lock may have a minimum hold time, during which a repeated release succeeds.
            if not isinstance(error, RenewalRejected) and not self.adopted:
                self._rejection = error.args[0]
            raise
        self.compare(hold)
        self._check_not_replaced(name)
        return hold

    def check_release(self, name: str) -> None:
        """Raise `NotHeld` if the grant has ended. A release could then only free another grant with its token."""
        self._check_not_replaced(name)
        if self._rejection:
            raise NotHeld(self._rejection, name=name)
        if self.lease and self.lease.gone:
            raise NotHeld("the lock expired or was released by force", name=name)

    def _check_not_replaced(self, name: str) -> None:
        if self.replaced:
            raise _creation.replaced_error(name)
