import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager

from django.http import HttpRequest, HttpResponse
from django.utils.deprecation import MiddlewareMixin

import semanode

TTL = float(os.environ.get("LOCK_TTL", "10"))
client = semanode.Client()


@contextmanager
def locked(*names: str) -> Iterator[semanode.Lock]:
    """Lock the names for a block whose writes are all fenced."""
    first, *others = set(names)
    with client.lock(first, also=others, ttl=TTL, wait=5, at_most=60) as lock:
        yield lock
        lock.mark_done()


class LockErrorMiddleware(MiddlewareMixin):
    def process_exception(self, request: HttpRequest, error: Exception) -> HttpResponse | None:
        if not isinstance(error, semanode.SemaError):
            return None
        logging.warning("%s: %s", request.path, error)
        status = 409 if isinstance(error, semanode.LockHeld) else 503
        return HttpResponse("Nothing was changed. Try again.", status=status)
