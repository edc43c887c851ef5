"""Parses node addresses.

The clients of all languages must agree on the results, and tests/conformance/endpoints.json has their common test cases.
"""

import re
from dataclasses import dataclass
from ipaddress import ip_address
from urllib.parse import urlsplit

from semanode._errors import InvalidRequest

DEFAULT_PORT = 7362

_SCHEMES = {"": None, "http": False, "https": True, "grpcs": True, "tls": True}
"""Whether each scheme selects TLS."""
_WEB_PORTS = {"http": 80, "https": 443}
"""The default ports of two schemes, which are also the only port names."""
_PORT_NAME = re.compile(r"([^/]*:)(https?)", re.IGNORECASE | re.ASCII)
_NAME = re.compile(r"[\w.-]+", re.ASCII)
_NUMERIC_SUFFIX = re.compile(r"(^|\.)\d+\.?$")
"""Some resolvers read a name with this suffix as an IPv4 address."""
_PATH = re.compile(r"[\w.~%+/-]*", re.ASCII)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The address of a node, or of a name or proxy that stands for several."""

    host: str
    port: int
    tls: bool | None
    """None if the address does not specify it."""
    path: str = ""
    """The prefix of all request paths, without a trailing slash."""

    def __str__(self) -> str:
        return f"{self.authority}{self.path}"

    @property
    def authority(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        try:
            return ip_address(self.host.partition("%")[0]).is_loopback
        except ValueError:
            return self.host == "localhost"


def is_ip_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def parse(text: str) -> Endpoint:
    """Parse [SCHEME://]HOST[:PORT][/PATH]. An empty host means this machine."""
    if "@" in text:  # the message must not repeat a password
        raise InvalidRequest("an endpoint contains @: remove the user name and password, which nodes do not use")
    try:
        return _from_url(_to_url(text.strip()))
    except ValueError:
        syntax = "use HOST, HOST:PORT or https://HOST:PORT/PATH, with an IPv6 address in brackets"
        raise InvalidRequest(f"invalid endpoint {text!r}: {syntax}") from None


def _to_url(text: str) -> str:
    if named := _PORT_NAME.fullmatch(text):
        text = f"{named[1]}{_WEB_PORTS[named[2].lower()]}"
    return text if "://" in text else "//" + text


def _from_url(text: str) -> Endpoint:
    url = urlsplit(text)
    host = url.hostname or "127.0.0.1"
    port = _WEB_PORTS.get(url.scheme, DEFAULT_PORT) if url.port is None else url.port
    # urlsplit ignores tabs, an empty port, and text around brackets.
    authority = r"\[[^]]+\](:\d+)?" if ":" in host else r"[\w.-]+(:\d+)?|:\d+"
    is_complete = re.fullmatch(authority, url.netloc) and not re.search(r"[\s?#]", text)
    is_supported = url.scheme in _SCHEMES and _PATH.fullmatch(url.path)
    if not is_complete or not is_supported or not _is_host(host) or port == 0:
        raise ValueError
    return Endpoint(host, port, _SCHEMES[url.scheme], url.path.rstrip("/"))


def _is_host(host: str) -> bool:
    is_name = _NAME.fullmatch(host) is not None and not _NUMERIC_SUFFIX.search(host)
    return is_name or is_ip_address(host)
