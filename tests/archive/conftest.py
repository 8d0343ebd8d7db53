"""Locations for backups: a local directory, and a real S3 server on loopback."""

from __future__ import annotations

import http.client
import os
import subprocess
from contextlib import closing, suppress

import pytest

from cluster.local.ports import free_ports
from tests.archive import shop
from tests.archive.stand_in import serving
from tests.support.waiting import wait_until

KEY, SECRET = "testkey", "testsecret"


@pytest.fixture(autouse=True)
def isolated(monkeypatch, tmp_path):
    """Keep this machine's cloud settings, proxies and configuration away from every client."""
    for name in os.environ:
        if name.startswith(("AWS_", "AZURE_", "GOOGLE_")) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    # obstore has no switch for its metadata look-ups, so they are pointed at a closed local port.
    (closed,) = free_ports(1)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_METADATA_ENDPOINT", f"http://127.0.0.1:{closed}")
    monkeypatch.setenv("AZURE_MSI_ENDPOINT", f"http://127.0.0.1:{closed}")
    monkeypatch.setenv("GCE_METADATA_HOST", f"127.0.0.1:{closed}")
    monkeypatch.setenv("GCE_METADATA_IP", f"127.0.0.1:{closed}")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    shop.calls.clear()


@pytest.fixture
def url(tmp_path):
    """A local directory for a backup, behind a link that `outage` can swap."""
    (tmp_path / "objects").mkdir()
    (tmp_path / "backup").symlink_to(tmp_path / "objects")
    return tmp_path / "backup"


@pytest.fixture
def credentials(tmp_path):
    path = tmp_path / "credentials.toml"
    path.write_text(f'access_key_id = "{KEY}"\nsecret_access_key = "{SECRET}"\n')
    return path


@pytest.fixture
def server():
    """A stand-in for an object store."""
    with serving() as server:
        yield server


@pytest.fixture(scope="session")
def s3_endpoint(tmp_path_factory):
    """The URL of MinIO, or else of moto, with a bucket named "backups"."""
    program = os.environ.get("S3_SERVER")
    if not program:
        pytest.skip("`.ci/run s3` runs it, with minio or moto_server named in S3_SERVER")
    (port,) = free_ports(1)
    home = tmp_path_factory.mktemp("s3")
    variables = {"PATH": os.environ["PATH"], "HOME": str(home)}
    if os.path.basename(program) == "minio":
        (home / "data/backups").mkdir(parents=True)
        command = [program, "server", home / "data", "--address", f"127.0.0.1:{port}"]
        variables |= {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET}
        variables |= dict.fromkeys(
            ("MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"), "off"
        )
        ready = "GET", "/minio/health/cluster"
    else:
        command = [program, "-H", "127.0.0.1", "-p", str(port)]
        variables["AWS_EC2_METADATA_DISABLED"] = "true"
        ready = "PUT", "/backups"
    log = home / "server.log"
    with (
        log.open("wb") as out,
        subprocess.Popen(command, env=variables, stdout=out, stderr=out) as server,
    ):
        try:
            wait_until(
                lambda: _succeeds(port, *ready), every_s=0.05, process=server, details=log.read_text
            )
            yield f"http://127.0.0.1:{port}"
        finally:
            server.kill()


def _succeeds(port, method, path):
    with suppress(OSError), closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        connection.request(method, path)
        return connection.getresponse().status == 200
    return False
