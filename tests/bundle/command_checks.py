"""The bundle's commands work where there is no Python, C library, time zone or certificate."""

import json
import signal
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from cluster.local.ports import free_ports
from tests.archive.stand_in import Handler, serving
from tests.support.waiting import HANG_S, wait_until

pytestmark = pytest.mark.real


async def greet(ctx, name):
    return await ctx.step("greet", lambda value, attempt: f"hello {value}", name)


def complete_a_run(host, name="tea"):
    host.start(greet, "run-1", name)
    assert host.result("run-1") == f"hello {name}"


def page(port, path, process, token=""):
    def get():
        with closing(HTTPConnection("127.0.0.1", port, timeout=HANG_S)) as connection:
            connection.request("GET", path, headers={"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            return response.status, response.read().decode()

    status, text = wait_until(get, every_s=0.05, retry_on=ConnectionError, process=process)
    assert status == 200, text
    return text


def test_a_host_keeps_its_runs_through_a_kill_and_the_ui_shows_them(machine):
    host = machine.host([greet], dir="engine")
    complete_a_run(host)
    host.kill()

    host = machine.host([greet], dir="engine")
    assert host.result("run-1") == "hello tea"
    assert host.close() == 0

    (port,) = free_ports(1)
    machine.variables = {"HOME": "/data"}
    ui = machine.begin("ui", "--dir", "engine", "--listen", f"127.0.0.1:{port}")
    wait_until((file := machine.data / ".local/state/fusee/web-token").exists, process=ui)
    token = file.read_text().strip()
    assert "run-1" in page(port, "/", ui, token)
    assert page(port, "/static/ui.js", ui, token)


def test_a_server_serves_a_worker_and_metrics_and_stops_at_a_signal_to_the_launcher(machine):
    (port,) = free_ports(1)
    (machine.data / "server.toml").write_text(f'health = "127.0.0.1:{port}"')
    server = machine.serve("server", "--config", "server.toml")

    worker = machine.host([greet], dir="fusee+unix:///data/server/server.sock")
    complete_a_run(worker)
    assert worker.close() == 0
    assert "# TYPE fusee_" in page(port, "/metrics", server)

    assert "/libexec/python3" in Path(f"/proc/{server.pid}/maps").read_text()
    server.send_signal(signal.SIGTERM)
    assert server.wait(HANG_S) == 0


def test_three_replicas_form_a_group_over_tls(machine):
    ports = iter(free_ports(6))
    replicas, servers = ({name: f"127.0.0.1:{next(ports)}" for name in "abc"} for _ in range(2))
    machine.run("cluster", "certs", "tls", *replicas, "--cluster", "shop", "--worker", "worker")
    table = ", ".join(f'{name} = "{address}"' for name, address in replicas.items())
    for name in replicas:
        (machine.data / f"{name}.toml").write_text(
            f'[cluster]\nme = "{name}"\nname = "shop"\ncertificates = "/data/tls"\n'
            f"replicas = {{ {table} }}\n"
        )
        machine.begin(
            "server", "--config", f"{name}.toml", "--dir", name, "--listen", servers[name]
        )
    tls = ("--tls-cert", "tls/a.pem", "--tls-key", "tls/a.key", "--tls-ca", "tls/ca.pem")
    seeds = ("--seed", ",".join(replicas.values()))

    # `init` fails until all replicas listen, and `status` until the group is healthy.
    wait_until(lambda: machine.run("cluster", "init", *seeds, *tls), retry_on=AssertionError)
    url, settings = f"fusee://{','.join(servers.values())}", {"certificates": "/data/tls"}
    complete_a_run(machine.host([greet], dir=url, settings={"worker": settings}))
    status = wait_until(
        lambda: machine.report("cluster", "status", *seeds, *tls), retry_on=AssertionError
    )

    assert sorted(replica["name"] for replica in status["replicas"]) == ["a", "b", "c"]
    assert machine.attempt("cluster", "status", *seeds).returncode != 0, "it needs a certificate"


def test_a_schedule_follows_the_summer_time_of_a_named_zone(machine):
    machine.host([greet], dir="engine")

    schedule = machine.report(
        *("schedule", "create", "noon", "--dir", "engine", "--workflow", "greet", "--input", "1"),
        *("--cron", "0 12 1 1,7 *", "--tz", "Europe/Berlin"),
    )

    assert "-01-01T11:00:00" in json.dumps(schedule)
    assert "-07-01T10:00:00" in json.dumps(schedule)


def test_payloads_are_encrypted(machine):
    machine.run("keys", "add", "keys")
    host = machine.host([greet], dir="engine", settings={"encryption_key_file": "/data/keys"})
    complete_a_run(host, "a-secret-name")
    assert host.close() == 0

    stored = [path.read_bytes() for path in (machine.data / "engine").rglob("*") if path.is_file()]
    assert any(b"run-1" in data for data in stored)
    assert not any(b"a-secret-name" in data for data in stored)
    shown = machine.run("runs", "show", "run-1", "--dir", "engine", "--key-file", "keys")
    assert "hello a-secret-name" in shown


def back_up_and_restore(machine, **location):
    host = machine.host([greet], dir="engine", settings={"backup": location})
    complete_a_run(host)
    machine.run("backup", "now", "--dir", "engine")
    assert host.close() == 0

    machine.run("backup", "restore", "new", *(f"--{name}={to}" for name, to in location.items()))

    assert "hello tea" in machine.run("runs", "show", "run-1", "--dir", "new")


def test_a_backup_in_a_directory_is_restored(machine):
    (machine.data / "backup").mkdir()

    back_up_and_restore(machine, url="/data/backup")


class HandlerWithFolders(Handler):
    """Also lists the folders below "shop", by which a restore finds the group."""

    def get(self, data):
        if "delimiter=" not in self.path:
            super().get(data)
            return
        folders = {path.split("/")[3] for path in list(self.server.objects)}
        row = "<CommonPrefixes><Prefix>shop/{}/</Prefix></CommonPrefixes>"
        rows = "".join(map(row.format, folders))
        self.answer(200, f"<ListBucketResult>{rows}</ListBucketResult>".encode())


def dummy_credentials(endpoint):
    return {
        "AWS_ACCESS_KEY_ID": "testkey",
        "AWS_SECRET_ACCESS_KEY": "testsecret",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_METADATA_ENDPOINT": endpoint,  # obstore has no switch for its look-up.
    }


def test_a_backup_in_an_object_store_is_restored(machine):
    with serving() as store:
        store.RequestHandlerClass = HandlerWithFolders
        machine.variables = dummy_credentials(store.endpoint)

        back_up_and_restore(machine, url="s3://bucket/shop", endpoint=store.endpoint, region="here")

        assert all(request.path.startswith("/bucket") for request in store.requests)


def test_a_host_exports_its_traces(machine):
    with serving() as collector:  # The stand-in records any request.
        machine.variables["OTEL_EXPORTER_OTLP_ENDPOINT"] = collector.endpoint
        host = machine.host([greet], dir="engine")
        complete_a_run(host)
        assert host.close() == 0

        assert "/v1/traces" in {request.path for request in collector.requests}
