"""Conditional writes, on a local directory and as each cloud's client sends them."""

from __future__ import annotations

import os
import socket
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from obstore.store import S3Store

from fusee.archive.client_settings import StoreAddress
from fusee.archive.errors import ArchiveError, ArchiveUnavailable
from fusee.archive.objects import Objects, open_objects
from tests.archive.helpers import beside, fusee, open_engine, report_when
from tests.archive.shop import order
from tests.support.aio import in_loop

CREDENTIALS = {
    "s3": 'access_key_id = "test"\nsecret_access_key = "test"',
    "gs": 'bearer_token = "test"',
    "az": 'account_name = "test"\naccount_key = "dGVzdA=="',
}


def client(scheme, server, tmp_path):
    (tmp_path / "keys").write_text(CREDENTIALS[scheme])
    url = f"{scheme}://bucket/prefix"
    return open_objects(StoreAddress(url, server.endpoint, credentials_file=tmp_path / "keys"))


@pytest.mark.parametrize("scheme", CREDENTIALS)
def test_each_client_sends_its_conditions(scheme, server, tmp_path):
    objects = client(scheme, server, tmp_path)

    objects.check_conditional_writes("probes")
    assert objects.get("key") is None
    assert objects.put("key", b"1")
    assert not objects.put("key", b"2")
    _, version = objects.get("key")
    assert objects.put("key", b"3", version)
    assert not objects.put("key", b"4", version)
    assert objects.get("key")[0] == b"3"


@pytest.mark.parametrize("ignored", ["create", "replace"])
def test_a_store_that_ignores_a_condition_is_detected(ignored, server, tmp_path):
    server.ignores = (ignored,)

    with pytest.raises(ArchiveError, match="ignores conditional writes"):
        client("s3", server, tmp_path).check_conditional_writes("probes")


@in_loop
async def test_an_engine_archives_nothing_in_such_a_store(server, credentials, tmp_path):
    server.ignores = ("create", "replace")
    settings = {"endpoint": server.endpoint, "credentials_file": credentials}

    async with open_engine(tmp_path / "data", "s3://bucket", **settings) as engine:
        assert await engine.run(order, "a", 1) == 2
        await report_when(engine, lambda report: report.error)
        done = await beside(fusee, "backup", "now", "--dir", "data")

    assert (done.exit_code, "ignores conditional writes" in done.stderr) == (1, True)
    assert all("/probes/" in one.path for one in server.requests if one.method == "PUT")


def test_one_of_several_writers_replaces_a_local_file(tmp_path):
    writers = [open_objects(StoreAddress(str(tmp_path)), for_writing=True) for _ in range(6)]
    version = None

    with ThreadPoolExecutor(len(writers)) as pool:
        for turn in range(5):
            contents = [b"%d %d" % (turn, number) for number in range(len(writers))]
            versions = [version] * len(writers)
            won = list(pool.map(lambda w, *args: w.put("a/b", *args), writers, contents, versions))
            data, version = writers[0].get("a/b")

            assert won.count(True) == 1
            assert data == contents[won.index(True)]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
def test_a_file_that_root_writes_belongs_to_the_owner_of_its_folder(tmp_path):
    os.chown(tmp_path, 12345, 12345)

    open_objects(StoreAddress(str(tmp_path))).put("head", b"")

    assert (tmp_path / "head").stat().st_uid == 12345


@pytest.mark.parametrize("text", ["", "secret_access_key = hunter2"])
def test_a_bad_credentials_file_is_refused_without_quoting_it(text, server, tmp_path):
    (tmp_path / "keys").write_text(text)
    address = StoreAddress("s3://bucket", server.endpoint, credentials_file=tmp_path / "keys")

    with pytest.raises(ArchiveError, match="holds no credentials") as raised:
        open_objects(address)

    assert "hunter2" not in str(raised.value)


def test_the_probe_waits_for_a_store_that_takes_one_write_a_second(server, tmp_path):
    server.write_interval_s = 1.0

    client("s3", server, tmp_path).check_conditional_writes("probes")

    assert server.objects == {}


def test_a_probe_that_fails_is_deleted(server, tmp_path):
    server.forbidden = ("GET",)

    with pytest.raises(ArchiveUnavailable, match="cannot get"):
        client("s3", server, tmp_path).check_conditional_writes("probes")

    assert (server.requests[0].method, server.objects) == ("PUT", {})


def test_a_failed_request_names_its_object(server, tmp_path):
    server.forbidden = ("POST",)

    with pytest.raises(ArchiveUnavailable, match="cannot delete s3://bucket/prefix/key: .*403"):
        client("s3", server, tmp_path).delete(["key"])


def test_a_panic_in_the_client_is_a_failed_request():
    second = timedelta(seconds=1)
    backoff = {"init_backoff": second, "max_backoff": second, "base": 1}  # Its range is empty.
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        store = S3Store(
            "bucket",
            endpoint=f"http://127.0.0.1:{deaf.getsockname()[1]}",
            access_key_id="test",
            secret_access_key="test",
            client_options={"allow_http": True},
            retry_config={"backoff": backoff, "max_retries": 1, "retry_timeout": 60 * second},
        )

        with pytest.raises(ArchiveUnavailable, match="cannot get s3://bucket/key: .*range"):
            Objects(store, "s3://bucket").get("key")
