"""Keeps an exclusive lock that is released in a Django transaction until that transaction ends.

The next holder would otherwise read the data from before the commit. Nothing here fails a transaction after its work,
because a rollback cannot undo a call to another service.
"""

import logging
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice

from semanode._backend import Request
from semanode._blocks import _django
from semanode._blocks._caller import Caller, Entry
from semanode._blocks._django import Transaction
from semanode._leases._lease import Lease
from semanode._leases._session import Session
from semanode._model import Part, fit_together
from semanode._runtime import _io_thread, _log

MAX_DECLARED = 32
"""How many kept names a wait declares. The protocol has no room for more."""


@dataclass(eq=False, slots=True)
class Kept:
    """A lease that transactions keep. Later entries of its caller can share it, like those of a reentrant lock."""

    lease: Lease
    caller: Caller
    entries: set[Entry]
    """The open entries of the lease. If there are any when the transactions end, the last entry releases it."""
    transactions: set[Transaction] = field(default_factory=set)

    def is_checked(self) -> bool:
        """Report whether a token check makes the checks of later holders wait for the commit, for every name."""
        token = self.lease.hold.token
        return any(
            all((name, token) in transaction.checks for name in self.lease.request.names)
            for transaction in list(self.transactions)
        )

    def is_fresh_for(self, wanted: Request) -> bool:
        """Report whether new work may begin under the lease."""
        lease = self.lease
        is_throttle = lease.request.terms.at_least or wanted.terms.at_least  # each run needs a grant of its own
        if is_throttle or lease.lost or lease.detaches:
            return False
        at_most = wanted.terms.at_most or lease.request.terms.at_most
        return lease.time_to_maximum >= at_most.total_seconds() / 2

    def covers(self, wanted: Part) -> bool:
        """Report whether the lease has a name in a sufficient mode, and no open entry needs it exclusively."""
        held = self.part(wanted.name)
        if held is None:
            return False
        is_sufficient = held == wanted or (_is_exclusive(held) and wanted.permits == 1)
        in_use = [part for entry in list(self.entries) for part in entry.parts if part.name == wanted.name]
        return is_sufficient and all(part.shared and wanted.shared for part in in_use)

    def part(self, name: str) -> Part | None:
        return next((part for part in self.lease.request.parts if part.name == name), None)


_by_lease: dict[Lease, Kept] = {}
_by_caller: dict[Caller, dict[str, list[Kept]]] = {}
"""The kept leases of each caller, under each of their names."""
_by_transaction: dict[Transaction, dict[Kept, None]] = {}


# Keeping.


def keep(entry: Entry) -> None:
    """Let the caller's transactions keep the lease of an entry that is about to end, if it has an exclusive name."""
    connections = _django.connections_in_transaction()
    if not connections:
        return
    lease = entry.lease
    has_exclusive_name = any(map(_is_exclusive, lease.request.parts))
    if not has_exclusive_name or lease.detaches or lease.gone or lease.inherited:
        return

    kept = _by_lease.setdefault(lease, Kept(lease, Caller.current(), entry.siblings))
    for connection in connections:
        transaction = Transaction.of(connection)
        transaction.on_end = partial(_end, transaction)
        _by_transaction.setdefault(transaction, {})[kept] = None
        kept.transactions.add(transaction)
    if not lease.kept:
        by_name = _by_caller.setdefault(kept.caller, {})
        for name in lease.request.names:
            by_name.setdefault(name, []).append(kept)
        lease.kept = True


def is_checked(lease: Lease) -> bool:
    """Return `Kept.is_checked` for a lease."""
    kept = _by_lease.get(lease)
    return kept is not None and kept.is_checked()


def _is_exclusive(part: Part) -> bool:
    return not part.shared and part.permits == part.weight


# Taking a lock again.


def take_again(
    caller: Caller, session: Session, wanted: Request, members: Sequence[str]
) -> tuple[Kept, Request] | None:
    """Return a kept lease that serves a request, with the request for the chosen member if it is for a pool.

    If there is none, release the kept leases that block the request, as far as they may give way.
    """
    by_name = _by_caller.get(caller)
    if not by_name:
        return None

    def kept_under(name: str) -> list[Kept]:
        return [kept for kept in by_name.get(name, ()) if kept.lease.session is session]

    requests = [replace(wanted, name=member) for member in members if member in by_name] if members else [wanted]
    for request in requests:
        for kept in kept_under(request.name):
            if kept.is_fresh_for(request) and all(map(kept.covers, request.parts)):
                return kept, request
    if any(not kept_under(member) for member in members):  # the pool has another member
        return None
    for request in requests:
        giving_way = [kept for part in request.parts for kept in _may_give_way(kept_under(part.name), request, part)]
        if giving_way:
            _release(list(dict.fromkeys(giving_way)), may_block=True)
            break  # a pool needs only one member
    return None


def _may_give_way(holders: Sequence[Kept], request: Request, wanted: Part) -> list[Kept]:
    """Return the kept leases of a name that a request cannot use or wait for. Any others cause a `SelfDeadlock`."""
    held = [part for kept in holders if (part := kept.part(wanted.name))]
    if fit_together([wanted, *held]):
        return []
    unused = [kept for kept in holders if not kept.entries]
    return [kept for kept in unused if kept.is_checked() or not kept.is_fresh_for(request)]


# Finding deadlocks.


def leases_of(caller: Caller, name: str) -> list[Lease]:
    """Return the kept leases of a name that stay held while the caller waits."""
    return [kept.lease for by_name in _enclosing(caller) for kept in by_name.get(name, ())]


def latest(caller: Caller) -> list[tuple[str, Lease]]:
    """Return the names that the caller's transactions have kept last, with their leases, oldest first."""
    found: list[tuple[str, Lease]] = []
    for by_name in _enclosing(caller):
        for name, holders in islice(reversed(by_name.items()), MAX_DECLARED):
            found.append((name, holders[-1].lease))
    return found[::-1]


def _enclosing(caller: Caller) -> Iterable[dict[str, list[Kept]]]:
    if not _by_caller:
        return ()
    callers = dict.fromkeys([caller, caller._replace(task=None)])  # the latter has started the caller's event loop
    return [by_name for each in callers if (by_name := _by_caller.get(each))]


# Releasing.


def _end(transaction: Transaction, may_block: bool) -> None:
    all_kept = list(_by_transaction.get(transaction, ()))
    for kept in all_kept:
        kept.transactions.discard(transaction)
    _release([kept for kept in all_kept if not kept.transactions], may_block=may_block)
    _by_transaction.pop(transaction, None)


def _release(all_kept: Sequence[Kept], *, may_block: bool) -> None:
    """Stop keeping leases, and release those that have no open entry. A loss is only logged."""
    for kept in all_kept:
        _forget(kept)
    leases = [kept.lease for kept in all_kept if not kept.entries and not kept.lease.inherited]
    releases = [lease.release(blocking=may_block and len(leases) == 1) for lease in leases]  # several run concurrently
    if not may_block or not _io_thread.can_wait():
        return
    for lease, released in zip(leases, releases, strict=True):
        released.wait()
        if not lease.was_intact:
            _log.log(logging.WARNING, "a lock was lost before the end of its transaction: %s", lease.loss())


def _forget(kept: Kept) -> None:
    kept.lease.kept = False
    _by_lease.pop(kept.lease, None)
    for transaction in list(kept.transactions):
        _by_transaction.get(transaction, {}).pop(kept, None)
    by_name = _by_caller.get(kept.caller, {})
    for name in kept.lease.request.names:
        if others := [other for other in by_name.get(name, ()) if other is not kept]:
            by_name[name] = others
        else:
            by_name.pop(name, None)
    if not by_name:
        _by_caller.pop(kept.caller, None)
