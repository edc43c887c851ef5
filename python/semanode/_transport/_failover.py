"""Sends calls to the nodes of a cluster. Every node accepts every call, so a failed try moves on to the next node.

A silent node may be frozen or only slow. The next try therefore goes elsewhere, and the earlier one stays open.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing, contextmanager, nullcontext
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, TypeVar, cast

from semanode import _credentials
from semanode._errors import Denied, InvalidRequest, LimitReached, NotHeld, OutcomeUnknown, SemaError, Unauthenticated
from semanode._model import Change
from semanode._runtime import _clock, _limits, _log, _timeouts
from semanode._runtime._retry import Backoff, Budget, jitter
from semanode._settings import Settings
from semanode._transport._batch import ITEM_FORMATS, Batcher, Item, Lane
from semanode._transport._call import HTTP1_REQUIRED, Call, Failed, headers_with, read_events, read_response, stale_get
from semanode._transport._direct import Direct
from semanode._transport._nodes import Node, Nodes
from semanode._transport._response import HTTPError
from semanode._transport._scout import Scout
from semanode._transport._tries import OpenTries, Slot, Try

T = TypeVar("T")

UNRESOLVED = "cannot resolve the host name"


@dataclass(slots=True)
class _Round:
    """The nodes that have failed since the last time that all of them had."""

    failed: set[Node] = field(default_factory=set)
    backoff: Backoff = field(default_factory=Backoff)
    first: Node | None = None
    """Where each round starts. Otherwise other calls could change the order, and a frozen node could come up twice."""


class Failover:
    """Apart from the constructor, it belongs to one event loop."""

    def __init__(self, settings: Settings) -> None:
        self._endpoints = frozenset(settings.endpoints)
        self._nodes = Nodes(settings)
        self._token = _credentials.token_source(settings.token, settings.token_file)
        self._may_read = True
        self._budget = Budget()
        self._calls = 0
        """The number of calls in progress that do not wait."""
        self.direct = Direct(self._nodes, self._token, lambda: self.limits, lambda: self._scout)

    @cached_property
    def limits(self) -> _limits.Limits:
        return _limits.shared(self._endpoints)

    @cached_property
    def _batcher(self) -> Batcher:
        return Batcher(self.limits)

    @cached_property
    def _scout(self) -> Scout:
        return Scout(self._nodes, self.limits)

    async def close(self) -> None:
        self._scout.stop()
        self.direct.close()
        self._nodes.close()
        await asyncio.sleep(0)  # the loop closes the sockets in its next iteration

    async def send(self, call: Call[T]) -> T:
        """Send a call until one of its tries has a final response or its time is up."""
        self._calls += not call.wait
        is_retry, wait_until, first = call.maybe_applied, _clock.monotonic() + call.wait, None
        try:
            # Most batched tries succeed, and need none of the timers and records of a call with retries.
            if self._should_batch(call) and (first := await self._submit_first(call)):
                await self._batcher.wait(first, min(first.this.due - first.this.began, call.within))
                if first.done() and not first.cancelled() and not first.exception():
                    return cast(T, first.result())
            return await self._complete(OpenTries(call, wait_until), is_retry, first)
        finally:
            self._calls -= not call.wait
            if first:
                first.cancel()

    async def _submit_first(self, call: Call[Any]) -> Item | None:
        """Start the first try of a batched call, unless that could take time."""
        if not (node := self._nodes.current()) or not call.slots:
            return None
        if self._token and not (isinstance(self._token, _credentials.StoredToken) and node.confidential):
            return None
        this, headers, call.node = Try(node), await self._headers(call.urgent), node.name
        this.due = this.began + self._switch_time(node, call, call.within)
        this.optional = call.keeps_claim and len(self._nodes) > 1
        return self._batcher.submit(Lane(node, call.slots, tuple(headers.items())), this, call)

    async def _complete(self, sent: OpenTries[T], is_retry: bool, first: Item | None) -> T:
        call = sent.call
        try:
            try:
                async with sent.limit:
                    await self._keep_trying(sent, first)
            except TimeoutError:
                if not sent.limit.expired():  # raised by the program's token function
                    raise
            if sent.final:
                if call.failures:
                    self._budget.earn()
                node = sent.open[sent.final].node
                assert node
                call.node = node.name
                if sent.is_inconclusive(sent.final.exception()):
                    self._nodes.avoid(node)
                result = sent.final.result()
                if call.failures or not (preferred := self._nodes.preferred) or preferred.leader != "self":
                    self._nodes.prefer(node)
                return result
        except asyncio.CancelledError:
            if call.wait:
                self._avoid_silent_nodes(sent)
            raise
        except UnicodeEncodeError:
            raise InvalidRequest("a string cannot be encoded as UTF-8", name=call.name) from None
        except SemaError as err:
            err.nodes = err.nodes or tuple(call.nodes())
            if isinstance(err, NotHeld) or is_retry or not call.maybe_applied:
                raise
            text = f"an earlier try may have taken effect, and the retry failed: {err.args[0]}"
            raise OutcomeUnknown(text, name=call.name, nodes=err.nodes) from err
        finally:
            while sent.open:
                sent.open.popitem()[0].cancel()
        raise call.no_response()

    def _avoid_silent_nodes(self, sent: OpenTries[T]) -> None:
        """Keep the request that follows an interrupted wait away from nodes whose sign of life is overdue."""
        cutoff = _clock.monotonic() - _timeouts.PROBE_INTERVAL - _timeouts.SHORT_WAIT
        for each in sent.open.values():
            if each.node and max(each.began, each.node.shared.probe_returned) < cutoff:
                self._nodes.avoid(each.node)
                each.node.origin.close_idle()

    async def _keep_trying(self, sent: OpenTries[T], first: Item | None) -> None:
        """Start a try whenever the latest one has failed or is overdue."""
        call, tries, deadline = sent.call, _Round(), sent.wait_until + sent.call.within
        while True:
            task: asyncio.Future[T]
            if first:
                task, latest, node, first = first, first.this, first.this.node, None
                failure = await sent.follow(task, latest)
            else:
                headers = await self._headers(call.urgent)
                headers.update(call.headers or ())
                batched = self._should_batch(call)
                async with (None if call.renewal or batched else call.slots) or nullcontext():
                    node = await self._pick(call, tries)
                    latest = Try(node, sent.wait_until)
                    expected = max(latest.began, sent.wait_until)
                    latest.due = expected + self._switch_time(node, call, deadline - expected)
                    if sent.final:
                        return
                    # A full node must not end a call that another node can serve.
                    latest.optional = call.keeps_claim and bool(sent.open or len(tries.failed) + 1 < len(self._nodes))
                    task = self._start_try(latest, sent, headers, batched)
                    failure = await sent.follow(task, latest)
                if sent.final and node and call.name:
                    self._scout.follow_hint(node, call.name, headers)
            if sent.final or not failure:
                return
            if call.renewal or call.wait:
                tries.first = tries.first or node
            if min(_clock.monotonic(), sent.wait_until) - latest.began > _timeouts.MAX_PAUSE:  # the wait was long
                tries.backoff = Backoff()
            pause = self._note_failure(node, failure, call, tries)
            if node and not task.done():
                if failure.avoid:
                    node.origin.close_idle()  # they may hang too
                    node.batches.suspect |= isinstance(task, Item)
                # Except for a renewal, the next try takes over its share of the connections.
                if not call.renewal and isinstance(task, Item):
                    self._batcher.give_up_slot(task)
                elif not call.renewal:
                    self.limits.add_overdue(task)
            if call.renewal:
                call.renewal.error = call.no_response()
            if not call.keeps_claim:
                await self._budget.sleep(pause, deadline, urgent=call.urgent)
            elif not tries.failed or failure.everywhere and not call.exempt:  # otherwise try the next node at once
                await asyncio.sleep(min(pause, latest.switch_at() - _clock.monotonic()))

    def _should_batch(self, call: Call[Any]) -> bool:
        """Report whether the next try may share a request. Of the retries, only those of renewals do."""
        if call.renewal:
            return call.renewal.batched
        if self._calls < 2 or call.wait or call.failures or call.path not in ITEM_FORMATS:
            return False
        return bool((node := self._nodes.preferred) and node.leader and node.accepts_batches())

    def _start_try(self, this: Try, sent: OpenTries[T], headers: dict[str, str], batched: bool) -> asyncio.Future[T]:
        call, node = sent.call, this.node
        slots = node.shared.renewals if call.renewal and node and sent.open else call.slots
        if batched and node and slots:
            return self._batcher.submit(Lane(node, slots, tuple(headers.items())), this, call)
        slot: Slot = None
        if call.renewal and slots:  # its try keeps a share of the connections, so that it is never evicted
            slot = slots if slots is call.slots else self.limits.borrow(slots)
        task = asyncio.create_task(self._try(this, call, headers, slot))
        if not call.renewal and len(self._nodes) > 1 and self._nodes.none_responded():
            self._scout.watch_first(task, this, call.name, headers)
        return task

    def _switch_time(self, node: Node | None, call: Call[Any], left: float) -> float:
        """Return how long a response may take before the next try starts. `left` is the call's remaining time."""
        if call.renewal:
            limit = call.renewal.switch_time
        elif call.wait or not node:
            limit = _timeouts.WAITER_SWITCH_TIME
            if len(self._nodes) == 1:  # a hasty second wait would only displace the first
                return limit
        else:
            limit = node.latency.extend(_timeouts.SWITCH_TIME)
        return min(limit, max(_timeouts.MIN_SWITCH_TIME, left / 2))

    async def survey(self, call: Call[T]) -> dict[str, T]:
        """Send a read to all nodes at once until one responds. Return the results by node; `call` has the failures."""
        deadline, backoff = _clock.monotonic() + call.within, Backoff()
        results: dict[str, T] = {}
        rejections: list[SemaError] = []

        async def query(node: Node, headers: dict[str, str]) -> None:
            try:
                self._check_confidential(node)
                within = _sole_try_time(node, call, deadline)
                results[node.name] = await Try(node).send(call, headers, within, call.slots)
            except Failed as err:
                if err.stale:
                    return await query(node, headers)
                self._note_failure(node, err, call, _Round())
            except SemaError as err:
                call.failures[node.name] = err.args[0]
                rejections.append(err)

        try:
            async with asyncio.timeout_at(deadline) as limit:
                while True:
                    headers = await self._headers(urgent=False)
                    await self._nodes.pick((), self.limits)  # looks up the host names
                    call.failures.update({str(name): UNRESOLVED for name in self._nodes.unresolved()})
                    await asyncio.gather(*(query(node, headers) for node in self._nodes.in_order()))
                    if results or rejections:
                        break
                    await asyncio.sleep(backoff.next())
        except TimeoutError:
            if not limit.expired():  # raised by the program's token function
                raise
        if not results:
            raise rejections[0] if rejections else call.no_response()
        return dict(sorted(results.items()))

    async def watch(self, call: Call[Change], hint: bool = False) -> AsyncGenerator[Change, None]:
        """Yield the events of a watch. Once it has delivered the whole state, it fails over without a time limit."""
        tries, deadline = _Round(), _clock.monotonic() + _timeouts.CALL_TIME
        while True:
            headers = await self._headers(urgent=False)
            node, accepted = await self._pick(call, tries), math.inf
            try:
                async with aclosing(self._watch(node, call, headers, deadline)) as changes:
                    async for change in changes:
                        if accepted == math.inf and call.failures:
                            self._budget.earn()
                        accepted = min(accepted, _clock.monotonic())
                        if change.synced:
                            deadline = math.inf
                        yield change
                raise Failed("the node ended the watch", maybe_applied=False)
            except Failed as err:
                # Back off after a short connection, because each one resends the state.
                if _clock.monotonic() - accepted > _timeouts.MAX_PAUSE:
                    tries, call.failures = _Round(), {}
                err.avoid &= not hint  # a proxy may reject only watches
                pause = self._note_failure(node, err, call, tries)
                if _clock.monotonic() + pause >= deadline:
                    raise call.no_response() from None
            except UnicodeEncodeError:
                raise InvalidRequest("the prefix cannot be encoded as UTF-8") from None
            except SemaError as err:
                err.nodes = tuple(call.nodes())
                if not isinstance(err, LimitReached) or not err.retry_after or deadline < math.inf:
                    raise
                # All watchers of a failed node arrive at the others at the same time.
                pause = min(err.retry_after.total_seconds(), _timeouts.MAX_RETRY_AFTER) + jitter(_timeouts.MAX_PAUSE)
            await self._budget.sleep(pause, deadline)

    async def _headers(self, urgent: bool) -> dict[str, str]:
        return headers_with(await self._token(urgent) if self._token else None)

    async def _pick(self, call: Call[Any], tries: _Round) -> Node | None:
        node = await self._nodes.pick(tries.failed, self.limits, tries.first)
        self._check_confidential(node)
        call.node = node.name if node else ""
        return node

    def _check_confidential(self, node: Node | None) -> None:
        if node and self._token and not node.confidential:
            raise Unauthenticated(f"refusing to send the access token to {node.name} without TLS: use https://")

    def _note_failure(self, node: Node | None, err: Failed, call: Call[Any], tries: _Round) -> float:
        """Record a failed try, and return the pause before the next one. Raise if no try can succeed."""
        call.node = ""
        for endpoint in self._nodes.unresolved():
            call.failures[str(endpoint)] = UNRESOLVED
        if node:
            call.failures[node.name] = str(err)
            _log.log(logging.DEBUG, "%s %s failed at %s: %s", call.method, call.path, node.name, str(err))
            if not call.keeps_claim and list(call.failures.values()).count(HTTP1_REQUIRED) >= len(self._nodes) > 0:
                raise InvalidRequest(HTTP1_REQUIRED, name=call.name)
            if err.stale:
                return 0
            tries.failed.add(node)
            if err.avoid:
                self._nodes.avoid(node)
        pause = tries.backoff.next()
        if err.everywhere and not call.keeps_claim or self._nodes.all_in(tries.failed):
            tries.failed.clear()
        if err.everywhere or not tries.failed:
            pause += min(err.retry_after, _timeouts.MAX_PAUSE if call.wait else _timeouts.MAX_RETRY_AFTER)
        return pause

    async def _try(self, this: Try, call: Call[T], headers: dict[str, str], slot: Slot) -> T:
        waits = this.wait_until - this.began > _timeouts.FIRST_PROBE_AFTER
        with self._probed(this.node, this, call.name) if this.node and waits else nullcontext():
            return await this.send(call, headers, _timeouts.MAX_TRY_TIME, slot)

    async def _watch(
        self, node: Node | None, call: Call[Change], headers: dict[str, str], deadline: float
    ) -> AsyncGenerator[Change, None]:
        if node is None:
            raise Failed("no address", maybe_applied=False)
        limit = _sole_try_time(node, call, deadline)
        with node.first_contact.observe(node.name):
            try:
                async with node.origin.request("GET", call.target(), headers, connect=limit, respond=limit) as reply:
                    if reply.status != 200:
                        read_response(reply, await reply.read(limit), call)
                    node.first_contact.note_response()
                    async with aclosing(read_events(reply)) as events:
                        async for kind, data in events:
                            if kind == "error":
                                raise Failed(data.decode(errors="replace"), maybe_applied=False)
                            yield read_response(reply, data, call)
            except HTTPError as err:
                raise Failed.of(err) from err

    # A waiting request gets no response, so it cannot show that its node hangs or has lost the leader.

    @contextmanager
    def _probed(self, node: Node, this: Try, name: str) -> Iterator[None]:
        """Probe a node for as long as any request waits there."""

        def start_probing() -> None:
            node.probe = asyncio.create_task(self._keep_probing(node))

        node.probe = node.probe or asyncio.get_running_loop().call_later(_timeouts.FIRST_PROBE_AFTER, start_probing)
        node.waits[this.leave] = name
        try:
            yield
        finally:
            del node.waits[this.leave]
            if not node.waits and node.probe:
                node.probe.cancel()
                node.probe = None

    async def _keep_probing(self, node: Node) -> None:
        """Probes overlap, so that a slow node gives signs of life as often as a fast one, and keeps its waiters."""
        previous = None
        async with asyncio.TaskGroup() as probes:
            while True:
                previous = probes.create_task(self._probe(node, next(iter(node.waits.values())), previous))
                await asyncio.sleep(_timeouts.PROBE_INTERVAL)

    async def _probe(self, node: Node, name: str, previous: asyncio.Task[None] | None) -> None:
        """Record whether a node can reach a leader. An older node shows that only by a request that the leader logs."""
        if stale := bool(node.leader):
            call = stale_get(name if self._may_read else "")  # unlike a denial, an invalid name is not audited
        elif self._may_read:
            call = Call("GET", "/v1/get", {"name": name}, len)
        else:  # a waiter is permitted to renew, and no lock has this token
            call = Call("POST", "/v1/touch", {"name": name, "token": str(2**63 - 1)}, len)
        this, slot = Try(node), self.limits.borrow(node.shared.probes)
        try:
            async with asyncio.timeout(_timeouts.MAX_TRY_TIME):
                await this.send(call, await self._headers(urgent=True), _timeouts.MAX_TRY_TIME, slot)
        except (Failed, TimeoutError) as err:
            if not (isinstance(err, Failed) and err.everywhere):
                return
        except Denied:
            self._may_read = False
        except Exception:  # a rejection, or an error of the token source, is no evidence against the node
            if this.admitted == math.inf:
                node.probe_skipped = _clock.monotonic()
                return
        if stale and node.leader == "":  # the endpoint now leads to an older node
            return await self._probe(node, name, previous)
        if stale and this.leader == "none":
            for leave in node.waits:
                leave()
            return
        returned = _clock.monotonic()
        if previous:  # if its connection hangs, those of the waiters may hang too
            await asyncio.wait([previous], timeout=_timeouts.MAX_SILENCE)
        node.shared.probe_sent = max(node.shared.probe_sent, this.began)
        node.shared.probe_returned = max(node.shared.probe_returned, returned)


def _sole_try_time(node: Node, call: Call[Any], deadline: float) -> float:
    """Return the time limit of a try that does not stay open. A node that has already failed may only be slow."""
    limit = _timeouts.MAX_SWITCH_TIME if node.name in call.failures else node.latency.extend(_timeouts.SWITCH_TIME)
    return min(limit, max(_timeouts.MIN_SWITCH_TIME, deadline - _clock.monotonic()))
