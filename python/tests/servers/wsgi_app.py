"""A WSGI application that runs the operation described by the query string."""

import json
from urllib.parse import unquote

import operations


def application(environ, start_response):
    body = json.dumps(operations.run(json.loads(unquote(environ["QUERY_STRING"])))).encode()
    start_response("200 OK", [("Content-Type", "application/json"), ("Content-Length", str(len(body)))])
    return [body]
