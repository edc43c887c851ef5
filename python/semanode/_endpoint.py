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
_HOST_ALIASES = {"": "127.0.0.1", "localhost.": "localhost"}
_INVALID_IN_HOST = re.compile(r"""[\s\\?#\[\]"'=,;*]""")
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
        scheme, rest = _split_scheme(text.strip())
        authority, slash, path = rest.partition("/")
        host, port = _split_port(authority)
        if scheme not in _SCHEMES or not _is_valid_host(host) or not _PATH.fullmatch(path):
            raise ValueError
        number = _URL_PORTS.get(scheme, DEFAULT_PORT) if port is None else _port(port)
    except (ValueError, OSError):
        raise InvalidRequest(f"invalid endpoint {text!r}: use HOST, HOST:PORT or https://HOST:PORT/PATH") from None
    return Endpoint(_normalize(host), number, _SCHEMES[scheme], (slash + path).rstrip("/"))


def _split_scheme(text: str) -> tuple[str, str]:
    scheme, separator, rest = text.partition("://")
    if not separator:
        return "", text
    return scheme.lower(), rest.removeprefix("/")


def _split_port(authority: str) -> tuple[str, str | None]:
    if bracketed := re.fullmatch(r"\[([^]]+)\](?::(.*))?", authority):
        return bracketed[1], bracketed[2]
    if authority.count(":") > 1:
        return _split_ipv6(authority)
    if ":" in authority:
        host, _, port = authority.partition(":")
        return host, port
    if not authority or authority.isdecimal():
        raise ValueError
    return authority, None


def _split_ipv6(authority: str) -> tuple[str, str | None]:
    """Split an IPv6 address without brackets. Its last group is the port if it can hardly be anything else."""
    host, _, last = authority.rpartition(":")
    looks_like_port = not is_ip_address(authority) or re.fullmatch("[0-9]{4}", last) or "%" in host
    if is_ip_address(host) and looks_like_port:
        return host, last
    return authority, None


def _is_valid_host(host: str) -> bool:
    if _INVALID_IN_HOST.search(host) or not host.isprintable():
        return False
    return ":" not in host or is_ip_address(host)


def _normalize(host: str) -> str:
    name, percent, zone = host.partition("%")
    name = name.lower()
    return _HOST_ALIASES.get(name, name) + percent + zone


def _port(text: str) -> int:
    number = int(text) if text.isdecimal() else socket.getservbyname(text.lower(), "tcp")
    if not 0 < number < 65536:
        raise ValueError
    return number
