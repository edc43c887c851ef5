"""Matches a host with the names in a certificate. A match is one that either Go or OpenSSL would accept.

OpenSSL alone rejects a trailing dot, and wildcards such as `*.internal` or with an underscore.
"""

import re
from collections.abc import Mapping
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Any

Certificate = Mapping[str, Any]
"""A verified certificate, as `ssl.SSLSocket.getpeercert` returns it."""

_HOST_NAME = re.compile(r"[\w-]+(\.[\w-]+)*", re.ASCII)
_STRICT_WILDCARD_HOST = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+){2,}")


def host_of(server_name: str) -> str:
    """Remove the port and the brackets that a server name may have."""
    if bracketed := re.fullmatch(r"\[(.+)\](:\d+)?", server_name):
        return bracketed[1]
    if with_port := re.fullmatch(r"([^:]+):\d+", server_name):
        return with_port[1]
    return server_name


def is_valid_for(certificate: Certificate, host: str) -> bool:
    """Report whether a certificate covers a host name or an IP address."""
    address = _address(host)
    if address is not None:
        return any(_address(text) == address for text in _alternative_names(certificate, "IP Address"))
    name = host.encode("idna").decode().lower()
    if patterns := _alternative_names(certificate, "DNS"):
        return any(_matches(pattern.lower(), name) for pattern in patterns if pattern.isascii())
    return any(_matches_common_name(text.lower(), name) for text in _common_names(certificate) if text.isascii())


def _matches(pattern: str, name: str) -> bool:
    """Apply Go's rule, which accepts everything that OpenSSL's does."""
    if pattern == name:
        return True
    name = name.removesuffix(".")
    if not _HOST_NAME.fullmatch(name):
        return False
    _, _, domain = name.partition(".")
    matches_wildcard = bool(domain) and pattern == f"*.{domain}"
    return pattern == name or matches_wildcard


def _matches_common_name(pattern: str, name: str) -> bool:
    """Apply OpenSSL's rule, because Go ignores the common name."""
    if _STRICT_WILDCARD_HOST.fullmatch(name):
        return _matches(pattern, name)
    return pattern == name


def _address(text: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(text.strip())
    except ValueError:
        return None
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        return address.ipv4_mapped
    return address


def _alternative_names(certificate: Certificate, kind: str) -> list[str]:
    return [value for its_kind, value in certificate.get("subjectAltName", ()) if its_kind == kind]


def _common_names(certificate: Certificate) -> list[str]:
    names = []
    for part in certificate.get("subject", ()):
        names += [value for attribute, value in part if attribute == "commonName"]
    return names
