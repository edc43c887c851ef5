"""A gunicorn configuration that marks each worker once it has loaded the application."""

from pathlib import Path


def post_worker_init(worker):
    Path(f"{worker.pid}.ready").touch()
