"""`fusee server` as a process, with the commands, probes, API and backup of any engine."""

from __future__ import annotations

import json
import signal
import socket
from contextlib import closing

import pytest

from cluster.local.ports import free_ports
from fusee import Context, Engine, workflow
from tests.server.page_worker import PageWorker
from tests.support.groups.probes import probe
from tests.support.waiting import wait_until


@workflow
async def double(ctx: Context, number: int) -> int:
    return 2 * number


def wait_for_line(process, part):
    while part not in (line := process.stderr.readline()):
        assert line, "the server has exited"


@pytest.mark.real
@pytest.mark.slow
def test_a_server_offers_what_an_engine_offers_to_operators(fusee, start_fusee, tmp_path):
    for module in ("starlette", "uvicorn", "obstore"):
        pytest.importorskip(module, reason="this extra is not installed")
    health, api = (f"127.0.0.1:{port}" for port in free_ports(2))
    config = tmp_path / "fusee.toml"
    config.write_text(
        f'dir = "data"\nhealth = "{health}"\napi = "{api}"\n'
        'encryption_key_file = "only-workers-have-this"\n'
        '[server]\nlease = "10m"\nsocket = "s"\n[backup]\nurl = "backup"\n'
    )
    server = start_fusee("server", "--config", config)
    wait_for_line(server, f"as a standalone server at fusee+unix://{tmp_path}/s")
    data = ("--dir", tmp_path / "data")

    with closing(PageWorker(tmp_path / "s")) as worker:
        starting = start_fusee("runs", "start", "doubled", "a", '{"n": 21}', *data)
        worker.serve_one()
        assert starting.wait() == 0

    listed = fusee("runs", "list", "--output", "json", *data)
    assert '"completed"' in listed.stdout
    assert "double" in fusee("runs", "show", "a", *data).stdout
    assert probe(health, "/readyz")[0] == 200
    wait_until(lambda: "fusee_runs_open 0" in probe(health, "/metrics")[1], every_s=0.05)
    assert json.loads(probe(api, "/api/v1/runs/a")[1])["status"] == "completed"
    assert fusee("backup", "now", *data).exit_code == 0
    server.send_signal(signal.SIGTERM)
    assert server.wait() == 0

    restored = fusee("backup", "restore", tmp_path / "new", "--url", tmp_path / "backup")
    assert restored.exit_code == 0, restored.stderr
    assert "completed" in fusee("runs", "show", "a", "--dir", tmp_path / "new").stdout


@pytest.mark.parametrize("command", [("server",), ("config", "check")])
@pytest.mark.parametrize(
    ("setting", "advice"),
    [
        ('listen = "192.0.2.1"', "there is no certificate"),
        ('lease = "10ms"', "at least 0.2 s"),
        ('listen = "127.0.0.1"\ncert_file = "a.pem"', "give all three"),
    ],
)
def test_bad_settings_are_refused_before_anything_is_opened(
    fusee, tmp_path, command, setting, advice
):
    (tmp_path / "fusee.toml").write_text(f'dir = "data"\n[server]\n{setting}\n')

    result = fusee(*command, "--config", tmp_path / "fusee.toml")

    assert (result.exit_code, advice in result.stderr) == (2, True), result.stderr
    assert not (tmp_path / "data").exists()


def test_a_workers_certificate_has_its_own_kind_of_name(fusee, tmp_path):
    pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    certs = ("cluster", "certs", tmp_path, "--cluster", "orders")

    made = json.loads(fusee(*certs, "a", "--worker", "web", "--output", "json").stdout)

    assert [row["name"] for row in made["replicas"]] == ["a.orders.fusee.internal"]
    assert [row["name"] for row in made["workers"]] == ["web.orders.fusee-worker.internal"]
    assert fusee(*certs, "--worker", "jobs").exit_code == 0
    assert fusee(*certs, "--worker", "a").exit_code == 5
    assert fusee(*certs, "b", "--worker", "b").exit_code == fusee(*certs).exit_code == 2


@pytest.mark.parametrize("source", ["flag", "variable", "file"])
def test_the_url_of_a_servers_socket_names_its_directory(fusee, tmp_path, source):
    with Engine.open(tmp_path / "data", workflows=[double]) as engine:
        engine.sync.run(double, "a", 1)
    url = f"fusee+unix://{tmp_path}/data/server.sock"
    (tmp_path / "fusee.toml").write_text(f'dir = "{url}"\n')

    if source == "flag":
        result = fusee("runs", "count", "--dir", url)
    elif source == "variable":
        result = fusee("runs", "count", FUSEE_DIR=url)
    else:
        result = fusee("--config", tmp_path / "fusee.toml", "runs", "count")

    assert (result.exit_code, result.stdout) == (0, "1\n"), result.stderr
    refused = fusee("dev", "tests.cli.test_server:double", FUSEE_DIR=url)
    assert (refused.exit_code, "`fusee run`" in refused.stderr) == (2, True), refused.stderr


@pytest.mark.parametrize("command", [("runs", "list"), ("cluster", "status")])
@pytest.mark.parametrize("url", ["fusee://127.0.0.1:1", "fusee+unix://{}/server.sock"])
def test_a_command_says_what_to_give_in_place_of_another_url(fusee, tmp_path, command, url):
    result = fusee(*command, FUSEE_DIR=url.format(tmp_path))

    assert result.exit_code == 9
    assert "a URL for workers and clients" in result.stderr


def test_seeds_apply_where_the_directory_is_a_workers_url(fusee):
    seed = f"127.0.0.1:{free_ports(1)[0]}"

    result = fusee(
        "runs", "list", "--timeout", "0.2", FUSEE_DIR="fusee://127.0.0.1:1", FUSEE_SEED=seed
    )

    assert seed in result.stderr


@pytest.mark.real
@pytest.mark.parametrize("setting", ["health =", "[server]\nlisten ="])
def test_a_port_in_use_is_not_reported_as_a_bug(start_fusee, tmp_path, setting):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        config = tmp_path / "fusee.toml"
        config.write_text(f'dir = "data"\n{setting} "127.0.0.1:{port}"\n')

        server = start_fusee("server", "--config", config)
        errors = server.communicate()[1]

    assert server.returncode == 5, errors
    assert str(port) in errors
    assert "bug" not in errors


def test_the_status_of_a_stopped_server_says_to_start_it(fusee, tmp_path):
    with Engine.open(tmp_path, workflows=[double]):
        pass

    result = fusee("cluster", "status", "--dir", tmp_path)

    assert (result.exit_code, "start `fusee server`" in result.stderr) == (9, True)


@pytest.mark.real
def test_operators_list_retry_and_discard_stored_calls(fusee, start_fusee, tmp_path):
    server = start_fusee("server", "--dir", tmp_path)
    wait_for_line(server, "as a standalone server at")
    url = f"fusee+unix://{tmp_path}/server.sock"

    def calls(*arguments):
        return fusee("calls", *arguments, "--dir", tmp_path)

    def listed(*arguments):
        found = json.loads(calls("list", "-o", "json", *arguments).stdout)["calls"]
        return [(call["number"], call["workflow_id"], call["kind"]) for call in found]

    with Engine.open(url) as client:
        later = client.sync.options(wait_for_worker=False)
        later.get(double, "a").signal("early")
        runs = [later.start(double, name, 21) for name in ("a", "unwanted")]
        assert listed("--limit", 2) == [(3, "unwanted", "start"), (2, "a", "start")]
        assert [calls("discard", 3, "--reason", "spam").exit_code for _ in range(2)] == [0, 9]
        wait_for_line(server, "has discarded waiting call 3, with the reason 'spam'")

        with Engine.open(url, workflows=[double]):
            assert runs[0].result() == 42
            assert listed("--refused") == [(1, "a", "signal")]
            assert "RunNotFound" in calls("list", "--refused").stdout
            assert calls("retry", 1).exit_code == 0
            wait_for_line(server, "has retried refused call 1")
            runs[0].describe()

            assert "WorkflowFinished" in calls("list", "--refused").stdout
            assert (listed(), client.sync.count()) == ([], 1)
