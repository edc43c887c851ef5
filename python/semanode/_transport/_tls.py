"""TLS connections. With an explicit CA, they accept the chains and names that the Go client accepts.

Without one, Python's default rules and the system's CAs apply.
"""

import asyncio
import math
import os
import re
import socket
import ssl
import stat
import sys
import time
from functools import partial
from typing import Any, NamedTuple

from semanode._credentials import Path, Watched, decode_text, read_file
from semanode._errors import InvalidRequest
from semanode._transport import _host_names

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")
_MISSING_NEWLINE = re.compile(r"^-----END CERTIFICATE-----(?=-----BEGIN )", re.MULTILINE)  # between joined files
_real_time = partial(time.time)  # libraries that freeze time do not replace this


class TLS:
    """The TLS settings of a client. Each new connection uses the current contents of the files."""

    def __init__(self, ca: Path | None, cert: Path | None, key: Path | None) -> None:
        self._has_ca = ca is not None
        files = {name: path for name, path in (("ca", ca), ("cert", cert), ("key", key)) if path is not None}
        try:
            self._loaded = Watched("TLS files", list(files.values()), partial(_load, ca, cert, key))
        except (OSError, ValueError) as err:
            names = ", ".join(f"{name} {path}" for name, path in files.items())
            raise InvalidRequest(f"cannot load the TLS files ({names}): {_describe(err)}") from err

    def _context(self) -> ssl.SSLContext:
        if self._loaded().valid_until < _real_time():
            self._loaded.invalidate()
        return self._loaded().context

    def wrap(self, sock: socket.socket, server_name: str) -> ssl.SSLSocket:
        """Perform the handshake on the calling thread."""
        secure = self._context().wrap_socket(sock, server_hostname=self._indicated(server_name))
        try:
            self._check_name(secure, server_name)
        except BaseException:
            secure.close()
            raise
        return secure

    async def open(
        self, sock: socket.socket, server_name: str, limit: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Perform the handshake, and return the streams of the connection. `limit` is that of the reader."""
        reader, writer = await asyncio.open_connection(
            sock=sock, ssl=self._context(), server_hostname=self._indicated(server_name), limit=limit
        )
        try:
            self._check_name(writer.get_extra_info("ssl_object"), server_name)
        except BaseException:
            writer.transport.abort()
            raise
        return reader, writer

    def _indicated(self, server_name: str) -> str:
        """Return the name for the handshake. Without an explicit CA, OpenSSL also verifies it."""
        if self._has_ca:
            return _host_names.host_of(server_name).removesuffix(".")
        return server_name

    def _check_name(self, connection: ssl.SSLSocket | ssl.SSLObject | None, server_name: str) -> None:
        if not self._has_ca:
            return
        if connection is None:  # asyncio has already dropped it
            raise ConnectionError("connection closed after the TLS handshake")
        if not _host_names.is_valid_for(connection.getpeercert() or {}, _host_names.host_of(server_name)):
            message = f"certificate is not valid for {server_name!r}"
            error = ssl.SSLCertVerificationError(message)
            error.verify_message = message
            raise error


class _Loaded(NamedTuple):
    context: ssl.SSLContext
    valid_until: float
    """When the next intermediate in the CA file expires, so that `_trusting` has to leave it out."""


def _load(ca: Path | None, cert: Path | None, key: Path | None) -> _Loaded:
    now = _real_time()
    valid_until = math.inf
    if ca is None:
        context = ssl.create_default_context()
    else:
        context = _trusting(ca, now)
        valid_until = min((end for end in _intermediates(context).values() if end >= now), default=math.inf)
    context.set_alpn_protocols(["http/1.1"])
    if cert is not None:
        _check_size("cert", cert)
        _check_size("key", key or cert)
        context.load_cert_chain(cert, key, password="")  # otherwise OpenSSL would prompt on the terminal
    return _Loaded(context, valid_until)


def _check_size(name: str, path: Path) -> None:
    """Raise if a file is too large. OpenSSL loads a client's certificate only from a path, and reads without limit."""
    can_be_read_twice = not stat.S_ISFIFO(os.stat(path).st_mode)
    if can_be_read_twice:
        read_file(name, path)


def _trusting(ca: Path, now: float) -> ssl.SSLContext:
    """Return a context that trusts only the certificates in a file."""
    text = decode_text(read_file("ca", ca))
    if "-----BEGIN TRUSTED CERTIFICATE-----" in text:  # OpenSSL reads this format only from a file
        return _new_context(cafile=ca)

    pem = re.sub(r"\r\n?", "\n", text)
    pem = _MISSING_NEWLINE.sub("\\g<0>\n", pem)
    if "-----BEGIN " not in pem:
        raise ValueError("ca contains no PEM certificate")
    context = _new_context(cadata=pem)

    # OpenSSL would prefer an expired intermediate of the file to the renewed one that the node sends.
    expired = {der for der, end in _intermediates(context).items() if end < now}
    only_expired = len(expired) == context.cert_store_stats()["x509"]
    if not expired or only_expired:
        return context

    def unless_expired(block: re.Match[str]) -> str:
        return "" if ssl.PEM_cert_to_DER_cert(block[0]) in expired else block[0]

    return _new_context(cadata=_CERTIFICATE.sub(unless_expired, pem))


def _new_context(*, cafile: Path | None = None, cadata: str | None = None) -> ssl.SSLContext:
    """Return a context of the standard library that verifies chains against the given CAs, but checks no names.

    truststore replaces `ssl.SSLContext` with a subclass that also trusts the system's CAs, on every platform.
    """
    standard: Any = next(base for base in ssl.SSLContext.__mro__ if base.__module__ == "ssl")
    context: ssl.SSLContext = standard(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cafile=cafile, cadata=cadata)
    context.check_hostname = False  # TLS._check_name replaces it

    flags = context.verify_flags
    flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # the CA may be an intermediate
    flags &= ~ssl.VERIFY_X509_STRICT  # it rejects the CA of a plain "openssl req -x509"
    standard.__base__.verify_flags.__set__(context, flags)  # the setter of a replaced class calls itself forever

    key_log = os.environ.get("SSLKEYLOGFILE")
    if key_log and not sys.flags.ignore_environment:  # as in ssl.create_default_context
        context.keylog_filename = key_log
    return context


def _intermediates(context: ssl.SSLContext) -> dict[bytes, float]:
    """Return the trusted CA certificates that are not roots, each with the end of its validity."""
    ends = {}
    for fields, der in zip(context.get_ca_certs(), context.get_ca_certs(binary_form=True), strict=True):
        if fields["subject"] != fields["issuer"]:
            ends[der] = float(ssl.cert_time_to_seconds(str(fields["notAfter"])))
    return ends


def _describe(err: Exception) -> str:
    if isinstance(err, FileNotFoundError | PermissionError):
        return os.strerror(err.errno or 0).lower()
    return str(err)
