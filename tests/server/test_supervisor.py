"""`fusee run --workers`, and what `cluster status` and the metrics say about its workers."""

from __future__ import annotations

import asyncio
import json
import os
import re
import signal
import socket
import subprocess
import time
from contextlib import ExitStack

import pytest
import uvloop
from click.testing import CliRunner

from cluster.lab.load import request
from cluster.local.ports import free_port_range, free_ports
from fusee import Engine
from fusee.cli import supervisor
from fusee.cli.main import cli
from fusee.cli.supervisor import restart_delay_s
from fusee.io.net.dev_certificates import Authority
from tests.admin.scrapes import Scrape
from tests.real.capabilities import needs
from tests.server.supervised import (
    APP,
    balanced,
    client,
    fusee,
    has_ended,
    pid_of,
    status,
    supervised,
)
from tests.server.supervised_app import job
from tests.support.children import ROOT, command, environment, run
from tests.support.waiting import wait_until


def test_the_delay_of_restarts_doubles_up_to_a_bound_and_is_reset_by_a_stable_worker():
    delays = [0.0]
    for _ in range(11):
        delays.append(restart_delay_s(delays[-1], lived_s=1))

    assert delays[1:4] == [0.1, 0.2, 0.4]
    assert delays[-2:] == [30, 30]
    assert restart_delay_s(30, lived_s=60) == 0.1


@pytest.mark.parametrize("run_loop", [uvloop.run, asyncio.run], ids=["uvloop", "asyncio"])
def test_a_sign_of_life_that_arrives_together_with_the_timeout_counts(run_loop, monkeypatch):
    monkeypatch.setattr(supervisor, "SIGN_S", 0.01)

    async def main():
        ours, theirs = socket.socketpair()
        ours.setblocking(False)
        process = await asyncio.create_subprocess_exec("sleep", "600")
        watching = asyncio.create_task(supervisor._Worker(process, ours).falls_silent(0.1))
        try:
            for _ in range(30):
                for _ in range(5):  # The supervisor begins its next wait.
                    await asyncio.sleep(0)
                theirs.send(b".")
                time.sleep(0.012)  # noqa: ASYNC251  # One iteration finds both events.
            assert not watching.done()
            assert await watching
        finally:
            process.kill()
            await process.wait()
            ours.close()
            theirs.close()

    run_loop(main())


@pytest.mark.parametrize(
    ("options", "variables", "text"),
    [
        (["--workers=0"], {}, "1<=x<=64"),
        (["--worker-health=127.0.0.1:7010"], {}, "needs --workers"),
        (["--workers=2", "--worker-health=127.0.0.1"], {}, "--worker-health"),
        (["--workers=2", "--worker-health=127.0.0.1:65535"], {}, "2 consecutive ports"),
        (
            ["--workers=2"],
            {"FUSEE_CLUSTER_ME": "a", "FUSEE_CLUSTER_REPLICAS": "a=127.0.0.1:7001"},
            "set server.listen",
        ),
    ],
)
def test_bad_options_are_refused_before_anything_starts(tmp_path, options, variables, text):
    variables = {"FUSEE_DIR": str(tmp_path / "data"), **variables}

    done = CliRunner().invoke(cli, ["run", APP, *options], env=variables)

    assert (done.exit_code, text in done.output) == (2, True), done.output
    assert not (tmp_path / "data").exists()


@pytest.mark.real
@needs("strace")
def test_a_worker_starts_where_setuid_is_forbidden(tmp_path):
    forbid = "strace -f -qq -o /dev/null -e trace=setuid -e inject=setuid:error=EPERM"
    variables = environment(FUSEE_DIR=str(tmp_path / "data"), BROKEN_IF_EXISTS=str(tmp_path))
    program = [*forbid.split(), *command("fusee.cli", "run", APP, "--workers=1")]

    done = subprocess.run(program, env=variables, cwd=ROOT, capture_output=True, check=False)

    assert b"RuntimeError: this release" in done.stderr, "only a worker imports the application"


@pytest.mark.real
@needs("linux")
def test_the_programs_that_a_worker_starts_cannot_read_its_supervisors_requests(tmp_path):
    with supervised(tmp_path / "data", 1):
        (address,) = balanced(tmp_path / "data", 1).values()

        assert os.readlink(f"/proc/{pid_of(address)}/fd/0") == os.devnull


@pytest.mark.real
def test_the_name_of_a_worker_has_its_fleet(tmp_path):
    with supervised(tmp_path / "data", 1, FUSEE_FLEET="mail"):
        assert list(balanced(tmp_path / "data", 1)) == ["w/mail/1"]


@pytest.mark.real
def test_an_application_that_cannot_be_imported_is_reported_once(tmp_path):
    variables = {"FUSEE_DIR": str(tmp_path / "data"), "BROKEN_IF_EXISTS": str(tmp_path)}

    done = run("fusee.cli", "run", APP, "--workers=3", **variables)

    assert (done.returncode, done.stderr.count("RuntimeError: this release")) == (2, 1), done.stderr
    assert not (tmp_path / "data").exists()


@pytest.mark.real
@pytest.mark.slow
def test_a_hung_worker_is_replaced_and_the_run_that_hangs_it_is_held(tmp_path):
    data, go = tmp_path / "data", tmp_path / "go"
    go.touch()
    variables = {"FUSEE_SERVER_LEASE": "1s", "FUSEE_WORKER_EXIT_AFTER": "2s"}

    with supervised(data, 1, **variables), client(data) as engine:
        balanced(data, 1)
        engine.sync.start(job, "bad", "block")
        held = "runs", "list", "--dir", data, "-o", "json"
        wait_until(lambda: "blocked-loop" in fusee(*held).stdout, every_s=0.1)

        assert engine.sync.run(job, "good", str(go)) > 0
    log = data.with_suffix(".log").read_text()
    assert "by run bad/1 in step 'block' at tests/server/supervised_app.py:" in log
    assert "exited with code 70; it restarts" in log


@pytest.mark.real
@pytest.mark.slow
def test_a_worker_whose_step_keeps_the_gil_is_ended_and_shows_the_line(tmp_path):
    data = tmp_path / "data"
    log, variables = data.with_suffix(".log"), {"FUSEE_WORKER_EXIT_AFTER": "1s"}

    with supervised(data, 1, FUSEE_SERVER_LEASE="1s", **variables), client(data) as engine:
        balanced(data, 1)
        engine.sync.start(job, "bad", "block-gil")
        wait_until(lambda: re.search(r'app.py", line \d+ in block', log.read_text()))
        wait_until(lambda: "it restarts" in log.read_text())


@pytest.mark.real
@pytest.mark.slow
def test_workers_are_shown_and_restarted_and_finish_their_steps_at_a_stop(tmp_path):
    data, broken, go = tmp_path / "data", tmp_path / "broken", tmp_path / "go"
    (port,) = free_ports(1)
    variables = {"FUSEE_HEALTH": f"127.0.0.1:{port}", "BROKEN_IF_EXISTS": str(broken)}

    def metrics():
        return Scrape(request("127.0.0.1", port, "GET", "/metrics", None)[1].decode())

    with supervised(data, 2, **variables) as process:
        first = balanced(data, 2)
        shown = fusee("cluster", "status", "--dir", data)
        assert (shown.exit_code, shown.stdout.count("job@1")) == (0, 2), shown.output
        wait_until(
            lambda: metrics().get("fusee_server_worker_leases", worker="w/2") == 32,
            every_s=0.1,
            retry_on=OSError,
        )
        assert metrics().get("fusee_server_shards", state="held") == 64

        second = run("fusee.cli", "run", APP, "--workers=2", FUSEE_DIR=str(data))
        assert (second.returncode, "is open in process" in second.stderr) == (5, True)

        broken.touch()
        for address in first.values():
            os.kill(pid_of(address), signal.SIGKILL)
        log = data.with_suffix(".log")
        wait_until(lambda: "code 2; it restarts in 0.2 s" in log.read_text())
        assert [one["code"] for one in status(data)["reasons"]] == ["no_workers"]
        assert fusee("cluster", "status", "--dir", data).exit_code == 4
        broken.unlink()
        restarted = balanced(data, 2)
        assert list(restarted) == ["w/1", "w/2"]

        with client(data) as engine:
            engine.sync.start(job, "last", str(go))
        wait_until(go.with_suffix(".calls").exists)
        process.terminate()
        wait_until(lambda: "still run" in log.read_text())
        go.touch()
        assert process.wait() == 0

    assert all(has_ended(pid_of(address)) for address in restarted.values())
    assert fusee("cluster", "status", "--dir", data).exit_code == 9
    with Engine.open(data, workflows=[job]) as engine:
        assert f"unix:{engine.sync.get(job, 'last').result()}" in restarted.values()
    assert go.with_suffix(".calls").read_text() == "called\n"


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("signals", [[signal.SIGKILL], [signal.SIGTERM, signal.SIGINT]])
def test_no_worker_outlives_the_command_even_if_it_is_paused(tmp_path, signals):
    if signals == [signal.SIGKILL] and not os.path.isdir("/proc/self"):
        pytest.skip("only Linux ends a paused process with its parent")
    data = tmp_path / "data"
    with supervised(data, 2, FUSEE_SERVER_LEASE="1s", FUSEE_DRAIN="1h") as process:
        pids = [pid_of(address) for address in balanced(data, 2).values()]
        os.kill(pids[0], signal.SIGSTOP)
        balanced(data, 1)
        for number in signals:
            process.send_signal(number)
        assert process.wait() == (130 if len(signals) > 1 else -signal.SIGKILL)
        wait_until(lambda: all(map(has_ended, pids)), every_s=0.1)


@pytest.mark.real
@pytest.mark.slow
def test_the_workers_of_a_group_follow_the_primary_over_tls(tmp_path):
    authority = Authority.at(tmp_path / "tls", "fusee")
    ports = dict(zip("abc", (free_port_range(2) for _ in "abc"), strict=True))
    replicas = ",".join(f"{name}=127.0.0.1:{port}" for name, port in ports.items())
    tls = ["--tls-cert", tmp_path / "tls/a.pem", "--tls-key", tmp_path / "tls/a.key"]
    tls += ["--tls-ca", tmp_path / "tls/ca.pem"]
    seeds = ["--seed", ",".join(f"127.0.0.1:{port}" for port in ports.values()), *tls]
    with ExitStack() as stack:
        hosts = {}
        for name, port in ports.items():
            authority.issue(tmp_path / "tls", name)
            variables = {
                "FUSEE_WORKER_NAME": name,
                "FUSEE_CLUSTER_ME": name,
                "FUSEE_CLUSTER_REPLICAS": replicas,
                "FUSEE_CLUSTER_CERTIFICATES": str(tmp_path / "tls"),
                "FUSEE_SERVER_LISTEN": f"127.0.0.1:{port + 1}",
            }
            hosts[name] = stack.enter_context(supervised(tmp_path / name, 1, **variables))
        wait_until(lambda: fusee("cluster", "init", *seeds).exit_code == 0, every_s=0.1)
        assert list(balanced(tmp_path, 3, *seeds)) == ["a/1", "b/1", "c/1"]
        assert "c/1" in fusee("cluster", "status", *seeds).stdout

        primary = status(tmp_path, *seeds)["primary"]["name"]
        hosts[primary].terminate()
        assert hosts[primary].wait() == 0

        assert f"{primary}/1" not in balanced(tmp_path, 2, *seeds)
        done = fusee(
            "runs", "start", "job", "one", json.dumps({"path": str(tmp_path / "tls")}), *seeds
        )
        assert done.exit_code == 0, done.output
        wait_until(lambda: "completed" in fusee("runs", "show", "one", *seeds).stdout, every_s=0.1)
