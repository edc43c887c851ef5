"""Spreads shards over workers: one election keeps a worker in its group, and one more runs each of its shards.

Exclusion depends only on the shards' locks, so workers that disagree on the group only delay a handover.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any

from semanode import _arguments, _assignment, _validation
from semanode._backend import Request, validate_text
from semanode._election import Election
from semanode._errors import Denied, InvalidRequest, Unauthenticated
from semanode._group import MAX_WORKERS, GroupView
from semanode._leases._deadline import Deadline
from semanode._lifecycle import Lifecycle
from semanode._lock import Lock, Options
from semanode._model import Part, Terms
from semanode._runtime import _clock, _log, _timeouts
from semanode._runtime._io_thread import Job
from semanode._term import Term
from semanode._wording import SHARD, WORKER

MAX_SHARDS = 1000


class ShardWorker(Lifecycle):
    """One worker's part in running a list of shards. `Client.spread` creates one.

    Use it with `with`, with `async with`, or through `start` and `close`. It never has two calls of `work` for one
    shard. It continues through outages and errors of `work`, which are logged. It ends permanently when it or its
    client is closed, when `work` calls `sys.exit`, or at a failure that no retry can fix, such as a missing permission.
    """

    _wording = WORKER

    def __init__(self, template: Lock, shards: Iterable[str], work: Callable[[str, Lock], Any]) -> None:
        self._shards = _validate_shards(template.name, shards)
        _validate_options(template)
        super().__init__(template, work, "a worker from Client.spread never started: enter its block, or call start()")
        self._work = work
        self._ttl = template._options.request.ttl.total_seconds()
        self._membership: _Membership | None = None
        self._campaigns: dict[str, _Shard] = {}
        """By shard. A campaign that was stopped stays here until its work has returned and its lock is released."""
        self._errors: list[BaseException] = []
        """The first one has ended the worker. Any thread may append to it."""
        self._next_warning = Deadline.after(0)

    def __repr__(self) -> str:
        return f"<ShardWorker {self._name!r}>"

    # The loop. The I/O thread does the reads, but only the worker's own thread or task can start an election.

    def _run(self) -> None:
        self._join()
        while not self._is_over():
            for step in self._round():
                step.wait()
            self._closed.wait(_timeouts.SPREAD_INTERVAL)

    async def _run_async(self) -> None:
        self._join()
        while not self._is_over():
            for step in self._round():
                await step
            await self._pause(_timeouts.SPREAD_INTERVAL)

    def _join(self) -> None:
        self._membership = _Membership(self)
        self._membership._launch()

    def _round(self) -> Iterator[Job[None]]:
        """Bring the campaigns in line with the share. The caller must wait for each job."""
        yield from self._read(self._follow_group)
        self._start_campaigns()
        yield from self._read(self._hand_over)

    def _read(self, step: Callable[[], Awaitable[None]]) -> Iterator[Job[None]]:
        job = Job(step).start()
        self._closed.subscribe(job.cancel)
        yield job
        self._closed.unsubscribe(job.cancel)
        if self._is_over():
            return
        try:
            job.result()
        except Exception as error:
            if isinstance(error, (InvalidRequest, Denied)) or job.loop.failed.done:
                raise  # the other workers would otherwise count on this one forever
            if self._next_warning.passed():
                self._next_warning = Deadline.after(self._ttl)
                _log.log(logging.WARNING, "worker %r: a read failed, keeping the current shards: %s", self._name, error)

    @property
    def _view(self) -> GroupView | None:
        return self._membership.view if self._membership else None

    @property
    def _share(self) -> set[str]:
        return view.share if (view := self._view) else set()

    async def _follow_group(self) -> None:
        if view := self._view:
            await view.update(self._template._client._session().backend)

    def _start_campaigns(self) -> None:
        self._campaigns = {shard: campaign for shard, campaign in self._campaigns.items() if not campaign._ended.done}
        for shard in self._share - self._campaigns.keys():
            if self._is_over():
                return
            self._campaigns[shard] = _Shard(self, shard)
            self._campaigns[shard]._launch()

    async def _hand_over(self) -> None:
        """Stop the campaigns outside the share. Work that is running continues until a successor waits for it."""
        working = []
        for shard in self._campaigns.keys() - self._share:
            campaign = self._campaigns[shard]
            if campaign.is_leader():
                working.append(campaign)
            else:
                campaign._give_up()
        for campaign in working:
            lock = await self._template._client._session().backend.get(campaign._name, 0)
            if lock.waiting:
                campaign._give_up()

    # The end.

    def _term_of_caller(self) -> Term | None:
        terms = (campaign._term_of_caller() for campaign in self._campaigns.copy().values())
        return next(filter(None, terms), None)

    def _fail(self, error: BaseException) -> None:
        self._errors.append(error)
        self._stop()
        if self._errors[0] is error:
            self._report(error)

    def _end(self, error: BaseException | None = None) -> None:
        if error is not None:
            self._fail(error)
        self._stop()
        self._end_after([*self._campaigns.values(), *filter(None, [self._membership])])

    def _end_after(self, elections: list[Election]) -> None:
        while elections:
            ended = elections.pop()._ended
            if not ended.done:
                ended.subscribe(partial(self._end_after, elections))
                return
        if self._errors:
            self._ended.reject(self._errors[0])
        else:
            self._ended.resolve(None)


class _WorkerElection(Election):
    """An election that closes with its worker, and ends the worker if it fails."""

    def __init__(self, worker: ShardWorker, options: Options, lead: Callable[[Lock], Any]) -> None:
        super().__init__(Lock(worker._template._client, options), lead)
        self._unused.disarm()
        self._worker = worker
        worker._closed.subscribe(self._stop)
        self._ended.subscribe(partial(worker._closed.unsubscribe, self._stop))

    def _report(self, error: BaseException) -> None:
        self._worker._fail(error)


class _Membership(_WorkerElection):
    """Holds a lock that has no other candidate, together with a permit of the group."""

    _wording = WORKER

    def __init__(self, worker: ShardWorker) -> None:
        key = _new_key()
        request = worker._template._options.request
        owner = request.owner or worker._template._client._session().default_owner
        group = Part(_assignment.group_name(request.name, worker._shards), permits=MAX_WORKERS)
        name = _assignment.worker_name(request.name, key)
        options = Options(Request(name, _assignment.member_owner(owner, key), request.ttl, Terms(also=(group,))))
        super().__init__(worker, options, self._stay_async if worker._is_async else self._stay)
        self._name = worker._name
        self.view: GroupView | None = None
        self._ended.subscribe(worker._stop)  # the program may cancel the task

    def _stay(self, lock: Lock) -> None:
        self.view = GroupView(lock, self._worker._shards)
        lock.lost.wait()

    async def _stay_async(self, lock: Lock) -> None:
        self.view = GroupView(lock, self._worker._shards)
        await lock.lost.wait_async()


class _Shard(_WorkerElection):
    """Calls the work of one shard whenever it holds that shard's lock."""

    _wording = SHARD

    def __init__(self, worker: ShardWorker, shard: str) -> None:
        options = worker._template._options
        request = replace(options.request, name=_assignment.shard_name(worker._name, shard))
        super().__init__(
            worker, replace(options, request=request), self._work_async if worker._is_async else self._work
        )
        self._shard = shard

    def _is_permanent(self, error: Exception) -> bool:
        """The membership has proved the credentials, so they may be in the middle of a rotation."""
        return super()._is_permanent(error) and not isinstance(error, Unauthenticated)

    def _give_up(self) -> None:
        """Stop from the I/O thread. Asynchronous work is stopped in its loop, so it is cancelled before it sees `lost`."""
        if self._task is None:
            self._stop()
            return
        with suppress(RuntimeError):  # the loop is closed
            self._task.get_loop().call_soon_threadsafe(self._stop)

    def _work(self, lock: Lock) -> object:
        with self._watching():
            return self._worker._work(self._shard, lock)

    async def _work_async(self, lock: Lock) -> None:
        with self._watching():
            await self._worker._work(self._shard, lock)

    @contextmanager
    def _watching(self) -> Iterator[None]:
        assert self._term
        watcher = Job(partial(self._warn_after_notification, self._term)).start()
        try:
            yield
        finally:
            watcher.cancel()

    async def _warn_after_notification(self, term: Term) -> None:
        await term.lease.ended
        while True:
            await _clock.sleep(self._worker._ttl)
            _log.log(logging.WARNING, "shard %r: the work has not stopped", self._name)


def _new_key() -> str:
    return os.urandom(8).hex()


def _validate_shards(name: str, shards: Iterable[str]) -> frozenset[str]:
    """Return the different shards, or raise if a node would reject the name of a lock."""
    validate_text("name", name, _validation.MAX_NAME_BYTES)
    if len(_assignment.worker_name(name, _new_key()).encode()) > _validation.MAX_NAME_BYTES:
        raise InvalidRequest("the name is too long for the locks of its workers", name=name)
    if isinstance(shards, str) or not isinstance(shards, Iterable):
        raise InvalidRequest(f"shards must be a list of names, not {type(shards).__name__}", name=name)
    unique = frozenset(_arguments.text(f"the shard {shard!r:.100}", shard) for shard in shards)
    if not 1 <= len(unique) <= MAX_SHARDS:
        raise InvalidRequest(f"shards must have 1 to {MAX_SHARDS} different names, not {len(unique)}", name=name)
    if "" in unique:
        raise InvalidRequest("invalid shard '': must not be empty", name=name)
    for shard in unique:
        field = f"shard {shard[:100]!r} in the lock name"
        validate_text(field, _assignment.shard_name(name, shard), _validation.MAX_NAME_BYTES)
    return unique


def _validate_options(template: Lock) -> None:
    request = template._options.request
    _validation.validate(replace(request, owner=request.owner or template._client._session().default_owner))
