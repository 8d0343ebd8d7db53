"""Seeds of the server levels are clean, do some work, and are repeatable."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from fusee.testing.world.outcome import SeedVerdict
from sim.levels import server
from sim.levels.fleets import server as fleets_server
from sim.levels.model import server as model_server
from sim.levels.pools import group as pools_group
from sim.levels.pools import server as pools_server
from sim.levels.pools import standalone as pools

TRACES = """
import gc
from sim.levels import server
from sim.levels.model import server as model_server
gc.disable()  # As in a campaign: a collection may make a run log an error that nothing awaited.
print([level.run_seed(seed).trace_hash for level in (server, model_server) for seed in (1, 2)])
"""


@pytest.mark.slow
@pytest.mark.parametrize("level", [server, model_server])
def test_seeds_with_workers_are_clean_and_move_shards(level):
    outcomes = [level.run_seed(seed) for seed in range(4)]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    assert sum(outcome.counters["steps"] for outcome in outcomes) > 20 * len(outcomes)
    marks = {mark for outcome in outcomes for mark in outcome.marks}
    assert {"server:group", "server:standalone", "lease:moved", "lease:reclaimed"} <= marks


@pytest.mark.slow
def test_seeds_with_fleets_are_clean_and_move_open_runs():
    outcomes = [fleets_server.run_seed(seed) for seed in range(6)]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    marks = {mark for outcome in outcomes for mark in outcome.marks}
    assert {"fleet:open-run-moved", "fleet:id-reused", "fleet:calm"} <= marks


@pytest.mark.slow
@pytest.mark.parametrize("level", [pools, pools_server, pools_group])
def test_seeds_with_served_pools_are_clean_and_lose_private_pools(level):
    outcomes = [level.run_seed(seed) for seed in range(10)]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    marks = {mark for outcome in outcomes for mark in outcome.marks}
    assert {"pool:private", "pool:private-lost", "pool:calm"} <= marks
    assert any(mark.startswith("at-most-once:interrupted") for mark in marks)


@pytest.mark.slow
def test_a_closing_replica_gives_a_new_primary_time_to_ask_for_its_outcome():
    assert pools_group.run_seed(182).verdict is SeedVerdict.CLEAN


@pytest.mark.slow
def test_an_upgrade_may_cut_a_worker_off_before_it_logs_its_last_commit():
    seed = model_server.Seed(1740801117, server.Options())

    assert seed.run().verdict is SeedVerdict.CLEAN


@pytest.mark.slow
def test_parking_does_not_keep_restarting_the_look_ups_of_a_repeated_signal():
    assert server.run_seed(9726647442, server.Options()).verdict is SeedVerdict.CLEAN


@pytest.mark.slow
@pytest.mark.real
def test_a_seed_with_workers_leaves_the_same_trace_under_another_hash_seed():
    def traces(hash_seed: str) -> bytes:
        environment = os.environ | {"PYTHONHASHSEED": hash_seed}
        command = [sys.executable, "-c", TRACES]
        return subprocess.check_output(command, env=environment, cwd=Path(__file__).parents[2])

    assert traces("1") == traces("2")
