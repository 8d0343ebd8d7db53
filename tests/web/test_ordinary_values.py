"""The HTTP API, the UI and the command take and show naive datetimes and NaN as valid JSON."""

import json
import subprocess
import sys
from datetime import datetime

import pytest

from fusee import Context, Engine, workflow
from fusee.web.ui.argument_fields import arguments_in, fields_of
from tests.support.web import Client, free_ports

PLAIN = ["2026-06-01T12:00:00", "NaN"]


async def measure(at: datetime, limit: float) -> tuple[datetime, float]:
    return at, limit - limit


@workflow
async def report(ctx: Context, at: datetime, limit: float) -> tuple[datetime, float]:
    return await ctx.step(measure, at, limit)


def test_the_api_takes_and_returns_the_plain_forms():
    (port,) = free_ports(1)
    with Engine.open(":memory:", workflows=[report], api=f"127.0.0.1:{port}"):
        api, given = Client(port), {"at": PLAIN[0], "limit": "Infinity"}
        api.post("/runs", {"id": "a", "workflow": "report", "input": given})

        assert api.get("/runs/a/result").json["result"] == PLAIN
        (entry,) = api.get("/runs/a/journal").json["entries"]
        assert json.loads(entry["input"], parse_constant=pytest.fail) == given


@pytest.mark.real
def test_the_command_takes_and_prints_the_plain_forms(tmp_path):
    def command(*words):
        line = [sys.executable, "-m", "fusee.cli", "runs", *words, "--dir", str(tmp_path)]
        return subprocess.check_output(line)

    with Engine.open(tmp_path, workflows=[report]) as engine:
        command("start", "report", "a", json.dumps({"at": PLAIN[0], "limit": "-Infinity"}))
        engine.sync.get(report, "a").result()

        assert json.dumps(PLAIN, separators=",:").encode() in command("show", "a")
        assert json.loads(command("show", "a", "--output", "json"), parse_constant=pytest.fail)


def test_a_field_for_a_number_takes_the_form_that_the_pages_show():
    fields = fields_of({"properties": {"limit": {"type": "number"}}}, {})

    assert arguments_in({"argument.limit": " -Infinity"}, fields) == {"limit": "-Infinity"}
