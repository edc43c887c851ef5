"""Usage: measure.py {sema,redis} HOST:PORT {threads,tasks,processes} WORKERS SECONDS

Takes one measurement for `make bench` or compare.py and prints it as JSON. Threads and tasks share one client, and each
process has its own. Each worker acquires and releases a lock of its own in a loop, after one untimed cycle that opens
the connections. With --version, it prints the versions of Python and redis-py.
"""

import asyncio
import json
import multiprocessing
import platform
import sys
import threading
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import version
from typing import Any

TTL = 30

LockFactory = Callable[[str], Any]
"""Returns a lock for `with` or `async with`."""


def sema_locks(address: str) -> LockFactory:
    import semanode  # from PYTHONPATH, which selects the version

    client = semanode.Client(f"http://{address}")
    return lambda name: client.lock(name, timeout=TTL)


def redis_locks(address: str, workers: int, *, asynchronous: bool) -> LockFactory:
    import redis
    import redis.asyncio

    host, _, port = address.rpartition(":")
    client_class = redis.asyncio.Redis if asynchronous else redis.Redis
    client = client_class(host=host, port=int(port), max_connections=workers)  # beyond its limit, the pool raises
    return lambda name: client.lock(name, timeout=TTL)


class Stopwatch:
    """Measures elapsed time and the CPU time of all threads in this process."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.restart()

    def restart(self) -> None:
        self._start = time.perf_counter()
        self._cpu_start = time.process_time()

    def expired(self) -> bool:
        return time.perf_counter() - self._start >= self._seconds

    def result(self, cycles: int) -> dict[str, float]:
        elapsed = time.perf_counter() - self._start
        cpu = time.process_time() - self._cpu_start
        return {"cycles_per_second": cycles / elapsed, "cpu_per_cycle": cpu / cycles}


def run_threads(lock: LockFactory, names: list[str], seconds: float) -> dict[str, float]:
    stopwatch = Stopwatch(seconds)
    warmed_up = threading.Barrier(len(names), stopwatch.restart)

    def work(name: str) -> int:
        try:
            with lock(name):
                pass
        finally:  # The other threads must not wait forever for one that has failed.
            warmed_up.wait()
        cycles = 0
        while not cycles or not stopwatch.expired():
            with lock(name):
                cycles += 1
        return cycles

    with ThreadPoolExecutor(len(names)) as pool:
        return stopwatch.result(sum(pool.map(work, names)))


def run_processes(lock: LockFactory, names: list[str], seconds: float) -> dict[str, float]:
    context = multiprocessing.get_context("fork")
    warmed_up = context.Barrier(len(names))
    results = context.SimpleQueue()

    def work(name: str) -> None:
        try:
            with lock(name):
                pass
        finally:
            warmed_up.wait()
        stopwatch = Stopwatch(seconds)
        cycles = 0
        while not cycles or not stopwatch.expired():
            with lock(name):
                cycles += 1
        results.put(stopwatch.result(cycles))

    processes = [context.Process(target=work, args=(name,)) for name in names]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    if any(process.exitcode for process in processes):
        sys.exit("a worker process failed")
    samples = [results.get() for _ in processes]
    rate = sum(sample["cycles_per_second"] for sample in samples)
    cpu = sum(sample["cpu_per_cycle"] * sample["cycles_per_second"] for sample in samples)
    return {"cycles_per_second": rate, "cpu_per_cycle": cpu / rate}


async def run_tasks(lock: LockFactory, names: list[str], seconds: float) -> dict[str, float]:
    async def work(name: str, stopwatch: Stopwatch) -> int:
        cycles = 0
        while not cycles or not stopwatch.expired():
            async with lock(name):
                cycles += 1
        return cycles

    async def run(stopwatch: Stopwatch) -> dict[str, float]:
        return stopwatch.result(sum(await asyncio.gather(*(work(name, stopwatch) for name in names))))

    await run(Stopwatch(0))
    return await run(Stopwatch(seconds))


def main(service: str, address: str, model: str, workers: str, seconds: str) -> None:
    if service == "sema":
        lock = sema_locks(address)
    else:
        lock = redis_locks(address, int(workers), asynchronous=model == "tasks")
    prefix = uuid.uuid4().hex[:8]
    names = [f"{prefix}/{i}" for i in range(int(workers))]
    if model == "tasks":
        result = asyncio.run(run_tasks(lock, names, float(seconds)))
    elif model == "processes":
        result = run_processes(lock, names, float(seconds))
    else:
        result = run_threads(lock, names, float(seconds))
    print(json.dumps(result))


if __name__ == "__main__":
    if sys.argv[1:] == ["--version"]:
        print(f"Python {platform.python_version()} with redis-py {version('redis')}")
    else:
        main(*sys.argv[1:])
