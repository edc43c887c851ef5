"""Child processes, the CPU load, and the decision whether the machine can take another test."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Collection, Iterator
from pathlib import Path

CPUS = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
CLEANUP_TIME = 5  # seconds in which an interrupted test can stop its servers

Process = subprocess.Popen[bytes]


def start(command: list[str], directory: Path, log: Path) -> Process:
    """Start a command in its own process group. The caller must pass the result to `stop`."""
    with log.open("ab") as output:
        return subprocess.Popen(
            command, cwd=directory, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0
        )


def stop(processes: Collection[Process], first: signal.Signals = signal.SIGINT) -> None:
    """Signal the groups of the processes, and then kill what remains of them."""
    for sent in (first, signal.SIGKILL):
        for process in processes:
            with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS raises the latter for a zombie
                os.killpg(process.pid, sent)
        deadline = time.monotonic() + CLEANUP_TIME
        for process in processes:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(max(0, deadline - time.monotonic()))


@contextlib.contextmanager
def cpu_load(loops: int) -> Iterator[None]:
    """Run busy loops, which also exit if this process is killed."""
    program = f"import os\nwhile os.getppid() == {os.getpid()}: sum(range(100_000))"
    with contextlib.ExitStack() as stack:
        for _ in range(loops):
            stack.callback(stop, [start([sys.executable, "-c", program], Path(), Path(os.devnull))], signal.SIGKILL)
        yield


class Admission:
    """Admits many tests that mostly wait, but only a few that compute, based on the number of runnable threads."""

    def __init__(self, loops: int, jobs: int) -> None:
        self._jobs, self._limit = jobs, loops + 2 * CPUS
        self._runnable = float(loops)  # a moving average

    def admit(self, running: int) -> bool:
        """Report whether one more test may start. Each call takes a sample, so call it at a steady rate."""
        self._runnable += (runnable_threads() - self._runnable) / 10
        if running >= self._jobs or (running >= CPUS and self._runnable >= self._limit):
            return False
        self._runnable += 1  # until the samples include the new process
        return True


def runnable_threads() -> float:
    if sys.platform == "linux":
        return int(Path("/proc/loadavg").read_text().split()[3].split("/")[0]) - 1
    return os.getloadavg()[0]
