"""Lets the copies of a client in one process share their client IDs.

A pool's worker unpickles a client for each task, and the cluster remembers each client ID for hours. Copies therefore
take their idempotency keys from one `Attempts`, as the threads of one client do. It never returns a key twice, so the
copies remain separate callers.
"""

import hashlib
import inspect
import weakref
from collections.abc import Hashable
from dataclasses import replace
from functools import lru_cache

from semanode._attempts import Attempts
from semanode._runtime import _process
from semanode._settings import Settings

MAX_SETTINGS = 64
"""After an eviction, existing copies keep their client IDs, and later ones take new IDs."""


def attempts_for(settings: Settings) -> Attempts:
    """Return the attempts of this process's copies that have these settings, including the credentials."""
    token_key: Hashable = None
    if inspect.isfunction(settings.token):
        token_key = weakref.ref(settings.token)  # its closure may contain a secret
    elif callable(settings.token):  # the identity may depend on the object's state, which cannot be compared
        return Attempts()
    elif settings.token:
        token_key = hashlib.sha256(settings.token.encode()).digest()

    # Users sometimes pass the token itself as the file.
    file_key = hashlib.sha256(str(settings.token_file).encode(errors="surrogatepass")).digest()
    without_secrets = replace(settings, token=None, token_file=None)
    return _shared(_process.current(), (without_secrets, token_key, file_key))


@lru_cache(maxsize=MAX_SETTINGS)
def _shared(process: _process.Process, settings_key: Hashable) -> Attempts:
    """A forked child needs its own entry. With its parent's, both could send the same key and receive the same grant."""
    return Attempts()
