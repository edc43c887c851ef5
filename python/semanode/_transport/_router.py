"""Routes the tries of a call: which node is next, with which credentials, and after how long a pause."""

import logging
from functools import cached_property
from typing import Any

from semanode import _credentials
from semanode._errors import InvalidRequest, Unauthenticated
from semanode._runtime import _clock, _limits, _log, _timeouts
from semanode._runtime._retry import Backoff, Budget
from semanode._secret import Secret
from semanode._settings import Settings
from semanode._transport._call import Call, Failed, headers_with
from semanode._transport._http import Headers, HeaderValue
from semanode._transport._nodes import Node, Nodes
from semanode._transport._rejections import Rejections
from semanode._transport._response import TIMED_OUT
from semanode._transport._results import HTTP1_REQUIRED

HeaderItems = tuple[tuple[str, HeaderValue], ...]


class Router:
    """What all calls of one client share. Apart from the constructor, it belongs to one event loop."""

    def __init__(self, settings: Settings) -> None:
        self.nodes = Nodes(settings)
        self.token = _credentials.token_source(settings.token, settings.token_file)
        self.budget = Budget()
        self._endpoints = frozenset(settings.endpoints)
        self._last_token: Secret[str] | None = None
        self._last_headers = tuple(headers_with(None).items())

    @cached_property
    def limits(self) -> _limits.Limits:
        return _limits.shared(self._endpoints)

    async def headers(self, *, urgent: bool) -> Headers:
        """Return the headers of a request. An urgent one waits only briefly for the program's token function."""
        token = await self.token(urgent) if self.token else None
        return headers_with(token)

    def ready_headers(self, node: Node) -> HeaderItems | None:
        """Return the headers of a request to a node, or None if they need a token function or must not go there."""
        if not self.token:
            return self._last_headers
        if not isinstance(self.token, _credentials.StoredToken) or not node.confidential:
            return None
        token = self.token.read()
        if token is not self._last_token:
            self._last_token = token
            self._last_headers = tuple(headers_with(token).items())
        return self._last_headers

    def check_confidential(self, node: Node) -> None:
        if self.token and not node.confidential:
            raise Unauthenticated(f"refusing to send the access token to {node.name} without TLS: use https://")

    def note_unresolved(self, call: Call[Any]) -> None:
        """Add the endpoints without an address to the failures of a call."""
        for endpoint in self.nodes.unresolved():
            call.failures[str(endpoint)] = "cannot resolve the host name"


class Rotation:
    """Takes one call through the nodes in rounds. A round ends when all nodes have failed."""

    __slots__ = ("_backoff", "_call", "_rejections", "_router", "failed", "first")

    def __init__(self, router: Router, call: Call[Any]) -> None:
        self._router = router
        self._call = call
        self._backoff = Backoff()
        self._rejections = Rejections()
        self.failed: set[Node] = set()
        """The nodes that have failed in this round."""
        self.first: Node | None = None
        """Where each round starts. Without it, other calls can change the order, and a node can come up twice."""

    async def next_node(self) -> Node | None:
        """Return the node for the next try, or None if no host name resolves."""
        node = await self._router.nodes.pick(self.failed, self._router.limits, self.first)
        if not node:
            self._call.node = ""
            return None
        self._router.check_confidential(node)
        self._call.node = node.name
        return node

    def is_last_of_round(self) -> bool:
        """Report whether only one node has not failed yet."""
        return len(self.failed) + 1 >= len(self._router.nodes)

    def reset_backoff(self) -> None:
        self._backoff = Backoff()

    def note_failure(self, node: Node | None, failure: Failed) -> float:
        """Record a failed try, and return the pause before the next one. Raise if no try can succeed."""
        call = self._call
        call.node = ""
        self._router.note_unresolved(call)
        if node:
            # The last try has little time, so its timeout must not hide an earlier reason.
            if str(failure) != TIMED_OUT or node.name not in call.failures:
                call.failures[node.name] = str(failure)
            _log.log(logging.DEBUG, "%s %s failed at %s: %s", call.method, call.path, node.name, str(failure))
            if not call.keeps_claim and self._all_require_http1():
                raise InvalidRequest(HTTP1_REQUIRED, name=call.name)
            if failure.stale:  # the same node gets the next try, on a new connection
                return 0
            self._check_rejections(node, failure)
            self.failed.add(node)
            if failure.avoid:
                self._router.nodes.avoid(node)
        others_are_futile = failure.everywhere and not call.keeps_claim
        if others_are_futile or self._router.nodes.all_in(self.failed):
            self.failed.clear()
        return self._pause(failure)

    def _check_rejections(self, node: Node, failure: Failed) -> None:
        """Raise a rejection of the credentials if no other node is likely to accept them."""
        self._rejections.note(node, failure)
        if failure.rejection and self._rejections.are_final(len(self._router.nodes)):
            self._call.node = node.name
            raise failure.rejection

    def _pause(self, failure: Failed) -> float:
        pause = self._backoff.next()
        if self.failed and not failure.everywhere:  # one node's Retry-After does not apply to the next node
            return pause
        longest = _timeouts.MAX_PAUSE if self._call.wait else _timeouts.MAX_RETRY_AFTER
        return pause + min(failure.retry_after, longest)

    def _all_require_http1(self) -> bool:
        rejections = list(self._call.failures.values()).count(HTTP1_REQUIRED)
        return 0 < len(self._router.nodes) <= rejections


def sole_try_time(node: Node, call: Call[Any], deadline: float) -> float:
    """Return the time limit of a try that does not stay open once it is overdue, as those of surveys and watches."""
    if node.name in call.failures:  # the node may only be slow
        limit = _timeouts.MAX_SWITCH_TIME
    else:
        limit = node.latency.extend(_timeouts.SWITCH_TIME)
    left = deadline - _clock.monotonic()
    return min(limit, max(_timeouts.MIN_SWITCH_TIME, left))
