"""A WSGI application that runs the operation described by the query string."""

import json
import os
import sys
from urllib.parse import unquote

import operations


def mark_ready():
    operations.publish(f"{os.getpid()}.ready", "")


if uwsgi := sys.modules.get("uwsgi"):  # gunicorn_hooks.py does the same for gunicorn
    if uwsgi.worker_id():
        mark_ready()
    else:
        uwsgi.post_fork_hook = mark_ready


def application(environ, start_response):
    body = json.dumps(operations.run(json.loads(unquote(environ["QUERY_STRING"])))).encode()
    start_response("200 OK", [("Content-Type", "application/json"), ("Content-Length", str(len(body)))])
    return [body]
