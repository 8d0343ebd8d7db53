"""A group of real processes is upgraded from the previous release, one by one, under load."""

from __future__ import annotations

import shutil
import subprocess
import sys
from itertools import count

import pytest

from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
from tests.support.apps.order_replica import STEPS
from tests.support.groups.clusters import NAMES
from tests.support.groups.order_group import HANG_S, OrderGroup, order_group
from tests.support.release import (
    release_environment,
    unpack_release,
)
from tests.web.test_overview import command_ui, totals_in

pytestmark = [pytest.mark.slow, pytest.mark.real]
LIVES = count()


def put_under_load(group: OrderGroup, name: str) -> None:
    """Wait until the group is whole and a replica that has just started completes orders."""
    group.until_healthy()
    prefix = f"{name}{next(LIVES)}"
    group.tell(name, f"load {prefix}")
    group.until(lambda: f"{prefix}-5" in group.results())


def restart(group: OrderGroup, name: str, environment: dict[str, str] | None = None) -> None:
    assert group.stop(name) == 0, group.log(name)
    group.start(name, environment)
    put_under_load(group, name)


def is_primary(group: OrderGroup, name: str) -> bool:
    return (group.document("status").get("primary") or {}).get("name") == name


def lead(group: OrderGroup, name: str) -> None:
    """Make a replica the primary, and wait until it has committed some orders."""

    def leads() -> bool:
        group.command("failover", "--to", name, "--yes")
        return is_primary(group, name)

    group.until(leads)
    done = len(group.results())
    group.until(lambda: len(group.results()) > done + 10)


def levels(group: OrderGroup) -> tuple[int, list[int]]:
    """Return the group's level and those that its replicas read, once all of them answer."""
    while True:
        shown = group.document("upgrade")
        readable = [one["readable_level"] for one in shown["replicas"]]
        if None not in readable:
            return shown["format_level"], readable
        group.until_healthy()


def test_a_group_is_upgraded_from_the_release_under_load_and_loses_nothing(tmp_path):
    release, old = release_environment(unpack_release(tmp_path / "release")), OLDEST_LEVEL
    with order_group(tmp_path) as group:
        for name in NAMES:
            group.start(name, release)
        group.until_blank(*NAMES)
        init = [sys.executable, "-m", "fusee.cli", "cluster", "init", "--seed", group.seeds]
        subprocess.run(init, env=release, check=True, capture_output=True, timeout=HANG_S)
        for name in NAMES:
            put_under_load(group, name)
        assert levels(group) == (old, [old] * 3)

        # Either release may lead the other, and an upgraded primary can be rolled back.
        restart(group, "a")
        lead(group, "a")
        restart(group, "a", release)
        assert levels(group) == (old, [old] * 3)
        restart(group, "a")
        restart(group, "b")
        lead(group, "c")
        check_overview_has_the_old_runs(group)
        check_finalizing_is_refused(group, f"c reads only format level {old}: upgrade Fusee on it")

        assert group.stop("c") == 0
        shutil.copytree(tmp_path / "c", tmp_path / "c-at-the-old-level")
        check_finalizing_is_refused(group, "c does not answer")
        group.start("c")
        put_under_load(group, "c")
        assert levels(group) == (old, [NEWEST_LEVEL] * 3)

        group.until(lambda: group.command("upgrade", "--finalize").exit_code == 0)
        group.until_healthy()
        for name in NAMES:
            group.kill(name)
        for name in NAMES:
            group.start(name)
        put_under_load(group, "a")
        assert levels(group) == (NEWEST_LEVEL, [NEWEST_LEVEL] * 3)

        check_overview_has_the_old_runs(group)
        check_release_is_refused(group, release, old)
        check_nothing_is_lost(group)


def check_finalizing_is_refused(group: OrderGroup, obstacle: str) -> None:
    done = group.command("upgrade", "--finalize")
    assert done.exit_code == 5
    assert obstacle in done.stderr


def check_overview_has_the_old_runs(group: OrderGroup) -> None:
    """The rollups have the runs that either release has stored, also after a rollback."""
    results = len(group.results())
    with command_ui(seeds=group.addresses.values()) as browser:
        started, completed, failed = totals_in(browser.text("overview"))
    assert started >= completed >= results > failed == 0


def check_release_is_refused(group: OrderGroup, release: dict[str, str], old: int) -> None:
    """The release opens no upgraded directory, and the group refuses it on any other."""
    directory = group.directory
    assert group.stop("c") == 0
    group.start("c", release)
    assert group.stop("c") != 0
    assert f"written in format {NEWEST_LEVEL}; this build reads format 1" in group.log("c")

    (directory / "c").rename(directory / "c-upgraded")
    (directory / "c-at-the-old-level").rename(directory / "c")
    group.start("c", release)
    why = f"the group has committed format level {NEWEST_LEVEL}, and replica c (slot 2) runs a"
    group.until(lambda: why in group.log("a") and why in group.log("b"))
    group.kill("c")

    shutil.rmtree(directory / "c")
    waits = group.log("c").count("belongs to no group yet")
    group.start("c", release)
    group.until(lambda: group.log("c").count("belongs to no group yet") > waits)
    refused = group.command("replace", "c", "--with", group.addresses["c"])
    assert refused.exit_code == 5
    assert f"c reads only level {old}: upgrade Fusee on it" in refused.stderr


def check_nothing_is_lost(group: OrderGroup) -> None:
    """Every acknowledged order has its result on the upgraded group, and no key had two inputs."""
    assert group.stop("a") == 0
    group.start("a")
    acked = [run_id for (run_id,) in group.printed("acked")]
    told = group.printed("result")
    for run_id in acked:
        group.tell("b", f"result {run_id}")
    group.until(lambda: len(group.printed("result")) == len(told) + len(acked))

    assert all(value == run_id + "+" * STEPS for run_id, value in group.printed("result"))
    assert group.results().keys() == set(acked)
    assert len({key for key, _ in group.calls()}) == len({tuple(call) for call in group.calls()})
