"""Gives each application its own node and database. The CI steps web and web-chaos set the required variables."""

import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from urllib.parse import urlsplit

import psycopg
import pytest

from harness import APPLICATIONS, EXAMPLES, Application, Database, environment


def required(variable: str) -> str:
    return os.environ.get(variable) or pytest.skip(f"{variable} is not set: run .ci/run web")


@pytest.fixture(scope="session")
def binary() -> str:
    return required("SEMANODE")


@pytest.fixture(
    scope="module", params=[pytest.param(name, marks=pytest.mark.xdist_group(name)) for name in APPLICATIONS]
)
def application(request: pytest.FixtureRequest) -> Application:
    return APPLICATIONS[request.param]


@pytest.fixture(scope="module")
def endpoint(binary: str, application: Application) -> Iterator[str]:
    command = [binary, "dev", "--nodes", "1", "--port", "0"]
    with subprocess.Popen(command, env=environment(""), stdout=subprocess.PIPE, text=True) as node:
        try:
            assert node.stdout
            yield next(found[1] for line in node.stdout if (found := re.search(r"n1 +(127\.0\.0\.1:\d+)", line)))
        finally:
            node.terminate()
            node.communicate()


@pytest.fixture(scope="module")
def database(application: Application) -> Iterator[Database]:
    """A new database, whose tables are created as the manual describes."""
    server_url = required("SEMA_TEST_POSTGRES")
    name = f"web_{uuid.uuid4().hex}"
    with psycopg.connect(server_url, autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name}")
        database = Database(urlsplit(server_url)._replace(path=name).geturl())
        try:
            if application.directory.name == "django":
                migrate = [sys.executable, "-m", "django", "migrate", "--verbosity", "0"]
                subprocess.run(migrate, cwd=application.directory, env=environment(database.url), check=True)
            else:
                database.connection.execute((EXAMPLES / "schema.sql").read_bytes())
            yield database
        finally:
            database.connection.close()
            admin.execute(f"DROP DATABASE {name} WITH (FORCE)")
