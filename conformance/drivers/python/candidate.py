"""Runs a campaign on the main thread until SIGTERM, as a program would."""

import asyncio
import signal
import threading
import time
from typing import Any

import semanode

from protocol import Acquisition, Command, seconds


class Candidate:
    """Reports each term to the suite as an acquisition."""

    def __init__(self, command: Command, client: semanode.Client) -> None:
        self._command = command
        self._client = client
        self._options: dict[str, Any] = {
            "owner": command["owner"],
            "ttl": seconds(command["ttl"]),
            "wind_down": seconds(command["windDown"]),
        }
        self._cleanup_time = seconds(command["windDown"]) / 2
        self._must_fail = threading.Event()

    def fail(self) -> None:
        """Make the current or the next term raise an exception."""
        self._must_fail.set()

    def run(self) -> None:
        with self._client.campaign(self._command["name"], self._lead, **self._options) as election:
            signal.signal(signal.SIGTERM, lambda *_: election.close())
            election.wait()

    async def run_async(self) -> None:
        async with self._client.campaign(self._command["name"], self._lead_async, **self._options) as election:
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, election.close)
            await election.wait_async()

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
        term.check()  # only records the time: the client has to notify the leader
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
