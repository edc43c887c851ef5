"""The command loop that the threads driver and the asyncio driver share."""

import abc
import copy
import os
import signal
import threading
from typing import Any

import semanode

import clock
from candidate import Candidate
from protocol import Acquisition, Command, commands, emit, seconds
from shard_worker import ShardWorker

# The features of both drivers.
_FEATURES = (
    "in-process",
    "slew",
    "copy",
    "share",
    "burst",
    "prompt-loss",
    "blocks",
    "watch",
    "ping",
    "tls",
    "access-token",
    "jwt",
    "cleanup",
    "batch",
    "wind-down",
    "pool",
    "cutoff",
    "multi",
    "campaign",
    "resume",
    "handover",
    "spread",
)


class Driver(abc.ABC):
    """Executes commands on the main thread. A subclass decides where blocks run."""

    features: tuple[str, ...] = _FEATURES

    def __init__(self) -> None:
        self._clients: dict[str, semanode.Client] = {}
        self._acquisitions: list[Acquisition] = []
        self._shared_locks: dict[str, semanode.Lock] = {}

    @abc.abstractmethod
    def start(self, acquisition: Acquisition) -> None:
        """Acquire the lock and run its block in the background."""

    @abc.abstractmethod
    def release(self, id: str) -> None:
        """Make a block end."""

    @abc.abstractmethod
    def stop_blocks(self) -> None:
        """Notify all blocks of a shutdown, without waiting for them."""

    @abc.abstractmethod
    def watch(self, client: semanode.Client, until: str) -> None:
        """Watch all locks until one is named `until`. If that is empty, close the watch during a read instead."""

    @abc.abstractmethod
    def campaign(self, candidate: Candidate | ShardWorker) -> None:
        """Run a campaign or a shard worker on this thread until SIGTERM."""

    def cancel(self, id: str) -> None:
        """Interrupt an acquire or its block. Only drivers with the feature "cancel" implement it."""
        raise NotImplementedError

    def ping(self) -> None:
        """Respond after any stall that would also delay a block."""
        emit("pong")

    def _report_watch(self, command: Command) -> None:
        try:
            self.watch(self._clients[command["client"]], command.get("name", ""))
        except semanode.SemaError as error:
            emit("watched", error=repr(error))
        else:
            emit("watched")

    def serve(self) -> None:
        emit("ready", features=self.features)
        for command in commands():
            match command["op"]:
                case "open":
                    self._clients[command["client"]] = _open(command)
                case "copy":
                    self._clients[command["client"]] = _copy(self._clients[command["from"]])
                case "acquire":
                    acquisition = Acquisition(command, self._lock(command))
                    self._acquisitions.append(acquisition)
                    self.start(acquisition)
                case "campaign" | "spread":
                    candidate = _candidate(command, self._clients[command["client"]])
                    threading.Thread(target=self._serve_campaign, args=(candidate,), daemon=True).start()
                    self.campaign(candidate)
                    return
                case "release":
                    self.release(command["id"])
                case "cancel":
                    self.cancel(command["id"])
                case "touch-token" | "release-token":
                    is_held = _use_token(self._clients[command["client"]], command)
                    emit("ended", id=command["id"], outcome="released" if is_held else "lost")
                case "ping":
                    self.ping()
                case "slew":
                    emit("slewed", lag=clock.slew(command.get("ppm", 0)))
                case "watch":
                    self._report_watch(command)
                case "shutdown":
                    threading.Thread(target=self._shut_down).start()
                case op:
                    raise ValueError(f"unsupported command {op!r}")

    def _serve_campaign(self, candidate: Candidate | ShardWorker) -> None:
        """Execute the remaining commands while a campaign occupies the main thread."""
        for command in commands():
            match command["op"]:
                case "release":
                    candidate.release()
                case "shutdown":
                    os.kill(os.getpid(), signal.SIGTERM)
                case "ping":
                    self.ping()
                case op:
                    raise ValueError(f"unsupported command {op!r} during a campaign")
        os._exit(0)

    def _shut_down(self) -> None:
        self.stop_blocks()
        for client in self._clients.values():
            client.close(wait=None).result()
        for acquisition in self._acquisitions:
            acquisition.await_report()
        os._exit(0)

    def _lock(self, command: Command) -> semanode.Lock:
        """Return a new lock object, or the one that an earlier acquire with the same `object` has used."""
        client = self._clients[command["client"]]
        if "resume" in command:
            return client.resume(command["name"], int(command["resume"]))
        lock = client.lock(command["name"], **_lock_options(command))
        if "object" in command:
            return self._shared_locks.setdefault(command["object"], lock)
        return lock


def _candidate(command: Command, client: semanode.Client) -> Candidate | ShardWorker:
    if command["op"] == "spread":
        return ShardWorker(command, client)
    return Candidate(command, client)


def _lock_options(command: Command) -> dict[str, Any]:
    """Return the keyword arguments for `Client.lock`."""
    options: dict[str, Any] = {
        "owner": command["owner"],
        "timeout": seconds(command["ttl"]),
        "wait": None,
        "permits": command.get("permits", 1),
        "at_least": seconds(command.get("atLeast", 0)),
    }
    if "wait" in command:
        options["wait"] = seconds(command["wait"])
    if "atMost" in command:
        options["at_most"] = seconds(command["atMost"])
    if "windDown" in command:
        options["wind_down"] = seconds(command["windDown"])
    if "oneOf" in command:
        options["one_of"] = command["oneOf"]
    if "also" in command:
        options["also"] = [semanode.Part(**part) for part in command["also"]]
    return options


def _use_token(client: semanode.Client, command: Command) -> bool:
    """Renew or release a lock by its token, and return whether the lock was held."""
    name = command["name"]
    token = int(command["token"])
    if command["op"] == "release-token":
        return client.release_token(name, token).result()
    try:
        client.touch_token(name, token).result()
    except semanode.NotHeld:
        return False
    return True


def _open(command: Command) -> semanode.Client:
    os.environ["SEMANODE_TLS_SERVER_NAME"] = command.get("serverName", "")  # the client has no argument for it
    return semanode.Client(
        command["endpoints"],
        ca=command.get("ca"),
        cert=command.get("cert"),
        token=command.get("accessToken"),
        token_file=command.get("tokenFile"),
    )


def _copy(client: semanode.Client) -> semanode.Client:
    """Copy a client by the same protocol that pickle uses."""
    client.close().result()  # the first release cannot copy open connections
    return copy.deepcopy(client)
