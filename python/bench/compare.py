"""Compares the Python client with redis-py's Lock and, optionally, with another version of the client.

    tests/compat/sources 52aee04e DIRECTORY python  # extracts the previous release
    python3 python/bench/compare.py [--baseline DIRECTORY]

It needs redis-py, redis-server and either Go or a semanode binary, and takes about 80 seconds per two clients. It
starts one Sema node and one Redis server on loopback. Redis runs with `appendfsync always`, so that both servers write
each change to disk before they respond. Every round measures all clients, in rotating order and each in a new process.
The published figures come from `make bench`, which runs measure.py against three nodes.
"""

import argparse
import contextlib
import json
import os
import platform
import random
import resource
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

HERE = Path(__file__).resolve().parent
PATIENCE = 120  # seconds for a server to start, and for a measurement to end after its time is up
OPEN_FILES = 8192  # Some clients open a connection for each task.
ENVIRONMENT = {key: value for key, value in os.environ.items() if not key.startswith("SEMANODE_")}


@dataclass(frozen=True)
class Workload:
    title: str
    model: str
    workers: int


def workloads(processes: int, threads: int, tasks: int) -> list[Workload]:
    return [
        Workload("1 thread", "threads", 1),
        Workload(f"{processes:,} processes", "processes", processes),
        Workload(f"{threads:,} threads", "threads", threads),
        Workload(f"{tasks:,} asyncio tasks", "tasks", tasks),
    ]


@dataclass(frozen=True)
class Contender:
    title: str
    service: str
    port: int
    package_path: Path | None = None


@dataclass(frozen=True)
class Sample:
    cycles_per_second: float
    cpu_per_cycle: float  # in seconds


Results = dict[Workload, dict[Contender, list[Sample]]]


def free_ports(count: int) -> list[int]:
    """Return unused ports below the range from which outgoing connections take theirs."""
    ports: set[int] = set()
    while len(ports) < count:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", random.randrange(10_000, 32_000))) as s:
            ports.add(s.getsockname()[1])
    return list(ports)


@contextlib.contextmanager
def serve(command: Sequence[str], port: int, log: Path) -> Iterator[None]:
    """Run a server for the duration of the block, which begins once the server accepts connections."""
    with (
        log.open("wb") as output,
        subprocess.Popen(command, cwd=log.parent, env=ENVIRONMENT, stdout=output, stderr=output) as server,
    ):
        try:
            deadline = time.monotonic() + PATIENCE
            while not is_listening(port):
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{command[0]} did not start:\n{log.read_text()}")
                time.sleep(0.02)
            yield
        finally:
            server.kill()


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def servers(semanode: Path, directory: Path) -> Iterator[tuple[int, int]]:
    """Run Sema and Redis, and yield their ports."""
    sema, raft, redis = free_ports(3)
    sema_options = f"serve --id n1 --data-dir n1 --grpc-addr 127.0.0.1:{sema} --raft-addr 127.0.0.1:{raft}"
    sema_options += f" --peers n1=127.0.0.1:{raft}"
    redis_options = f"--bind 127.0.0.1 --port {redis} --tcp-backlog 4096 --appendonly yes --appendfsync always"
    redis_options += " --auto-aof-rewrite-percentage 0"
    with (
        serve([str(semanode), *sema_options.split()], sema, directory / "sema.log"),
        serve(["redis-server", *redis_options.split(), "--save", ""], redis, directory / "redis.log"),
    ):
        yield sema, redis


def build_semanode(directory: Path) -> Path:
    binary = directory / "semanode"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", binary, "./cmd/semanode"], cwd=HERE.parents[1], check=True)
    return binary


def find_package(source: Path, directory: Path) -> Path:
    """Return the directory that contains the package semanode, unpacking `source` first if it is an archive."""
    root = source.resolve()
    if root.is_file():
        root = directory / "baseline"
        shutil.unpack_archive(source, root)
    for candidate in (root, root / "python"):
        if (candidate / "semanode/__init__.py").exists():
            return candidate
    sys.exit(f"{source} contains neither semanode/ nor python/semanode/")


def measure(contender: Contender, workload: Workload, seconds: float) -> Sample:
    arguments = [contender.service, f"127.0.0.1:{contender.port}", workload.model, workload.workers, seconds]
    environment = dict(ENVIRONMENT)
    if contender.package_path:
        environment["PYTHONPATH"] = str(contender.package_path)
    done = subprocess.run(
        [sys.executable, HERE / "measure.py", *map(str, arguments)],
        env=environment,
        capture_output=True,
        text=True,
        timeout=seconds + PATIENCE,
    )
    if done.returncode:
        sys.exit(f"{contender.title} failed with {workload.title}:\n{done.stderr}")
    return Sample(**json.loads(done.stdout))


def run_rounds(contenders: list[Contender], loads: list[Workload], rounds: int, seconds: float) -> Results:
    results: Results = {workload: {contender: [] for contender in contenders} for workload in loads}
    for number in range(rounds):
        print(f"round {number + 1} of {rounds}", file=sys.stderr)
        first = number % len(contenders)
        for workload in loads:
            for contender in contenders[first:] + contenders[:first]:
                results[workload][contender].append(measure(contender, workload, seconds))
    return results


def table(results: Results, current: Contender) -> Iterator[str]:
    yield "| Workload | Client | Cycles/s | Client CPU per cycle | Speed of current / this client (range) |"
    yield "| --- | --- | ---: | ---: | ---: |"
    for workload, by_contender in results.items():
        for contender, samples in by_contender.items():
            pairs = zip(by_contender[current], samples, strict=True)
            ratios = [ours.cycles_per_second / theirs.cycles_per_second for ours, theirs in pairs]
            cells = (
                workload.title,
                contender.title,
                f"{median(s.cycles_per_second for s in samples):,.0f}",
                f"{median(s.cpu_per_cycle for s in samples) * 1e6:,.0f} µs",
                "" if contender == current else f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
            )
            yield f"| {' | '.join(cells)} |"


def describe_setup(rounds: int, seconds: float) -> str:
    import redis

    server = subprocess.check_output(["redis-server", "--version"], text=True).partition("v=")[2].split()[0]
    return (
        f"Python {platform.python_version()}, redis-py {redis.__version__}, {os.cpu_count()} CPUs.\n"
        f"One Sema node and one Redis {server} with `appendfsync always`, both on loopback.\n"
        "A cycle is one acquire and one release. Each worker has its own lock.\n"
        f"Medians of {rounds} rounds of {seconds:g} s. Ratios compare measurements of the same round.\n"
    )


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--baseline", type=Path, help="directory or archive with another version of the package")
    parser.add_argument("--semanode", type=Path, help="binary of the node (default: built from this checkout)")
    parser.add_argument("--data-dir", type=Path, help="directory on the disk to use (default: the temporary directory)")
    parser.add_argument("--rounds", type=int, default=4, help="number of rounds (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=1.5, help="length of a measurement (default: %(default)s)")
    parser.add_argument("--processes", type=int, default=16, help="number of processes (default: %(default)s)")
    parser.add_argument("--threads", type=int, default=64, help="number of threads (default: %(default)s)")
    parser.add_argument("--tasks", type=int, default=1000, help="number of asyncio tasks (default: %(default)s)")
    arguments = parser.parse_args()
    if min(arguments.rounds, arguments.processes, arguments.threads, arguments.tasks) < 1:
        parser.error("--rounds, --processes, --threads and --tasks must be at least 1")
    if not shutil.which("redis-server"):
        parser.error("redis-server is not installed")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    setup = describe_setup(arguments.rounds, arguments.seconds)
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < OPEN_FILES:
        limit = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))

    with tempfile.TemporaryDirectory(prefix="sema-bench-", dir=arguments.data_dir) as temporary:
        directory = Path(temporary).resolve()
        baseline = find_package(arguments.baseline, directory) if arguments.baseline else None
        semanode = arguments.semanode.resolve() if arguments.semanode else build_semanode(directory)
        with servers(semanode, directory) as (sema_port, redis_port):
            current = Contender("current", "sema", sema_port, HERE.parent)
            contenders = [current, Contender("redis-py", "redis", redis_port)]
            if baseline:
                contenders.insert(1, Contender("baseline", "sema", sema_port, baseline))
            loads = workloads(arguments.processes, arguments.threads, arguments.tasks)
            results = run_rounds(contenders, loads, arguments.rounds, arguments.seconds)
    print(setup, *table(results, current), sep="\n")


if __name__ == "__main__":
    main()
