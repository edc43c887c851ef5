"""A build backend (PEP 517 and 660) that uses only the standard library, so that pip needs no package index.

Builds are reproducible. This file must also run on unsupported versions of Python, because pip needs the metadata
to report that the version is too old.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import io
import re
import tarfile
import zipfile
from pathlib import Path

HERE = Path(__file__).parent
# The strings of [project], the first table. tomllib needs Python 3.11.
PROJECT = dict(re.findall(r'^(\S+) = "(.*)"$', (HERE / "pyproject.toml").read_text("utf-8").split("\n\n")[0], re.M))
NAME = f"{PROJECT['name']}-{PROJECT['version']}"
# The release build adds this file, and the license field of [project].
LICENSES = {file.name: file.read_bytes() for file in HERE.glob("LICENSE")}
FIELDS = {
    "Metadata-Version": "2.4",
    "Name": PROJECT["name"],
    "Version": PROJECT["version"],
    "Summary": PROJECT["description"],
    "Project-URL": f"Homepage, {PROJECT['urls.Homepage']}",
    "License-Expression": PROJECT.get("license"),
    "License-File": "LICENSE" if LICENSES else None,
    "Requires-Python": PROJECT["requires-python"],
    "Description-Content-Type": "text/markdown",
}
HEADER = "".join(f"{name}: {value}\n" for name, value in FIELDS.items() if value)
METADATA = f"{HEADER}\n".encode() + (HERE / PROJECT["readme"]).read_bytes()
WHEEL = b"Wheel-Version: 1.0\nGenerator: semanode\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Write the package as a wheel, and return its name."""
    return _write_wheel(wheel_directory, _package())


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Write a wheel that refers to this directory, so that edits take effect without a new install."""
    return _write_wheel(wheel_directory, {"semanode.pth": f"{HERE}\n".encode()})


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Write the source distribution, and return its name."""
    files = {"PKG-INFO": METADATA, **LICENSES, **_package()}
    for name in ("build_backend.py", "pyproject.toml", PROJECT["readme"]):
        files[name] = (HERE / name).read_bytes()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, content in sorted(files.items()):
            member = tarfile.TarInfo(f"{NAME}/{name}")  # owned by root, dated 1970
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    archive = Path(sdist_directory, f"{NAME}.tar.gz")
    archive.write_bytes(gzip.compress(packed.getvalue(), mtime=0))
    return archive.name


def _package() -> dict[str, bytes]:
    sources = [*HERE.glob("semanode/**/*.py"), HERE / "semanode/py.typed"]
    return {file.relative_to(HERE).as_posix(): file.read_bytes() for file in sources}


def _write_wheel(directory: str, files: dict[str, bytes]) -> str:
    about = f"{NAME}.dist-info"
    files = {**dict(sorted(files.items())), f"{about}/METADATA": METADATA, f"{about}/WHEEL": WHEEL}
    files.update({f"{about}/licenses/{name}": text for name, text in LICENSES.items()})
    record = [f"{name},sha256={_digest(content)},{len(content)}\n" for name, content in files.items()]
    files[f"{about}/RECORD"] = "".join([*record, f"{about}/RECORD,,\n"]).encode()
    wheel = Path(directory, f"{NAME}-py3-none-any.whl")
    with zipfile.ZipFile(wheel, "w") as archive:  # uncompressed, because versions of zlib differ
        for name, content in files.items():
            member = zipfile.ZipInfo(name)  # dated 1980
            member.external_attr = 0o100644 << 16
            archive.writestr(member, content)
    return wheel.name


def _digest(content: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
