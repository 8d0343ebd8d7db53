"""`fusee fleet`, fleets in the status, and the commands that serve pools."""

import json

import pytest

from cluster.local.ports import free_ports
from fusee import Engine
from fusee.admin.status.fleets import WAITING_MS_MAX, fleet_problems, notes_on
from fusee.base.fleets import FleetInfo
from tests.cli import placed_app
from tests.support.groups.probes import probe
from tests.support.waiting import wait_until

APP = "tests.cli.placed_app"
MAIL = placed_app.mail.name


@pytest.mark.real
@pytest.mark.slow
def test_an_operator_sees_moves_and_retires_fleets(fusee, start_fusee, tmp_path):
    pytest.importorskip("uvicorn", reason="this extra is not installed")
    health, ui = (f"127.0.0.1:{port}" for port in free_ports(2))
    data, url = ("--dir", tmp_path / "data"), f"fusee+unix://{tmp_path}/data/server.sock"

    def start(name, settings, *command):
        (tmp_path / f"{name}.toml").write_text(settings)
        return start_fusee("--config", tmp_path / f"{name}.toml", *command)

    def start_worker(fleet, workflows):
        return start(fleet, f'dir = "{url}"\nfleet = "{fleet}"', "run", f"{APP}:{workflows}")

    def fleets():
        result = fusee("fleet", "list", "-o", "json", *data)
        found = [] if result.exit_code else json.loads(result.stdout)["fleets"]
        return {one["name"]: one for one in found if one["shards"]["held"] == 64 * one["workers"]}

    start("server", f'health = "{health}"\nui = "{ui}"', "server", *data)
    old = start_worker("old", "both")
    wait_until(lambda: MAIL in fleets().get("old", {}).get("workflows", ()), every_s=0.1)
    new = start_worker("mail", "mail")
    wait_until(lambda: fleets().get("mail", {}).get("workers"), every_s=0.1)
    assert fusee("runs", "start", MAIL, "m", *data).exit_code == 0

    status = fusee("cluster", "status", *data)
    assert status.exit_code == 0, status.stdout
    assert f"Fleet old runs {MAIL}, which fleet mail has too." in status.stdout
    workers = fusee("cluster", "status", "-o", "tsv", *data).stdout.splitlines()
    assert [line.split("\t")[-1] for line in workers[1:]] == ["old", "mail"]
    assert "Fleet old runs &lt;b&gt;mail&lt;/b&gt;, which" in probe(ui, "/cluster")[1]
    refused = fusee("fleet", "move", "bill", "--to", "mail", *data)
    assert (refused.exit_code, "does not have the workflow" in refused.stderr) == (5, True)

    assert "now runs" in fusee("fleet", "move", MAIL, "--to", "mail", *data).stderr
    old.terminate()
    assert old.wait() == 0
    assert fusee("cluster", "check", *data).exit_code == 0, "an idle fleet needs no worker"
    with Engine.open(url) as client:
        run = client.sync.get(placed_app.mail, "m")
        run.signal("go")
        assert run.result() == new.pid
        client.options(wait_for_worker=False).sync.start(placed_app.bill, "b")
        backlog = 'fusee_fleet_backlog{fleet="old"} 1'
        wait_until(lambda: backlog in probe(health, "/metrics")[1], every_s=0.1)
    assert fusee("calls", "discard", "1", *data).exit_code == 0

    assert fusee("fleet", "retire", "old", *data).exit_code == 0
    assert list(fleets()) == ["mail"]


def test_an_engine_has_no_fleets(fusee, tmp_path):
    with Engine.open(tmp_path, workflows=[placed_app.bill]):
        result = fusee("fleet", "list", "--dir", tmp_path)

    assert (result.exit_code, "only a server has fleets" in result.stderr) == (5, True)


@pytest.mark.parametrize("waiting_ms", [WAITING_MS_MAX - 1, WAITING_MS_MAX])
def test_the_status_names_the_slots_that_a_fleet_without_workers_holds(waiting_ms):
    fleet = FleetInfo("mail", 0, [], {}, False, [], {}, 2, 1, waiting_ms, {"one": 2})

    problems = [one.text for one in fleet_problems([fleet])]

    text = "fleet mail has no worker and a backlog of 1, and holds 2 slots of queue one"
    assert problems == [text] * (waiting_ms == WAITING_MS_MAX)
    assert "holds 2 slots of queue one" in "".join(notes_on(fleet))


def config_of(directory):
    (directory / "fusee.toml").write_text('dir = "data"')
    return "--config", directory / "fusee.toml"


def result_of(fusee, workflow, directory):
    data = ("--dir", directory / "data")
    wait_until(lambda: fusee("runs", "start", workflow, "r", *data).exit_code == 0, every_s=0.1)
    assert fusee("runs", "watch", "r", *data).exit_code == 0
    return fusee("runs", "show", "r", *data).stdout


@pytest.mark.real
@pytest.mark.parametrize("workers", [(), ("--workers", "1")], ids=["alone", "server"])
def test_fusee_run_serves_the_declared_steps_of_a_pool(fusee, start_fusee, tmp_path, workers):
    process = start_fusee("run", f"{APP}:heavy", "--pool", "heavy", *workers, *config_of(tmp_path))
    try:
        assert ",4]" in result_of(fusee, "heavy", tmp_path).replace(" ", "")
    finally:
        process.terminate()  # It stops its workers.
        process.wait()


@pytest.mark.real
def test_fusee_run_serves_listed_methods(fusee, start_fusee, tmp_path):
    steps = "--pool", "heavy", "--steps", f"{APP}:methods"
    start_fusee("run", f"{APP}:tripled", *steps, *config_of(tmp_path))

    assert "completed" in result_of(fusee, "tripled", tmp_path)


@pytest.mark.real
def test_fusee_work_finds_static_methods(start_fusee, tmp_path):
    pytest.importorskip("uvicorn", reason="this extra is not installed")
    api = f"127.0.0.1:{free_ports(1)[0]}"
    with Engine.open(tmp_path, workflows=[placed_app.heavy], api=api) as engine:
        worker = start_fusee("work", APP, "--pool", "heavy", "--url", f"http://{api}")

        assert engine.sync.run(placed_app.heavy, "r") == [worker.pid, 4]


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        (("--slots", "2"), "need --pool"),
        (("--pool", "haevy"), "pools there: heavy"),
        (("--pool", "heavy", "--steps", APP), "MODULE:ATTR"),
        (("--pool", "heavy", "--steps", f"{APP}:missing"), "no attribute 'missing'"),
    ],
)
def test_fusee_run_refuses_bad_pool_options(fusee, tmp_path, options, advice):
    result = fusee("run", f"{APP}:heavy", *options, *config_of(tmp_path))

    assert (result.exit_code, advice in result.stderr) == (2, True), result.stderr
