"""`fusee run` exports through the real SDK and OTLP exporter to a real collector."""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import sys
from contextlib import contextmanager

import pytest
from click.testing import CliRunner

from cluster.local.ports import free_ports
from fusee.cli.main import cli
from tests.real.capabilities import needs
from tests.support.children import ROOT, environment
from tests.support.waiting import wait_until
from tests.support.web import Client

pytestmark = [pytest.mark.real, pytest.mark.slow, needs("linux")]


@pytest.fixture
def collector(tmp_path):
    """Start Rotel; yield its port, and a function that returns what it has received as text."""
    python = ROOT / ".venv-collector/bin/python"
    if not python.exists():
        report = pytest.fail if os.environ.get("CI_NEEDS_ALL_TOOLS") else pytest.skip
        report("this test needs the collector: run `.ci/collector .venv/bin/python`")
    libraries = python.resolve().parents[1] / "lib"  # The collector links to libpython.
    http, grpc = free_ports(2)
    output = tmp_path / "collector.log"
    command = [
        python.parents[1] / "lib/python3.13/site-packages/rotel/rotel-agent",
        *("start", "--exporter", "blackhole"),
        *("--otlp-http-endpoint", f"127.0.0.1:{http}", "--otlp-grpc-endpoint", f"127.0.0.1:{grpc}"),
        *("--debug-log", "traces", "--debug-log", "metrics", "--debug-log-verbosity", "detailed"),
    ]
    with (
        output.open("w") as log,
        subprocess.Popen(
            command, stdout=log, stderr=log, env=environment(LD_LIBRARY_PATH=str(libraries))
        ) as process,
    ):
        try:
            wait_until(lambda: process.poll() is not None or is_listening(http), every_s=0.02)
            assert process.poll() is None, output.read_text()
            yield http, output.read_text
        finally:
            process.kill()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def fusee_run(directory, port, *options, **variables):
    command = [sys.executable, "-m", "fusee.cli", "run", "tests.telemetry.app:order", *options]
    env = environment(
        FUSEE_DIR=str(directory),
        OTEL_EXPORTER_OTLP_ENDPOINT=f"http://127.0.0.1:{port}",
        OTEL_BSP_SCHEDULE_DELAY="20",
        **variables,
    )
    with subprocess.Popen(command, cwd=ROOT, env=env, stderr=subprocess.PIPE, text=True) as process:
        try:
            while "runs order@1" not in (line := process.stderr.readline()):
                assert line, "the process has ended"
            yield process
        finally:
            process.kill()


def runs(directory, *arguments):
    result = CliRunner().invoke(cli, ["runs", *arguments, "--dir", str(directory)])
    assert result.exit_code == 0, result.stderr
    return result.stdout


def test_a_run_is_one_trace_across_a_kill(tmp_path, collector):
    (port, received), data = collector, tmp_path / "data"
    with fusee_run(data, port):
        runs(data, "start", "order", "a")
        wait_until(lambda: "step price" in received() and "start order" in received(), every_s=0.02)
    with fusee_run(data, port, OTEL_SERVICE_NAME="shop", OTEL_METRIC_EXPORT_INTERVAL="100"):
        runs(data, "signal", "a", "go")
        wait_until(
            lambda: all(w in received() for w in ("run order", "signal go", "runs.finished")),
            every_s=0.02,
        )
        journal = json.loads(runs(data, "show", "a", "--journal", "-o", "json"))["journal"]

    spans = re.findall(r"Trace ID\s*: (\w+).*?Name\s*: ([^\n]+)", received(), re.DOTALL)
    trace_id = json.loads(journal[0]["outcome"])[0]
    assert sorted(name for of_trace, name in spans if of_trace == trace_id) == [
        *("run order", "start order", "step charge", "step charge", "step price")
    ]
    assert "shop" in received()


def test_a_start_over_http_continues_its_trace_under_workers(tmp_path, collector):
    (port, received), (api_port,), trace_id = collector, free_ports(1), "ab" * 16
    with fusee_run(tmp_path, port, "--workers=1", FUSEE_API=f"127.0.0.1:{api_port}") as process:
        api, caller = Client(api_port), f"00-{trace_id}-{'1' * 16}-01"
        api.post("/runs", {"id": "a", "workflow": "order"}, traceparent=caller)
        api.post("/runs/a/signals/go", traceparent=caller)
        assert api.get("/runs/a/result?wait=5m").json["status"] == "completed"
        wait_until(lambda: "signal go" in received() and "run order" in received(), every_s=0.02)
        process.terminate()
        process.communicate()

    spans = re.findall(r"Trace ID\s*: (\w+).*?Name\s*: ([^\n]+)", received(), re.DOTALL)
    assert sorted(name for of_trace, name in spans if of_trace == trace_id) == [
        *("run order", "signal go", "start order", "step charge", "step charge", "step price")
    ]


def test_a_collector_that_hangs_blocks_neither_a_step_nor_the_exit(tmp_path):
    """The exporter would wait for a day, so the test only ends if Fusee does not wait for it."""
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        fusee_run(tmp_path, silent.getsockname()[1], OTEL_EXPORTER_OTLP_TIMEOUT="86400") as process,
    ):
        runs(tmp_path, "start", "order", "a")
        with silent.accept()[0]:
            runs(tmp_path, "signal", "a", "go")
            assert runs(tmp_path, "watch", "a").endswith("completed\n")
            process.terminate()

            assert process.wait(300) == 0
