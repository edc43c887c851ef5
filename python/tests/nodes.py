"""A local cluster of three real nodes, which tests can kill, pause and restart."""

import contextlib
import json
import os
import random
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

PATIENCE = 60  # seconds; generous because the machine may be busy

RESTRICTED = {
    "slow": ({"requests-per-second": 10, "burst": 3}, {"slow/": ["read", "acquire"]}),
    "small": ({"holds": 4}, {"small/": ["read", "acquire"]}),
    "no-read": ({}, {"no-read/": ["acquire"]}),
    "no-shards": ({}, {"no-shards/groups/": ["read", "acquire"], "no-shards/workers/": ["acquire"]}),
}
"""The limits and permissions of further identities in the access file. Each has its access token in NAME.token."""


class Nodes:
    """A cluster of the nodes n1, n2 and n3, in a temporary directory that `close` removes."""

    def __init__(self, binary: Path, *, tls: bool = False, access_file: bool = True) -> None:
        """With `tls` but without `access_file`, the TLS handshake requires a client certificate."""
        self.binary, self.directory = binary, Path(tempfile.mkdtemp(prefix="semanode-"))
        ports = iter(free_ports(6))
        self._raft = {id: f"127.0.0.1:{next(ports)}" for id in ("n1", "n2", "n3")}
        self.addresses = {id: f"127.0.0.1:{next(ports)}" for id in self._raft}
        """The client address of each node."""
        self.endpoints = [f"{'https' if tls else 'http'}://{address}" for address in self.addresses.values()]
        self.tls: dict[str, str] = {}
        """The arguments `ca`, `cert` and `key` of a client with all permissions. Empty without TLS."""
        self.token_file = ""
        """With TLS: the access token of a client that may only use names that begin with "billing/"."""
        self._flags: list[str] = []
        if tls:
            self._make_certificates()
        if tls and access_file:
            self._flags += ["--access-file", str(self.directory / "access.yaml")]
        # The nodes join the process group of this shell, which kills them when the test process exits for any reason.
        end = 'read -r _; rm -rf "$0"; kill -KILL 0'
        self._group = subprocess.Popen(["sh", "-c", end, self.directory], stdin=subprocess.PIPE, process_group=0)
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._paused: set[str] = set()
        try:
            for id in self.addresses:
                self._start(id)
            self.heal()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Kill all nodes and remove their data."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._group.pid, signal.SIGKILL)
        for process in (self._group, *self._processes.values()):
            process.wait()
        assert self._group.stdin
        self._group.stdin.close()
        shutil.rmtree(self.directory)

    def kill(self, id: str) -> None:
        """Kill a node with SIGKILL. Its data is kept for `restart`."""
        self._processes[id].kill()
        self._processes[id].wait()
        self._paused.discard(id)

    def restart(self, id: str) -> None:
        """Kill a node if it is running, start it again, and wait until it reports a leader."""
        self.kill(id)
        self._start(id)
        self._wait_for_leader([id])

    def pause(self, id: str) -> None:
        """Pause a node with SIGSTOP. Its connections stay open, but it does not respond."""
        process = self._processes[id]
        process.send_signal(signal.SIGSTOP)
        os.waitpid(process.pid, os.WUNTRACED)  # until all its threads have stopped, the node can still respond
        self._paused.add(id)

    def resume(self, id: str) -> None:
        """Resume a paused node."""
        self._processes[id].send_signal(signal.SIGCONT)
        self._paused.discard(id)

    def heal(self) -> None:
        """Resume or restart all nodes, and wait until they agree on a leader."""
        for id in self.addresses:
            self.resume(id)
            if self._processes[id].poll() is not None:
                self._start(id)
        self._wait_for_leader(self.addresses)

    def leader(self) -> str:
        """Wait until a running node reports that it is the leader, and return its ID."""
        return self._wait_for_leader([])

    def request(self, id: str, path: str, body: object = None) -> Any:
        """Send a request to one node without the client under test. Return the JSON response, even for an error."""
        data = None if body is None else json.dumps(body).encode()
        context = None
        if self.tls:
            context = ssl.create_default_context(cafile=self.tls["ca"])
            context.load_cert_chain(self.tls["cert"], self.tls["key"])
        url = f"{'https' if self.tls else 'http'}://{self.addresses[id]}{path}"
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        try:
            with opener.open(urllib.request.Request(url, data), timeout=5) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            with error:
                return json.load(error)

    def run(self, *arguments: str, environment: Mapping[str, str] | None = None) -> subprocess.CompletedProcess[str]:
        """Run `semanode` with these arguments, and check that it succeeds."""
        done = subprocess.run([self.binary, *arguments], env=environment, text=True, capture_output=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done

    def _start(self, id: str) -> None:
        command = [self.binary, "serve", "--id", id, "--data-dir", self.directory / id, "--log-level", "warn"]
        command += ["--raft-addr", self._raft[id], "--grpc-addr", self.addresses[id]]
        command += ["--peers", ",".join(f"{id}={address}" for id, address in self._raft.items()), *self._flags]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("SEMANODE_")}
        with open(self.directory / f"{id}.log", "ab") as log:
            self._processes[id] = subprocess.Popen(
                command,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=self._group.pid,
            )

    def _wait_for_leader(self, ids: Iterable[str]) -> str:
        """Wait until a node reports that it is the leader and all nodes in `ids` agree. Return its ID."""
        end = time.monotonic() + PATIENCE
        while time.monotonic() < end:
            leaders = {id: self._reported_leader(id) for id in self.addresses if self._is_running(id)}
            for leader in leaders:
                if leaders[leader] == leader and all(leaders.get(id) == leader for id in ids):
                    return leader
            time.sleep(0.02)
        logs = "\n".join(file.read_text()[-2000:] for file in sorted(self.directory.glob("*.log")))
        raise TimeoutError(f"no agreed leader reported by {', '.join(ids) or 'any node'}: {leaders}\n{logs}")

    def _is_running(self, id: str) -> bool:
        return id not in self._paused and self._processes[id].poll() is None

    def _reported_leader(self, id: str) -> str | None:
        try:
            nodes = self.request(id, "/v1/status")["nodes"]
        except OSError, KeyError, ValueError:
            return None
        return next((node["id"] for node in nodes if node.get("leader")), None)

    def _make_token(self, identity: str) -> str:
        """Write an access token to IDENTITY.token, and return its hash."""
        output = self.run("token", "new", identity, "--out", str(self.directory / f"{identity}.token")).stderr
        return next(word.strip('"[],') for word in output.split() if "sha256:" in word)

    def _make_certificates(self) -> None:
        files = self.directory
        self.run("cert", "ca", "--dir", str(files))
        self.run("cert", "node", "node", "--dir", str(files), "--host", "127.0.0.1")
        self.run("cert", "client", "jobs", "--dir", str(files))
        self.token_file = str(files / "billing.token")
        access = {
            "identities": [
                {"name": "jobs", "certificate": {"cn": ["jobs"]}},
                {"name": "billing", "tokens": [self._make_token("billing")]},
            ],
            "rules": [
                {"who": ["jobs"], "names": [""], "rights": ["read", "acquire", "force"]},
                {"who": ["billing"], "names": ["billing/"], "rights": ["read", "acquire"]},
            ],
        }
        for name, (limits, permissions) in RESTRICTED.items():
            access["identities"].append({"name": name, "tokens": [self._make_token(name)], "limits": limits})
            for prefix, rights in permissions.items():
                access["rules"].append({"who": [name], "names": [prefix], "rights": rights})
        (files / "access.yaml").write_text(json.dumps(access))  # JSON is YAML
        os.utime(files / "access.yaml", (0, 0))  # a node waits for seconds before it loads a newly modified file
        self.tls = {"ca": str(files / "ca.pem"), "cert": str(files / "jobs.pem"), "key": str(files / "jobs-key.pem")}
        self._flags = ["--tls-cert", str(files / "node.pem"), "--tls-key", str(files / "node-key.pem")]
        self._flags += ["--tls-client-ca", self.tls["ca"], "--peer-tls-ca", self.tls["ca"]]


def free_ports(count: int) -> list[int]:
    """Return unused ports below the ephemeral range, so that no outgoing connection can take them."""
    with contextlib.ExitStack() as taken:
        ports: list[int] = []
        while len(ports) < count:
            port = random.randrange(10_000, 32_000)
            server = taken.enter_context(socket.socket())
            with contextlib.suppress(OSError):
                server.bind(("127.0.0.1", port))
                ports.append(port)
        return ports
