"""The tests run with each library: on SQLite, or on the PostgreSQL of `.ci/run postgresql`."""

import asyncio
import os
import tempfile
from contextlib import closing, suppress
from pathlib import Path

import pytest

from tests.integrations.apps import FLAVOURS, HAS_POSTGRESQL, PostgreSQL, open_app


def pytest_collection_modifyitems(config, items):
    """On PostgreSQL, leave out the tests that need no database."""
    if HAS_POSTGRESQL:
        here = [one for one in items if one.path.parent == Path(__file__).parent]
        left_out = {one for one in here if "url" not in one.fixturenames}
        items[:] = [one for one in items if one not in left_out]


@pytest.fixture(scope="session")
def postgresql():
    if not HAS_POSTGRESQL:
        yield None
        return
    # Not pytest's directory: under root, the server runs as a user who cannot enter that.
    with (
        tempfile.TemporaryDirectory(prefix="fusee-postgresql-") as directory,
        closing(PostgreSQL(Path(directory), os.environ["POSTGRESQL_HOME"])) as server,
    ):
        asyncio.run(server.start())
        yield server


@pytest.fixture
def url(postgresql, tmp_path):
    """The URL of an empty database."""
    return f"sqlite:///{tmp_path}/app.db" if postgresql is None else postgresql.empty_database()


@pytest.fixture(params=FLAVOURS)
def app(request, url):
    with closing(open_app(request.param, url)) as opened:
        opened.create_tables()
        yield opened


@pytest.fixture(scope="session", autouse=True)
def pg8000_closes_its_buffer():
    """pg8000 leaves a broken connection's buffer open, and its finalizer warns in a later test."""
    if not HAS_POSTGRESQL:
        yield
        return
    from pg8000.core import CoreConnection

    close = CoreConnection.close

    def close_with_buffer(connection):
        buffer = connection._sock
        try:
            close(connection)
        finally:
            if buffer is not None:
                with suppress(OSError):
                    buffer.close()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(CoreConnection, "close", close_with_buffer)
        yield
