"""A fault that stops all commits or all runs makes the state unavailable, and no other does."""

from __future__ import annotations

import pytest

from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.problems import EngineFacts, problems_of, state_of
from fusee.base.worker_report import WorkerInfo, WorkerReport
from tests.admin.status.test_peer_reports import with_peers
from tests.support.fakes.replica_statuses import heard, standing


def server(workers, unowned=0, **shards):
    worker = WorkerInfo("w", "127.0.0.1:1", "1.0.3", [], {}, is_leaving=False, silent_ms=0)
    counts = {"held": 0, "moving": 0, "reserved": 0, "free": 0} | shards
    return EngineFacts(workers=WorkerReport([worker] * workers, 0, counts, 1, {}, unowned=unowned))


@pytest.mark.parametrize(
    ("facts", "state"),
    [
        (EngineFacts(is_blocked=True), "unavailable"),
        (EngineFacts(is_disk_hung=True), "unavailable"),
        (server(0, free=64), "unavailable"),
        (server(1, reserved=64), "unavailable"),
        (server(1, unowned=64, moving=64), "unavailable"),
        (server(1, held=1, reserved=63), "degraded"),
        (EngineFacts(is_paused=True, is_storage_full=True, held_runs=1), "degraded"),
        (server(1, moving=64), "healthy"),
    ],
)
def test_an_engine_that_can_run_nothing_is_unavailable(facts, state):
    assert state_of(problems_of(facts), facts.workers) == state


@pytest.mark.parametrize(
    ("hung", "cut_off", "state"),
    [
        ([0], [], "degraded"),
        ([1], [1], "degraded"),
        ([1, 2], [], "unavailable"),
        ([0], [2], "unavailable"),
        ([], [1, 2], "unavailable"),
    ],
)
def test_a_primary_without_a_quorum_of_working_disks_is_unavailable(hung, cut_off, state):
    reports = [standing(slot, is_disk_hung=slot in hung) for slot in range(3)]
    reports[0] = with_peers(reports[0], cut_off, echo_ms=9_000)

    view = evaluate_group([heard(one) for one in reports])

    assert (view.primary.replica, view.state) == ("r0", state)
