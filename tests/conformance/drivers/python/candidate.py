"""Runs a campaign on the main thread until SIGTERM, as a program would."""

import asyncio
import signal
import threading
import time
from collections.abc import Callable
from typing import Any

import semanode

from cleanup import Cleanup
from protocol import Acquisition, Command, seconds


class Candidate:
    """Reports each term to the suite as an acquisition."""

    def __init__(self, command: Command, client: semanode.Client) -> None:
        self._command = command
        self._client = client
        self._options: dict[str, Any] = {
            "owner": command["owner"],
            "ttl": seconds(command["ttl"]),
            "wind_down": seconds(command.get("windDown", 0)),
        }
        self._cleanup_time = seconds(command.get("windDown", 0)) / 2
        self._must_fail = threading.Event()
        self._cleanup = Cleanup(command)

    def release(self) -> None:
        """End the cleanup, or make the current or the next term without one raise an exception."""
        self._cleanup.release()
        self._must_fail.set()

    def run(self) -> None:
        lead = self._cleanup.lead if self._cleanup.is_selected else self._lead
        with self._campaign(lead) as election:
            signal.signal(signal.SIGTERM, lambda *_: election.close())
            election.wait()

    async def run_async(self) -> None:
        lead = self._cleanup.lead_async if self._cleanup.is_selected else self._lead_async
        async with self._campaign(lead) as election:
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, election.close)
            await election.wait_async()

    def _campaign(self, lead: Callable[[semanode.Lock], object]) -> semanode.Election:
        return self._client.campaign(self._command["name"], lead, **self._options)

    def _lead(self, lock: semanode.Lock) -> None:
        term = Acquisition(self._command, lock)
        term.entered()
        is_notified = threading.Event().wait if term.block == "ignoring" else lock.lost.wait
        while not is_notified(term.interval):
            self._work(term)
        time.sleep(self._cleanup_time)
        term.term_ended("canceled")

    async def _lead_async(self, lock: semanode.Lock) -> None:
        term = Acquisition(self._command, lock)
        term.entered()
        try:
            while True:
                self._work(term)
                await _pause(term)
        except asyncio.CancelledError:
            await asyncio.sleep(self._cleanup_time)
            term.term_ended("canceled")
            raise

    def _work(self, term: Acquisition) -> None:
        term.confirm()  # the client has to notify the leader
        if self._must_fail.is_set():
            self._must_fail.clear()
            term.term_ended("failed")
            raise RuntimeError("the suite made this term fail")


async def _pause(term: Acquisition) -> None:
    try:
        await asyncio.sleep(term.interval)
    except asyncio.CancelledError:
        if term.block != "ignoring":
            raise
