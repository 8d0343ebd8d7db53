"""A server reports the workers and clients whose next TLS handshake would fail (SV-22)."""

from __future__ import annotations

import shutil
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import pytest

pytest.importorskip("cryptography", reason="cryptography is not for this platform")

from cluster.local.ports import free_ports
from fusee import Engine, EngineConfig, WorkerConfig
from fusee.admin.status.problems import EngineFacts, problems_of, remedy_of
from fusee.io.net.dev_certificates import Authority
from fusee.io.net.tls import Tls
from fusee.server import Server
from fusee.wire import worker_messages as m
from fusee.wire.certificate_roles import worker_certificate_name
from tests.server.scripted import pass_time, served, with_manual_time
from tests.support.aio import in_loop, until
from tests.support.problems import Surfaces
from tests.worker.test_open import double


@pytest.fixture(autouse=True)
def quick_checks(monkeypatch):
    monkeypatch.setattr("fusee.server.connection_checks.FIRST_NS", 0)
    monkeypatch.setattr("fusee.server.connection_checks.EVERY_NS", 500_000_000)


class Files:
    """The authorities `old` and `new`, and a directory of files for each process."""

    def __init__(self, path):
        self.path = path
        for name in ("old", "new"):
            Authority("shop", days=3_650, now=datetime.now(UTC) - timedelta(days=400)).write(
                path / name
            )

    def trust(self, name, *authorities):
        (self.path / name).mkdir(exist_ok=True)
        text = "".join((self.path / one / "ca.pem").read_text() for one in authorities)
        (self.path / name / "ca.pem").write_text(text)

    def issue(self, name, issuer, *, age_days=0):
        authority = Authority.at(self.path / issuer, "shop")
        authority._now = datetime.now(UTC) - timedelta(days=age_days)
        names = [worker_certificate_name("shop", name)] if name == "worker" else None
        shutil.rmtree(self.path / "issued", ignore_errors=True)
        authority.issue(self.path / "issued", name, names=names)
        shutil.copytree(self.path / "issued", self.path / name, dirs_exist_ok=True)

    def server_settings(self, name):
        self.trust(name, "old")
        self.issue(name, "old")
        return {
            "listen": f"127.0.0.1:{free_ports(1)[0]}",
            "cert_file": self.path / name / f"{name}.pem",
            "key_file": self.path / name / f"{name}.key",
            "ca_file": self.path / name / "ca.pem",
        }


def problems_at(server):
    return problems_of(EngineFacts(workers=server.runtime.backend.report_workers()))


@asynccontextmanager
async def connected(files, *, age_days=0, other_address=None):
    """Yield a server and its worker, and then require that the worker has kept its session."""
    (port,) = free_ports(1)
    config, data = EngineConfig(health=f"127.0.0.1:{port}"), files.path / "data"
    settings = files.server_settings("a")
    files.trust("worker", "old")
    files.issue("worker", "old", age_days=age_days)
    own = WorkerConfig(name="w1", certificates=files.path / "worker")
    async with Server.open(data, config=config, lease=600, **settings) as server:
        url = ",".join(filter(None, (server.tcp_url, other_address)))
        async with Engine.open(url, workflows=[double], worker=own, deploy_check=False) as worker:
            (session,) = await until(lambda: list(server.coordinator.reign.leases.workers.values()))
            yield server, Surfaces(server.engine, port, "--dir", data)
            assert await worker.run(double, "run", 2) == 4
            assert not session.is_ended


async def next_checks(server):
    """Wait for the answer to a check that has begun after now."""
    answers = server.coordinator.reign.checks._answers
    for _ in range(2):
        answers.clear()
        await until(lambda: answers, every_s=0.02)


@pytest.mark.slow
@in_loop
async def test_a_workers_certificate_is_reported_until_it_is_renewed_in_place(tmp_path):
    files = Files(tmp_path)
    async with connected(files, age_days=360) as (_, surfaces):
        assert "certificate of worker w1 expires" in await surfaces.agree_on("certificate_expiring")

        files.issue("worker", "old")
        await surfaces.agree_on()

        (tmp_path / "worker/worker.key").write_text("half written")
        assert "of worker w1 rejected" in await surfaces.agree_on("certificate_rejected")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("renewed", "forgotten", "cause"),
    [("a", "worker", "server's certificate is refused"), ("worker", "a", "does not accept")],
)
@in_loop
async def test_a_missing_authority_shows_while_the_session_goes_on(
    tmp_path, renewed, forgotten, cause
):
    files = Files(tmp_path)
    async with connected(files) as (server, surfaces):
        files.trust(renewed, "old", "new")
        files.issue(renewed, "new")

        text = await surfaces.agree_on("certificate_untrusted")
        assert f"worker w1 could not connect again (127.0.0.1:{server.address[1]}: " in text
        assert cause in text

        files.trust(forgotten, "old", "new")
        await surfaces.agree_on()


@pytest.mark.slow
@in_loop
async def test_a_server_without_the_session_is_checked_too(tmp_path):
    files = Files(tmp_path)
    settings = files.server_settings("b")
    files.trust("b", "old", "new")
    files.issue("b", "new")
    async with (
        Server.open(tmp_path / "other", **settings),
        connected(files, other_address=settings["listen"]) as (server, _),
    ):
        (problem,) = await until(lambda: problems_at(server), every_s=0.02)

    assert (problem.code, settings["listen"] in problem.text) == ("certificate_untrusted", True)


@pytest.mark.slow
@in_loop
async def test_a_rotation_in_order_and_a_stopped_server_raise_no_alarm(tmp_path):
    files = Files(tmp_path)
    async with connected(files, other_address=f"127.0.0.1:{free_ports(1)[0]}") as (server, _):
        for name in ("a", "worker"):
            files.trust(name, "old", "new")
        for name in ("a", "worker"):
            files.issue(name, "new")
            await next_checks(server)
            assert problems_at(server) == ()
        assert server.coordinator.refused == {}


@with_manual_time
async def test_an_expiry_hides_its_refusal_and_ends_with_its_session(tmp_path):
    async with served(tmp_path) as site:
        older = await site.owner()
        client = await site.connect()
        client.say_hello(checks_connections=True)
        await client.expect(m.WorkerWelcome)
        site.server.coordinator.reign.checks.tick()
        await client.expect(m.CheckConnections)

        client.send(m.CertificatesChecked(1_000, 900, "root\x1b", refusal="closed"))
        (problem,) = await until(lambda: problems_at(site.server))
        await client.close()

        assert problem.code == "certificate_expired"
        assert problem.text.startswith("issuer 'root?' of the certificate of client test expired")
        assert m.CheckConnections() not in older.received
        await until(lambda: not problems_at(site.server))


@with_manual_time
async def test_a_server_without_workers_says_that_it_refuses_an_expired_certificate(tmp_path):
    files = Files(tmp_path)
    files.issue("worker", "old", age_days=370)
    async with served(tmp_path, **files.server_settings("a")) as site:
        calling = Tls(Authority.at(tmp_path / "old", "shop").issue(tmp_path / "old", "x")).calling
        calling.load_cert_chain(tmp_path / "worker/worker.pem", tmp_path / "worker/worker.key")

        await site.connect(tcp=True, tls=calling)
        await until(lambda: site.refused)
        (problem,) = problems_at(site.server)
        await pass_time(61)

        assert problem.code == "no_workers"
        assert "has expired" in remedy_of(problem)
        assert "network" not in remedy_of(problem)
        assert [one.text for one in problems_at(site.server)] == ["no worker"]
