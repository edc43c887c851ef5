"""Sends calls to the nodes of a cluster. Every node accepts every call, so a failed try moves on to the next node."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Any, TypeVar

from semanode import _clock, _credentials, _limits, _log
from semanode._backend import CALL_TIME
from semanode._call import Call, Failed, headers_with, read_events, read_response
from semanode._direct import Direct
from semanode._errors import Denied, InvalidRequest, LimitReached, NotHeld, OutcomeUnknown, SemaError, Unauthenticated
from semanode._model import Change
from semanode._nodes import Node, Nodes
from semanode._response import HTTPError, Response
from semanode._retry import MAX_PAUSE, Backoff, Budget, jitter
from semanode._settings import Settings

T = TypeVar("T")

TRY_TIME, MIN_TRY_TIME = 2.0, 0.1
"""The time limit for a node that is not busy. A try gets at most half of the remaining time, so another can follow."""
MAX_RETRY_AFTER = 5.0
UNRESOLVED = "cannot resolve the host name"
FIRST_PROBE_AFTER, FIRST_PROBE_TIME, PROBE_INTERVAL = 0.5, 1.0, 1.0
"""A waiter must leave a failed node before the cluster drops its queue position, which takes 5 seconds."""


@dataclass(slots=True)
class _Round:
    """The nodes that have failed since the last time that all of them had."""

    failed: set[Node] = field(default_factory=set)
    backoff: Backoff = field(default_factory=Backoff)


class Failover:
    """Apart from the constructor, it belongs to one event loop."""

    def __init__(self, settings: Settings) -> None:
        self._endpoints = frozenset(settings.endpoints)
        self._nodes = Nodes(settings)
        self._token = _credentials.token_source(settings.token, settings.token_file)
        self._may_read = True
        self._budget = Budget()
        self.direct = Direct(self._nodes, self._token, lambda: self.limits)

    @cached_property
    def limits(self) -> _limits.Limits:
        return _limits.shared(self._endpoints)

    async def close(self) -> None:
        self.direct.close()
        self._nodes.close()
        await asyncio.sleep(0)  # the loop closes the sockets in its next iteration

    async def send(self, call: Call[T]) -> T:
        """Send a call until it has a response or its time is up. A late success of an earlier try also counts."""
        wait_until = _clock.monotonic() + call.wait
        deadline, is_retry, tries = wait_until + call.within, call.maybe_applied, _Round()
        limit, node, retrying, finished = asyncio.timeout_at(deadline), None, False, False
        late: list[tuple[Node, T]] = []

        def on_late(sender: Node, response: Response) -> None:
            if response.status == 200 and not finished and not limit.expired():
                with suppress(Failed):
                    late.append((sender, read_response(response, response.body, call)))
                    limit.reschedule(0)

        try:
            async with limit:
                while True:
                    headers = await self._headers(call.urgent)
                    headers.update(call.headers or ())
                    async with call.slots or nullcontext():
                        node, began = await self._pick(call, tries), _clock.monotonic()
                        try:
                            result = await self._try(node, call, headers, wait_until, deadline, on_late)
                            break
                        except Failed as err:
                            if min(_clock.monotonic(), wait_until) - began > MAX_PAUSE:  # the wait has lasted a while
                                tries.backoff = Backoff()
                            pause, retrying = self._note_failure(node, err, call, tries), True
                    if call.exempt or call.wait and call.maybe_applied:
                        await asyncio.sleep(pause)
                    else:
                        await self._budget.sleep(pause, deadline, urgent=call.urgent)
        except TimeoutError:
            if not limit.expired():  # raised by the program's token function
                raise
            if not late:
                if node and call.node:
                    self._nodes.avoid(node)
                raise call.no_response() from None
            node, result = late[0]
        except UnicodeEncodeError:
            raise InvalidRequest("a string cannot be encoded as UTF-8", name=call.name) from None
        except SemaError as err:
            if retrying:
                self._budget.earn()
            err.nodes = err.nodes or tuple(call.nodes())
            if isinstance(err, NotHeld) or is_retry or not call.maybe_applied:
                raise
            text = f"an earlier try may have taken effect, and the retry failed: {err.args[0]}"
            raise OutcomeUnknown(text, name=call.name, nodes=err.nodes) from err
        finally:
            finished = True
        assert node
        self._nodes.prefer(node)
        if retrying:
            self._budget.earn()
        return result

    async def survey(self, call: Call[T]) -> dict[str, T]:
        """Send a read to all nodes at once until one responds. Return the results by node; `call` has the failures."""
        deadline, backoff = _clock.monotonic() + call.within, Backoff()
        results: dict[str, T] = {}
        rejections: list[SemaError] = []

        async def query(node: Node, headers: dict[str, str]) -> None:
            try:
                self._check_confidential(node)
                async with call.slots or nullcontext():
                    results[node.name] = await self._try(node, call, headers, 0, deadline)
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

    async def watch(self, call: Call[Change]) -> AsyncGenerator[Change, None]:
        """Yield the events of a watch. Once it has delivered the whole state, it fails over without a time limit."""
        tries, deadline = _Round(), _clock.monotonic() + CALL_TIME
        while True:
            headers = await self._headers(urgent=False)
            node, accepted = await self._pick(call, tries), math.inf
            try:
                async with aclosing(self._watch(node, call, headers)) as changes:
                    async for change in changes:
                        if accepted == math.inf and call.failures:
                            self._budget.earn()
                        accepted = min(accepted, _clock.monotonic())
                        if change.synced:
                            deadline = math.inf
                        yield change
                raise Failed("the node ended the watch", maybe_applied=False)
            except Failed as err:
                if _clock.monotonic() - accepted > MAX_PAUSE:  # otherwise back off: each connection resends the state
                    tries = _Round()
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
                pause = min(err.retry_after.total_seconds(), MAX_RETRY_AFTER) + jitter(MAX_PAUSE)
            await self._budget.sleep(pause, deadline)

    async def _headers(self, urgent: bool) -> dict[str, str]:
        return headers_with(await self._token(urgent) if self._token else None)

    async def _pick(self, call: Call[Any], tries: _Round) -> Node | None:
        node = await self._nodes.pick(tries.failed, self.limits)
        self._check_confidential(node)
        call.node = node.name if node else ""
        return node

    def _check_confidential(self, node: Node | None) -> None:
        if node and self._token and not node.confidential:
            raise Unauthenticated(f"refusing to send the access token to {node.name} without TLS: use https://")

    def _note_failure(self, node: Node | None, err: Failed, call: Call[Any], tries: _Round) -> float:
        """Record a failed try, and return the pause before the next one."""
        call.maybe_applied, call.node = call.maybe_applied or err.maybe_applied and call.writes, ""
        for endpoint in self._nodes.unresolved():
            call.failures[str(endpoint)] = UNRESOLVED
        if node:
            call.failures[node.name] = str(err)
            _log.log(logging.DEBUG, "%s %s failed at %s: %s", call.method, call.path, node.name, str(err))
            if err.stale:
                return 0
            tries.failed.add(node)
            if err.avoid:
                self._nodes.avoid(node)
        pause = tries.backoff.next()
        if err.everywhere or self._nodes.all_in(tries.failed):
            tries.failed.clear()
            pause += min(err.retry_after, MAX_PAUSE if call.wait else MAX_RETRY_AFTER)
        return pause

    async def _try(
        self,
        node: Node | None,
        call: Call[T],
        headers: dict[str, str],
        wait_until: float,
        deadline: float,
        on_late: Callable[[Node, Response], None] = lambda *_: None,
    ) -> T:
        if node is None:
            raise Failed("no address", maybe_applied=False)
        now, extend = _clock.monotonic(), node.origin.latency.extend
        limit = extend(min(TRY_TIME, max(MIN_TRY_TIME, (deadline - now) / 2)))
        wait = max(0.0, wait_until - now)
        respond = TRY_TIME
        if len(self._nodes) > 1 or not call.wait:
            respond = min(TRY_TIME, max(MIN_TRY_TIME, (deadline - now - wait) / 2))

        def body() -> bytes:
            return call.body(wait_until - _clock.monotonic())

        try:
            async with (
                self._probed(node, call) if call.wait > FIRST_PROBE_AFTER else nullcontext(),
                node.origin.request(
                    call.method,
                    call.target(),
                    headers,
                    body,
                    connect=limit,
                    respond=extend(respond),
                    wait=wait,
                    on_late=partial(on_late, node),
                ) as reply,
            ):
                text = await reply.read(limit if call.writes else CALL_TIME)  # a list may be long
        except HTTPError as err:
            raise Failed.of(err) from err
        return read_response(reply, text, call)

    async def _watch(
        self, node: Node | None, call: Call[Change], headers: dict[str, str]
    ) -> AsyncGenerator[Change, None]:
        if node is None:
            raise Failed("no address", maybe_applied=False)
        limit = node.origin.latency.extend(TRY_TIME)
        try:
            async with node.origin.request("GET", call.target(), headers, connect=limit, respond=limit) as reply:
                if reply.status != 200:
                    read_response(reply, await reply.read(limit), call)
                async with aclosing(read_events(reply)) as events:
                    async for kind, data in events:
                        if kind == "error":
                            raise Failed(data.decode(errors="replace"), maybe_applied=False)
                        yield read_response(reply, data, call)
        except HTTPError as err:
            raise Failed.of(err) from err

    # A waiting request gets no response, so it cannot show that its node hangs or has lost the leader.

    @asynccontextmanager
    async def _probed(self, node: Node, call: Call[Any]) -> AsyncIterator[None]:
        """Fail the enclosed wait as soon as a probe of its node fails."""
        loop = asyncio.get_running_loop()

        def start_probing() -> None:
            # Only the first try is impatient. Otherwise a waiter could never be served by a slow cluster.
            node.probe = loop.create_task(self._keep_probing(node, TRY_TIME if call.failures else FIRST_PROBE_TIME))

        try:
            async with asyncio.timeout(None) as interrupt:
                node.probe = node.probe or loop.call_later(FIRST_PROBE_AFTER, start_probing)
                node.waits[interrupt] = call.name
                try:
                    yield
                finally:
                    del node.waits[interrupt]
                    if not node.waits and node.probe:
                        node.probe.cancel()
                        node.probe = None
        except TimeoutError as err:
            raise Failed("the node does not respond, or cannot reach a leader", maybe_applied=True) from err

    async def _keep_probing(self, node: Node, within: float) -> None:
        while True:
            async with self.limits.probes:
                healthy = await self._probe(node, next(iter(node.waits.values())), within)
            if not healthy:
                for interrupt in node.waits:
                    if not interrupt.expired():
                        interrupt.reschedule(0)
            within = TRY_TIME
            await asyncio.sleep(PROBE_INTERVAL)

    async def _probe(self, node: Node, name: str, within: float) -> bool:
        """Report whether a node can reach a leader, by a request that only the leader answers."""
        if self._may_read:
            call = Call("GET", "/v1/get", {"name": name}, len)
        else:  # a waiter is permitted to renew, and no lock has this token
            call = Call("POST", "/v1/touch", {"name": name, "token": str(2**63 - 1)}, len)
        try:
            headers = await self._headers(urgent=True)
            await self._try(node, call, headers, 0, _clock.monotonic() + 2 * within)
        except Failed as err:
            return err.stale or err.everywhere
        except Denied:
            self._may_read = False
        except Exception:  # a rejection, or an error of the token source, is no evidence against the node
            pass
        return True
