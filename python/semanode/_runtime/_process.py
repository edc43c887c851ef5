"""Identifies the current process, so that a forked child never uses its parent's thread, connections or locks."""

import os
import sys

Process = tuple[int, int]

_forks = 0


def current() -> Process:
    """Return a value that differs from that of every ancestor.

    The process ID detects a fork from C, which runs no Python hooks. The counter detects a reused process ID.
    """
    return os.getpid(), _forks


def is_uwsgi_master() -> bool:
    """Report whether uWSGI is going to fork workers from this process."""
    worker_id = getattr(sys.modules.get("uwsgi"), "worker_id", None)
    return worker_id is not None and worker_id() == 0


def _count_fork() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_count_fork)
