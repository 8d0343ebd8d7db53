"""Runs of an earlier release get their states."""

from __future__ import annotations

import json
import shutil
import tarfile

import pytest
from click.testing import CliRunner

from fusee import Engine
from fusee.cli.main import cli
from tests.compat import level_4_runs, troubled_runs
from tests.compat.record_fixture import FIXTURES
from tests.compat.stored import unpack
from tests.compat.troubled_runs import STATES
from tests.support.aio import in_loop

pytestmark = pytest.mark.real


def fusee(*arguments):
    result = CliRunner().invoke(cli, list(map(str, arguments)))
    assert result.exit_code == 0, result.output
    return result.stdout


def listed(*target):
    runs = json.loads(fusee("runs", "list", "-o", "json", *target))["runs"]
    return {run["id"]: (run["state"], run["step"], run["attempt"], run["error"]) for run in runs}


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    """A directory `data` that a release has written, and its backup."""
    return unpack("programs/troubled-runs", tmp_path_factory.mktemp("recorded"))


@pytest.mark.parametrize("source", ["directory", "backup"])
@in_loop
async def test_runs_that_the_release_left_have_their_states(recorded, tmp_path, source):
    directory = tmp_path / "data"
    if source == "backup":
        fusee("backup", "restore", directory, "--url", recorded / "data-backup")
    else:
        shutil.copytree(recorded / "data", directory)

    from_files = listed("--dir", directory)
    async with Engine.open(directory, workflows=troubled_runs.WORKFLOWS) as engine:
        rows = [row async for row in engine.runs()]
        counted = await engine.count("error = 'ConnectionError' GROUP BY state")

    assert from_files == STATES
    assert {row.id: (row.state, row.step, row.attempt, row.error) for row in rows} == STATES
    assert counted.groups == {"retrying": 1}


@pytest.mark.parametrize("fixture", sorted(FIXTURES.glob("format-*")), ids=lambda path: path.name)
def test_the_runs_of_each_format_version_have_their_states(fixture, tmp_path):
    with tarfile.open(fixture) as archive:
        archive.extractall(tmp_path, filter="data")

    for kind in ("closed", "killed"):
        found = listed("--dir", tmp_path / kind)

        assert found["retrying"][0::2] == ("retrying", 2)
        assert found["failed"][3].endswith("tea is sold out")
        states = [found[name][0] for name in ("completed", "parked", "sleeping", "in-step")]
        assert states == [None, "waiting", "waiting", "active"]


@in_loop
async def test_an_old_encrypted_backup_has_states_and_no_errors(tmp_path):
    with tarfile.open(FIXTURES / "format-4.tar.xz") as archive:
        archive.extractall(tmp_path, filter="data")
    fusee("backup", "restore", tmp_path / "restored", "--url", tmp_path / "backup")

    opened = Engine.open(
        tmp_path / "restored", workflows=level_4_runs.WORKFLOWS, key=level_4_runs.KEY
    )
    async with opened as engine:
        rows = {row.id: row async for row in engine.runs()}

    assert (rows["delayed"].state, rows["paused"].state) == ("delayed", "paused")
    assert {row.error for row in rows.values()} == {None}
