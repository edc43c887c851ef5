"""Parses node addresses. It accepts every form that the `semanode` command accepts, and URLs of proxies."""

from __future__ import annotations

import re
import socket
from dataclasses import dataclass
from ipaddress import ip_address

from semanode._errors import InvalidRequest

DEFAULT_PORT = 7362

_SCHEMES = {
    "": None,
    "dns": None,
    "http": False,
    "https": True,
    "grpc": False,
    "grpcs": True,
    "tcp": False,
    "tls": True,
}
"""Whether each scheme selects TLS."""
_URL_PORTS = {"http": 80, "https": 443}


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
        scheme, found, rest = text.strip().partition("://")
        scheme, rest = (scheme.lower(), rest.removeprefix("/")) if found else ("", scheme)
        authority, slash, path = rest.partition("/")
        host, port = _split(authority)
        if scheme not in _SCHEMES or not re.fullmatch(r"[\w.~%+/-]*", path, re.ASCII):
            raise ValueError
        number = _URL_PORTS.get(scheme, DEFAULT_PORT) if port is None else _port(port)
    except (ValueError, OSError):
        raise InvalidRequest(f"invalid endpoint {text!r}: use HOST, HOST:PORT or https://HOST:PORT/PATH") from None
    name, percent, zone = host.partition("%")
    host = {"": "127.0.0.1", "localhost.": "localhost"}.get(name.lower(), name.lower()) + percent + zone
    return Endpoint(host, number, _SCHEMES[scheme], (slash + path).rstrip("/"))


def _split(authority: str) -> tuple[str, str | None]:
    if bracketed := re.fullmatch(r"\[([^]]+)\](?::(.*))?", authority):
        host, port = bracketed[1], bracketed[2]
    elif authority.count(":") > 1:
        # Without brackets, the last group of an IPv6 address is the port if it can hardly be anything else.
        host, _, port = authority.rpartition(":")
        if (
            not is_ip_address(host)
            or is_ip_address(authority)
            and not re.fullmatch("[0-9]{4}", port)
            and "%" not in host
        ):
            host, port = authority, None
    elif ":" in authority:
        host, _, port = authority.partition(":")
    elif authority and not authority.isdecimal():
        host, port = authority, None
    else:
        raise ValueError
    if re.search(r"""[\s\\?#\[\]"'=,;*]""", host) or not host.isprintable() or ":" in host and not is_ip_address(host):
        raise ValueError
    return host, port


def _port(text: str) -> int:
    number = int(text) if text.isdecimal() else socket.getservbyname(text.lower(), "tcp")
    if not 0 < number < 65536:
        raise ValueError
    return number
