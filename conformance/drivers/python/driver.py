"""The command loop that the threads driver and the asyncio driver share."""

import abc
import copy
import importlib.util
import inspect
import os
import threading
from typing import Any

import semanode

import clock
from protocol import Acquisition, Command, commands, emit


class Driver(abc.ABC):
    """Executes commands on the main thread. A subclass decides where blocks run."""

    features: tuple[str, ...] = ("in-process", "slew", "copy", "share", "burst", "prompt-loss", "blocks", "watch")
    features += ("ping", "tls", "access-token")
    if importlib.util.find_spec("semanode._transport") or importlib.util.find_spec("semanode._batch"):
        features += ("batch",)
    if "wind_down" in inspect.signature(semanode.Client.lock).parameters:
        features += ("wind-down",)
    if "one_of" in inspect.signature(semanode.Client.lock).parameters:
        features += ("pool",)
    if hasattr(semanode, "Part"):  # earlier packages lack both features
        features += ("cutoff", "multi")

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
    def watch(self, client: semanode.Client) -> None:
        """Watch all locks, close the watch during a read, and wait for that read."""

    def cancel(self, id: str) -> None:
        """Interrupt an acquire or its block. Only drivers with the feature "cancel" implement it."""
        raise NotImplementedError

    def ping(self) -> None:
        """Respond after any stall that would also delay a block."""
        emit("pong")

    def serve(self) -> None:
        emit("ready", features=self.features)
        for command in commands():
            match command["op"]:
                case "open":
                    self._clients[command["client"]] = _open(command)
                case "copy":
                    self._clients[command["client"]] = _copy(self._clients[command["from"]])
                case "acquire":
                    self._acquisitions.append(Acquisition(command, self._lock(command)))
                    self.start(self._acquisitions[-1])
                case "release":
                    self.release(command["id"])
                case "cancel":
                    self.cancel(command["id"])
                case "ping":
                    self.ping()
                case "slew":
                    emit("slewed", lag=clock.slew(command.get("ppm", 0)))
                case "watch":
                    self.watch(self._clients[command["client"]])
                    emit("watched")
                case "shutdown":
                    threading.Thread(target=self._shut_down).start()
                case op:
                    raise ValueError(f"unsupported command {op!r}")

    def _shut_down(self) -> None:
        self.stop_blocks()
        for client in self._clients.values():
            client.close(wait=None).result()
        for acquisition in self._acquisitions:
            acquisition.await_report()
        os._exit(0)

    def _lock(self, command: Command) -> semanode.Lock:
        optional: dict[str, Any] = {}
        if "atMost" in command:
            optional["at_most"] = command["atMost"] / 1e6
        if "windDown" in command:
            optional["wind_down"] = command["windDown"] / 1e6
        if "oneOf" in command:
            optional["one_of"] = command["oneOf"]
        if "also" in command:
            optional["also"] = [semanode.Part(**part) for part in command["also"]]
        lock = self._clients[command["client"]].lock(
            command["name"],
            owner=command["owner"],
            timeout=command["ttl"] / 1e6,
            wait=command["wait"] / 1e6 if "wait" in command else None,
            permits=command.get("permits", 1),
            at_least=command.get("atLeast", 0) / 1e6,
            **optional,
        )
        return self._shared_locks.setdefault(command["object"], lock) if "object" in command else lock


def _open(command: Command) -> semanode.Client:
    os.environ["SEMANODE_TLS_SERVER_NAME"] = command.get("serverName", "")  # the client has no argument for it
    return semanode.Client(command["endpoints"], ca=command.get("ca"), token=command.get("accessToken"))


def _copy(client: semanode.Client) -> semanode.Client:
    """Copy a client by the same protocol that pickle uses."""
    client.close().result()  # the first release cannot copy open connections
    return copy.deepcopy(client)
