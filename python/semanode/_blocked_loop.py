"""Warns of a shard worker whose event loop is blocked.

The I/O thread still renews the worker's locks, so no other worker takes over. The worker stays in its group on purpose:
leaving would free no lock, and would cancel each step that blocks for longer than a TTL before it saves its result.
"""

import asyncio
import logging

from semanode._runtime import _clock, _log
from semanode._runtime._promise import Promise


async def warn_while_blocked(loop: asyncio.AbstractEventLoop, name: str, ttl: float) -> None:
    """Run on the I/O thread, and warn after each TTL in which a callback has waited for the program's loop."""
    while True:
        has_run: Promise[None] = Promise()
        try:
            loop.call_soon_threadsafe(has_run.resolve, None)
        except RuntimeError:  # the loop is closed
            return
        await _clock.sleep(ttl)
        while not has_run.done and not loop.is_closed():
            _log.log(logging.WARNING, "worker %r: its event loop is blocked, which stops its shards", name)
            await _clock.sleep(ttl)
