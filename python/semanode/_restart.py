"""Delays the join of a shard worker that restarts after an early crash.

A crashed member blocks its share for one TTL. Without the delay, each restart in a crash loop would take another share
from the healthy workers, and block that too. A wrong guess about a crash only delays a join.
"""

import asyncio
import logging
from contextlib import suppress

from semanode import _process_tag
from semanode._backend import Backend
from semanode._errors import SemaError
from semanode._model import Hold
from semanode._process_tag import ProcessTag
from semanode._runtime import _clock, _log, _timeouts


async def wait_for_crashed(backend: Backend, name: str, group: str, own: ProcessTag, ttl: float) -> None:
    """Wait until the members that crashed on this host soon after their join have expired, for at most one TTL."""
    with suppress(TimeoutError, SemaError):  # the join and the later reads report a lasting failure
        async with asyncio.timeout(ttl):
            await _wait(backend, name, group, own)


async def _wait(backend: Backend, name: str, group: str, own: ProcessTag) -> None:
    members = await _read_members(backend, group)
    crashed = [member for member in members if _has_crashed(member, own)]
    if _must_wait(crashed, members):
        text = "worker %r: a worker on this host seems to have crashed soon after its start, joining after its TTL: %s"
        _log.log(logging.WARNING, text, name, crashed[0].owner)
    while _must_wait(crashed, members):
        await _clock.sleep(_timeouts.SPREAD_INTERVAL)
        members = await _read_members(backend, group)
        last_renewals = {member.token: member.updated_at for member in members}
        crashed = [member for member in crashed if last_renewals.get(member.token) == member.updated_at]


def _must_wait(crashed: list[Hold], members: list[Hold]) -> bool:
    has_healthy_member = len(members) > len(crashed)  # otherwise no worker would serve the free shards
    return bool(crashed) and has_healthy_member


async def _read_members(backend: Backend, group: str) -> list[Hold]:
    async with asyncio.timeout(_timeouts.RESTART_READ_TIME):
        semaphore = await backend.get(group, 0)
    return [hold for hold in semaphore.holders if not hold.expired]


def _has_crashed(member: Hold, own: ProcessTag) -> bool:
    tag = _process_tag.parse(member.owner)
    if not tag or not member.created_at or not member.updated_at:
        return False
    is_young = member.updated_at - member.created_at < member.timeout
    return is_young and own.has_outlived(tag)
