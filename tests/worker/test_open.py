"""`Engine.open` with the URL of a server, over real sockets."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest

import fusee
from fusee import Cluster, ConfigError, Context, Engine, WorkerConfig, workflow
from fusee.admin.health.checks import ProbeOptions, passes
from fusee.api.requests import ResultRequest, StartRequest
from fusee.base.addresses import ServerUrl, parse_server_url
from fusee.io.host.environment import Environment
from fusee.runtime.admin_target import OwnerTarget
from fusee.server import Server
from fusee.wire.certificate_roles import worker_certificate_name
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, found, free_ports
from tests.support.groups.timings import PATIENT
from tests.support.steps import Held
from tests.worker.deployment import deployed, id_of, shards_of
from tests.worker.flows import one_step, sleeper


@workflow
async def double(ctx: Context, number: int) -> int:
    return 2 * number


def serve(tmp_path, **settings):
    return Server.open(tmp_path / "data", lease=600, **settings)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("fusee://a", ServerUrl(("a:7002",), False)),
        ("FUSEE://a:1, [::1],a:1/", ServerUrl(("a:1", "[::1]:7002"), False)),
        ("fusee+unix:///run/my shop/server.sock", ServerUrl(("/run/my shop/server.sock",), True)),
        ("fusee", None),
        (".fusee/fusee://a", None),
        (":memory:", None),
    ],
)
def test_a_url_names_servers_and_anything_else_a_directory(text, expected):
    assert parse_server_url(text) == expected


@pytest.mark.parametrize(
    "url",
    [
        "fusee://",
        "fusee://localhost,",
        "fusee://localhost:0",
        "fusee://localhost/shop",
        "fusee://user@localhost",
        "fusee+tls://localhost",
        "fusee+unix://server.sock",
        Path("fusee://localhost"),
    ],
)
def test_a_malformed_url_is_refused_and_not_taken_for_a_directory(url):
    with pytest.raises(fusee.ConfigError, match="write|port"):
        Engine.open(url, workflows=[double])


def test_settings_that_do_not_fit_the_mode_are_refused(tmp_path):
    url = f"fusee+unix://{tmp_path}/server.sock"

    with pytest.raises(TypeError, match=r"needs workflows.*fusee\+unix://"):
        Engine.open(tmp_path)
    with pytest.raises(fusee.ConfigError, match="backup= belongs to"):
        Engine.open(url, backup=tmp_path)
    with pytest.raises(fusee.ConfigError, match="cluster= belongs to"):
        Engine.open(url, cluster=Cluster("a", {"a": "127.0.0.1:1"}))
    with pytest.raises(fusee.ConfigError, match="a data directory is needed"):
        Server.open(url)
    with pytest.raises(fusee.ConfigError, match="there is no certificate"):
        Engine.open("fusee://server.invalid")  # It is never entered, so nothing is resolved.


@in_loop
async def test_the_dir_setting_makes_a_worker_and_a_sync_client(tmp_path, monkeypatch):
    def call():
        with Engine.open(server.url) as client:
            return client.sync.run(double, "a", 21), client.sync.count().total

    async with serve(tmp_path) as server:
        (tmp_path / "fusee.toml").write_text('[worker]\nname = "web-1"\n[backup]\nurl = "copy"\n')
        monkeypatch.chdir(tmp_path)
        monkeypatch.setenv("FUSEE_DIR", server.url)
        async with Engine.open(workflows=[double]):
            assert await asyncio.to_thread(call) == (42, 1)
            assert "web-1" in [one.name for one in server.coordinator.sessions.values()]

    assert sorted(os.listdir(tmp_path)) == ["data", "fusee.toml"]


@in_loop
async def test_an_operator_starts_a_run_through_the_server(tmp_path):
    async with serve(tmp_path) as server, Engine.open(server.url, workflows=[double]) as worker:
        await until(lambda: shards_of(worker))
        call = OwnerTarget(server.runtime).call

        with pytest.raises(fusee.PayloadMismatch):
            await call(StartRequest("a", "double", "", b'{"x":1}', bytes(16), "fail", "reject"))
        await call(StartRequest("a", "double", "", b'{"number":4}', bytes(16), "fail", "reject"))

        assert (await call(ResultRequest("a", None)))[1].payload == b"8"


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("version", ["", "1"])
@in_loop
async def test_the_http_api_of_a_client_starts_a_run(tmp_path, version, is_encrypted):
    if is_encrypted:
        pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    key = bytes(range(32)) if is_encrypted else None
    async with (
        serve(tmp_path) as server,
        Engine.open(server.url, workflows=[double], key=key) as worker,
        Engine.open(server.url, key=key) as client,
    ):
        await until(lambda: shards_of(worker))

        def start(name, arguments):
            request = StartRequest("a", name, version, arguments, bytes(16), "fail", "reject")
            return OwnerTarget(client.runtime).call(request)

        with pytest.raises(fusee.UnknownWorkflow, match="registered: double"):
            await start("triple", b"")
        with pytest.raises(fusee.PayloadMismatch, match="no parameter 'x'"):
            await start("double", b'{"number":4,"x":1}')
        await start("double", b'{"number":4}')
        await start("double", b'{"number":4}')  # A retry has no effect.

        assert await client.get(double, "a").result() == 8


@in_loop
async def test_a_clients_start_without_a_version_reaches_the_worker_with_the_code(tmp_path):
    async with deployed(tmp_path) as deployment:
        old, new = await deployment.join(sleeper), await deployment.join(sleeper, double)
        client = await deployment.join()
        await until(lambda: len(shards_of(old)) == len(shards_of(new)) > 0)
        run_id = id_of(old)

        request = StartRequest(run_id, "double", "", b'{"number":4}', bytes(16), "fail", "reject")
        await OwnerTarget(client.runtime).call(request)

        assert await client.get(double, run_id).result() == 8


@in_loop
async def test_a_worker_opens_before_its_server_and_is_ready_only_with_it(tmp_path, caplog):
    server = serve(tmp_path)
    worker, patient = (
        Engine.open(server.url, workflows=[double]),
        Engine.open(server.url, wait="ready"),
    )

    def probes():
        vitals = worker._health_monitor().read_vitals()
        return [passes(probe, vitals, ProbeOptions()) for probe in ("livez", "readyz")]

    async with worker:
        entering = asyncio.ensure_future(patient.__aenter__())
        result = asyncio.ensure_future(worker.run(double, "a", 1))
        assert probes() == [True, False]
        assert "start `fusee server`" in caplog.text
        async with server:
            assert await result == 2
            assert probes() == [True, True]
            assert (await (await entering).count()).total == 1
            await patient.close()


@in_loop
async def test_a_worker_counts_its_own_work_in_its_metrics(tmp_path):
    async with serve(tmp_path) as server:
        worker = Engine.open(server.url, workflows=[double])
        assert worker.health
        async with worker:
            await worker.run(double, "a", 1)
            measurements = worker.runtime.measurements

    assert measurements.of_workflow("double").runs_started == 1
    assert measurements.open_runs is None


@pytest.mark.real
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
@in_loop
async def test_a_forked_child_cannot_use_the_session_of_its_parent(tmp_path):
    async with serve(tmp_path) as server, Engine.open(server.url, workflows=[double]) as worker:
        if not (pid := os.fork()):
            try:
                worker.count().send(None)
            except fusee.EngineError as error:
                os._exit(0 if "before os.fork()" in str(error) else 1)
            finally:
                os._exit(2)

        assert (await asyncio.to_thread(os.waitpid, pid, 0))[1] == 0
        assert await worker.run(double, "a", 1) == 2


# ---------------------------------------------------------------- TCP


def issue(directory, name, *, is_worker):
    pytest.importorskip("cryptography")
    from fusee.io.net.dev_certificates import Authority

    names = {"names": [worker_certificate_name("shop", name)]} if is_worker else {}
    return Authority.at(directory, "shop").issue(directory, name, **names)


def serve_tls(tmp_path, files):
    return serve(
        tmp_path,
        listen=f"127.0.0.1:{free_ports(1)[0]}",
        cert_file=files.certificate,
        key_file=files.key,
        ca_file=files.authority,
    )


@in_loop
async def test_a_worker_connects_with_mutual_tls(tmp_path):
    server = serve_tls(tmp_path, issue(tmp_path / "tls", "a", is_worker=False))
    issue(tmp_path / "tls", "worker", is_worker=True)
    settings = WorkerConfig(certificates=tmp_path / "tls")

    async with server:
        async with Engine.open(server.tcp_url, workflows=[double], worker=settings) as worker:
            assert await worker.run(double, "a", 2) == 4

        assert not any(lease.holder for lease in server.coordinator.reign.leases.shards)


@pytest.mark.parametrize(
    ("authority", "is_worker", "text"),
    [("other", False, "check ca_file"), ("tls", True, "the server's certificate is for")],
)
@in_loop
async def test_a_server_with_the_wrong_certificate_is_refused(tmp_path, authority, is_worker, text):
    server = serve_tls(tmp_path, issue(tmp_path / authority, "a", is_worker=is_worker))
    issue(tmp_path / "tls", "worker", is_worker=True)
    settings = WorkerConfig(certificates=tmp_path / "tls")

    async with server:
        with pytest.raises(fusee.EngineError, match=text):
            await Engine.open(server.tcp_url, worker=settings, wait="ready").__aenter__()


@pytest.mark.real
@in_loop
async def test_a_worker_follows_the_primary_and_its_function_runs_once(tmp_path):
    flow, addresses = one_step(held := Held()), found(tmp_path)
    ports = dict(zip(NAMES, free_ports(3), strict=True))
    servers = [
        Server.open(
            tmp_path / name,
            cluster=Cluster(name, addresses),
            environment=Environment(timing=PATIENT),
            listen=f"127.0.0.1:{ports[name]}",
            lease=600,
        )
        for name in NAMES
    ]
    url = "fusee://" + ",".join(f"127.0.0.1:{port}" for port in ports.values())
    try:
        await asyncio.gather(*(server.__aenter__() for server in servers))
        async with Engine.open(url, workflows=[flow], wait="ready") as worker:
            result = asyncio.ensure_future(worker.run(flow, "a", "charge"))
            await held.called("charge")

            await next(one for one in servers if one.coordinator.reign is not None).close()
            await worker.get(flow, "a").describe()
            held.give("charge", 7)

            assert (await result, held.calls, held.cancelled) == (7, ["charge"], [])
    finally:
        await asyncio.gather(*(server.close() for server in servers))


@pytest.mark.parametrize("url", ["fuse://127.0.0.1", "http://127.0.0.1:7117", "unix:///a.sock"])
def test_a_misspelt_url_does_not_become_a_directory(url):
    with pytest.raises(ConfigError, match="neither a directory nor the URL of a server"):
        Engine.open(url, workflows=[])
