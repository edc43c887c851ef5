"""The connection settings of a client. Arguments take precedence over the variables of the `semanode` command."""

import logging
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from semanode import _access_token, _credentials, _endpoint
from semanode._credentials import Path
from semanode._endpoint import Endpoint
from semanode._errors import InvalidRequest
from semanode._secret import hide


@dataclass(frozen=True, slots=True)
class Settings:
    """Plain data, so that a client can be pickled. Paths are absolute."""

    endpoints: tuple[Endpoint, ...]
    ca: str | None = None
    cert: str | None = None
    key: str | None = None
    server_name: str | None = None
    token: str | Callable[[], str] | None = field(default=None, repr=False)
    token_file: str | None = field(default=None, repr=False)

    def __deepcopy__(self, memo: object) -> Settings:
        return self


def read(
    endpoints: str | Sequence[str] | None = None,
    ca: Path | None = None,
    cert: Path | None = None,
    key: Path | None = None,
    token: str | Callable[[], str] | None = None,
    token_file: Path | None = None,
) -> Settings:
    """Combine the arguments of `Client` with the environment."""
    given = endpoints or _variable("SEMANODE_ENDPOINTS") or "127.0.0.1"
    if isinstance(given, str):
        given = [_unquote(part) for part in _unquote(given).replace(",", " ").split()]
    _reject_token("an endpoint", given)
    parsed = tuple(dict.fromkeys(map(_endpoint.parse, given)))
    if not parsed:
        raise InvalidRequest("no endpoint was given: pass the address of at least one node")
    plaintext = all(endpoint.tls is False for endpoint in parsed)
    server_name = None
    if endpoints is None or not plaintext:
        server_name = _variable("SEMANODE_TLS_SERVER_NAME")
        ca = ca or _variable("SEMANODE_TLS_CA")
        cert = cert or _variable("SEMANODE_TLS_CERT")
        key = key or _variable("SEMANODE_TLS_KEY")
    _reject_token("a TLS setting", [ca, cert, key, server_name])
    has_tls_files = ca or cert or key
    if plaintext and has_tls_files:
        raise InvalidRequest("ca, cert and key have no effect because all endpoints begin with http://: use https://")
    if key and not cert:
        raise InvalidRequest("key was given without its certificate: pass cert as well")
    if not token and not token_file:
        token_file = _variable("SEMANODE_TOKEN_FILE")
        token = _variable("SEMANODE_AUTH_TOKEN")
    if token_file or not token:
        token = None
    elif isinstance(token, str) or not callable(token):  # some proxies of a string are callable
        token = _credentials.check_token(hide(token))()
    uses_tls = has_tls_files or any(endpoint.tls for endpoint in parsed)
    if server_name and not uses_tls:
        logging.getLogger("semanode").warning(
            "connections are not encrypted, although SEMANODE_TLS_SERVER_NAME is set: use https:// endpoints"
        )
    return Settings(parsed, _path(ca), _path(cert), _path(key), server_name, token, _path(token_file))


def _reject_token(setting: str, values: Sequence[object]) -> None:
    """Raise if a setting that reaches messages or a DNS server contains an access token."""
    if any(_access_token.occurs_in(str(value)) for value in values):
        raise InvalidRequest(f"{setting} contains an access token: pass it as token, or its path as token_file")


def _variable(name: str) -> str | None:
    return _unquote(os.environ.get(name, "")) or None


def _unquote(value: str) -> str:
    """Remove the spaces and quotes that remain when no shell reads a value, as with `docker run --env-file`."""
    return value.strip().strip("\"'").strip()


def _path(path: Path | None) -> str | None:
    """Expand ~, and make the path independent of the working directory, which servers change."""
    if not path:
        return None
    if isinstance(path, str):
        path = path[:]  # resolves a lazy proxy
    expanded = os.fspath(path) if os.path.lexists(path) else os.path.expanduser(path)
    return expanded if os.path.isabs(expanded) else os.path.join(os.getcwd(), expanded)
