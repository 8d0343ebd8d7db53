"""Runs of an earlier release get their states, and the stores of two releases agree."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tarfile

import pytest
from click.testing import CliRunner

from fusee import Engine
from fusee.cli.main import cli
from tests.compat import level_4_runs, troubled_runs
from tests.compat.record_fixture import FIXTURES
from tests.compat.troubled_runs import STATES
from tests.support.aio import in_loop
from tests.support.groups.clusters import NAMES
from tests.support.groups.order_group import HANG_S, OrderGroup, order_group
from tests.support.release import SERVER_RELEASE, release_environment, unpack_release

pytestmark = pytest.mark.real
PROGRAM = "tests.compat.troubled_runs"


def fusee(*arguments):
    result = CliRunner().invoke(cli, list(map(str, arguments)))
    assert result.exit_code == 0, result.output
    return result.stdout


def listed(*target):
    runs = json.loads(fusee("runs", "list", "-o", "json", *target))["runs"]
    return {run["id"]: (run["state"], run["step"], run["attempt"], run["error"]) for run in runs}


def python(environment, *arguments):
    command = [sys.executable, "-m", *map(str, arguments)]
    subprocess.run(command, env=environment, check=True, capture_output=True, timeout=HANG_S)


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return release_environment(unpack_release(tmp_path_factory.mktemp("release"), SERVER_RELEASE))


@pytest.fixture(scope="module")
def recorded(tmp_path_factory, release):
    """A directory `data` that the release has written, and its backup."""
    place = tmp_path_factory.mktemp("recorded")
    python(release, PROGRAM, place / "data")
    return place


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


def start(group: OrderGroup, name: str, environment: dict[str, str] | None) -> None:
    members = ",".join(f"{one}={address}" for one, address in group.addresses.items())
    group.start_python(
        name, ["-m", PROGRAM, str(group.directory / name), name, members], environment
    )


def do(group: OrderGroup, name: str, command: str, run_id: str) -> None:
    group.tell(name, f"{command} {run_id}")
    group.until(lambda: [f"{command}-{run_id}"] in group.printed("done"))


def listed_by(group: OrderGroup, name: str) -> dict[str, object]:
    """Make a replica the primary, and return its list."""

    def leads() -> bool:
        group.command("failover", "--to", name, "--yes")
        return (group.document("status").get("primary") or {}).get("name") == name

    group.until(leads)
    return listed("--seed", group.addresses[name])


@pytest.mark.slow
@pytest.mark.parametrize("upgraded", ["a", "b"], ids=["upgraded donor", "upgraded recipient"])
def test_two_releases_copy_checkpoints_and_agree_at_marks(recorded, release, tmp_path, upgraded):
    # A restored directory has no log, so the other replicas must copy its store.
    python(
        release, "fusee.cli", "backup", "restore", tmp_path / "a", "--url", recorded / "data-backup"
    )
    with order_group(tmp_path) as group:
        for name in NAMES:
            start(group, name, None if name == upgraded else release)
        group.until_blank("b", "c")
        group.until(lambda: group.command("init", "--from", "a").exit_code == 0)
        group.until(lambda: all(any((tmp_path / name).glob("runs-*.db")) for name in "bc"))
        resume = ["backup", "resume", "--seed", group.seeds]
        group.until(lambda: CliRunner().invoke(cli, resume).exit_code == 0)
        group.until_healthy()

        do(group, "c", "expire", "first")
        assert listed_by(group, upgraded) == STATES

        # The release changes runs in the upgraded store, without following them in `summaries`.
        assert group.stop(upgraded) == 0
        start(group, upgraded, release)
        group.until_healthy()
        do(group, upgraded, "resume", "paused")
        do(group, upgraded, "pause", "waiting")
        assert group.stop(upgraded) == 0
        start(group, upgraded, None)
        group.until_healthy()
        do(group, "c", "expire", "second")

        swapped = {"paused": STATES["waiting"], "waiting": STATES["paused"]}
        assert listed_by(group, upgraded) == STATES | swapped
        group.until_healthy()
        assert group.document("upgrade")["format_level"] == 4
        assert "written by another release" in group.log(upgraded)
        assert "differ" not in group.logs()
