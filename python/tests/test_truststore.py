"""With an explicit CA, a client accepts the same certificates whether or not truststore has patched `ssl`."""

import asyncio
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from nodes import Nodes
from support import PATIENCE, output_of

from semanode._transport._tls import TLS

truststore = pytest.importorskip("truststore")

HOST = "node.sema"
CONFIG = f"""
[ca]
default_ca = issuer
[issuer]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
policy = policy
[policy]
commonName = supplied
[authority]
basicConstraints = critical, CA:true
[node]
subjectAltName = DNS:{HOST}
"""


@pytest.fixture(scope="module")
def pki(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory of certificates. Each has the key of its subject, in SUBJECT.key."""
    if not shutil.which("openssl"):
        pytest.skip("openssl is not installed")
    directory = tmp_path_factory.mktemp("pki")
    (directory / "config").write_text(CONFIG)
    (directory / "index").touch()

    def openssl(arguments: str) -> None:
        subprocess.run(["openssl", *arguments.split()], cwd=directory, check=True)

    def issue(file: str, subject: str, issuer: str, until: int = 2099) -> None:
        signer = "-selfsign" if subject == issuer else f"-cert {issuer}"
        extensions = "node" if subject == "node" else "authority"
        openssl(
            f"ca -batch -notext -config config -in {subject}.csr -out {file} {signer} -keyfile {issuer}.key "
            f"-extensions {extensions} -startdate 20000101000000Z -enddate {until}0101000000Z"
        )

    for subject in "root", "system", "intermediate", "node":
        key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {subject}.key"
        openssl(f"req -new {key} -subj /CN={subject} -out {subject}.csr")
    issue("root", "root", "root")
    issue("system", "system", "system")
    issue("intermediate", "intermediate", "root")
    issue("expired-intermediate", "intermediate", "root", until=2001)
    issue("node", "node", "intermediate")
    issue("expired-node", "node", "intermediate", until=2001)
    issue("public-node", "node", "system")
    openssl("x509 -in root -trustout -out trusted-root")
    return directory


@pytest.fixture(autouse=True)
def restore_ssl() -> Iterator[None]:
    yield
    truststore.extract_from_ssl()


def bundle(pki: Path, names: str) -> Path:
    file = pki / f"{names}.pem"
    file.write_text("".join((pki / name).read_text() for name in names.split()))
    return file


def handshake(server: ssl.SSLContext, tls: TLS, host: str, blocking: bool) -> str:
    """Return "accepted", or why the client has rejected the server."""
    near, far = socket.socketpair()
    near.settimeout(PATIENCE)
    far.settimeout(PATIENCE)

    def serve() -> None:
        with suppress(OSError), server.wrap_socket(far, server_side=True) as connection:
            connection.recv(1)

    async def connect() -> None:
        _, writer = await tls.open(near, host, limit=1024)
        writer.transport.abort()

    with ThreadPoolExecutor(1) as thread, near:
        thread.submit(serve)
        try:
            if blocking:
                tls.wrap(near, host).close()
            else:
                asyncio.run(connect())
        except ssl.SSLCertVerificationError as error:
            return error.verify_message
    return "accepted"


@pytest.mark.parametrize("injected", [False, True], ids=["plain", "truststore"])
@pytest.mark.parametrize(
    ("ca", "chain", "host", "expected"),
    [
        ("root", "node intermediate", HOST, "accepted"),
        ("trusted-root", "node intermediate", HOST, "accepted"),
        ("intermediate", "node", HOST, "accepted"),
        ("root expired-intermediate", "node intermediate", HOST, "accepted"),
        ("root", "node intermediate", "other.sema", "not valid for"),
        ("root", "node intermediate", "127.0.0.1", "not valid for"),
        ("root", "node", HOST, "issuer"),
        ("root", "expired-node intermediate", HOST, "expired"),
        ("root", "node expired-intermediate", HOST, "expired"),
        ("expired-intermediate", "node", HOST, "expired"),
        ("root expired-intermediate", "node", HOST, "issuer"),
        ("system", "public-node", HOST, "accepted"),
        ("root", "public-node", HOST, "issuer"),
        ("trusted-root", "public-node", HOST, "issuer"),
        ("root expired-intermediate", "public-node", HOST, "issuer"),
    ],
)
def test_only_the_given_ca_is_trusted(
    pki: Path, monkeypatch: pytest.MonkeyPatch, injected: bool, ca: str, chain: str, host: str, expected: str
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(pki / "system"))
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(bundle(pki, chain), pki / "node.key")
    if injected:
        truststore.inject_into_ssl()
    tls = TLS(bundle(pki, ca), None, None)
    assert expected in handshake(server, tls, host, blocking=True)
    assert expected in handshake(server, tls, host, blocking=False)


def test_truststore_verifies_if_no_ca_is_given() -> None:
    truststore.inject_into_ssl()
    assert isinstance(TLS(None, None, None)._context(), truststore.SSLContext)


def test_key_log_variable_applies(pki: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSLKEYLOGFILE", str(pki / "keys"))
    assert TLS(pki / "root", None, None)._context().keylog_filename == str(pki / "keys")


def test_lock_works_if_truststore_precedes_the_import(tls_cluster: Nodes, name: str) -> None:
    script = f"""
    with semanode.Client({tls_cluster.endpoints}, **{tls_cluster.tls}) as client, client.lock(name):
        print(client.get(name).result().holding)
    """
    assert output_of(script, name=name, prelude="import truststore; truststore.inject_into_ssl()") == "1"
