"""The commands that load an application's interceptors, and the starts that give headers."""

from __future__ import annotations

import subprocess
import sys
from contextlib import contextmanager

import pytest

from cluster.local.ports import free_ports
from fusee import Engine
from tests.embed.hooks import tenants
from tests.encryption.canaries import KEY
from tests.support.children import environment
from tests.support.waiting import wait_until
from tests.support.web import Client

APP = tenants.__name__
OPTION = f"--interceptors={APP}:INTERCEPTORS"


@contextmanager
def running(*arguments, **variables):
    command = [sys.executable, "-m", "fusee.cli", *map(str, arguments), OPTION]
    with subprocess.Popen(command, env=environment(**variables)) as process:
        try:
            yield process
        finally:
            process.terminate()


@pytest.mark.real
@pytest.mark.parametrize("command", [["run"], ["dev", "--no-ui"]], ids=["run", "dev"])
def test_a_header_of_the_command_line_reaches_the_interceptors(fusee, tmp_path, command):
    start = ("runs", "start", "leaf", "a", "--dir", tmp_path, "--header", "tenant=a=b")
    with running(
        *command, f"{APP}:WORKFLOWS", FUSEE_DIR=str(tmp_path), FUSEE_HEALTH="false"
    ) as app:
        wait_until((tmp_path / "owner.sock").is_socket, process=app)
        assert fusee(*start).exit_code == 0

        fusee("runs", "watch", "a", "--dir", tmp_path)
        assert '"a=b"' in fusee("runs", "show", "a", "--dir", tmp_path).stdout


@pytest.mark.real
def test_the_headers_of_an_http_start_reach_the_interceptors_of_a_step_worker(tmp_path):
    (port,), keys = free_ports(1), tmp_path / "keys"
    keys.write_text(KEY.hex())
    keys.chmod(0o600)
    body = {"id": "p", "workflow": "pooled"}
    with (
        Engine.open(":memory:", workflows=[tenants.pooled], api=f"127.0.0.1:{port}", key=KEY) as e,
        running("work", APP, "--pool=shop", f"--url=http://127.0.0.1:{port}", "--key-file", keys),
    ):
        client = Client(port)
        for bad, status in ((7, 400), ("x" * 9_000, 413)):
            assert client.post("/runs", {**body, "headers": {"tenant": bad}}).status == status
        client.post("/runs", {**body, "headers": {"tenant": "acme"}})

        assert e.sync.get(tenants.pooled, "p").result() == ["in_pool acme", "acme"]


@pytest.mark.parametrize(
    ("target", "text"),
    [
        (APP, "names no interceptors"),
        (f"{APP}:missing", "has no attribute 'missing'"),
        (f"{APP}:Tenants", "takes instances"),
    ],
)
def test_a_wrong_name_of_interceptors_is_a_usage_error(fusee, tmp_path, target, text):
    result = fusee("replay", tmp_path, f"{APP}:WORKFLOWS", "--interceptors", target)

    assert (result.exit_code, text in result.stderr) == (2, True)


@pytest.mark.parametrize("headers", [["tenant"], ["=a"], ["a=1", "a=2"]])
def test_a_malformed_header_is_a_usage_error(fusee, tmp_path, headers):
    options = [f"--header={header}" for header in headers]

    result = fusee("runs", "start", "leaf", "a", "--dir", tmp_path, *options)

    assert (result.exit_code, "as NAME=VALUE" in result.stderr) == (2, True)
