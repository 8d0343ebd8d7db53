"""Each probe passes only on evidence, and depends only on the checks that concern it."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from fusee.admin.health.checks import (
    LAG_MS_MAX,
    PROBES,
    Check,
    EngineStage,
    ProbeOptions,
    Vitals,
    examine,
    passes,
)
from fusee.vr.status import Condition, NodeStatus, PeerStatus

numbers = st.integers(0, 10**6)
ages = st.none() | st.floats(0, 1e6)
peers = st.builds(
    PeerStatus, st.integers(0, 4), st.booleans(), ages, st.none() | numbers, st.none() | numbers
)
statuses = st.builds(
    NodeStatus,
    slot=st.integers(0, 4),
    at_us=numbers,
    epoch=numbers,
    view=numbers,
    log_view=numbers,
    view_since_us=numbers,
    condition=st.sampled_from(Condition),
    is_leading=st.booleans(),
    is_abdicated=st.booleans(),
    is_repairing=st.booleans(),
    primary=st.integers(0, 4),
    head_op=numbers,
    durable_op=numbers,
    commit_op=numbers,
    silence_ms=st.floats(150, 2000),
    quorum_ms=st.floats(100, 1400),
    loop_lag_ms=st.floats(0, 200),
    peers=st.lists(peers, max_size=4).map(tuple),
    primary_heard_ms=ages,
    told_op=st.none() | numbers,
)
vitals_of = st.builds(
    Vitals,
    stage=st.sampled_from(EngineStage),
    stopped=st.sampled_from(("", "OSError(5)")),
    loop_silent_ms=st.sampled_from((0.0, 4_999.0, 5_001.0)),
    status=st.none() | statuses,
    leads=st.booleans(),
    has_quorum=st.booleans(),
    lag_ms=ages,
)
probes = st.sampled_from(sorted(PROBES))
ANY = ProbeOptions()


def failing(probe: str, vitals: Vitals, **asked: object) -> set[str]:
    question = msgspec.structs.replace(ANY, **asked)
    return {
        found.check.value for found in examine(PROBES[probe], vitals, question) if found.trouble
    }


BACKUP = NodeStatus(
    slot=1,
    at_us=1,
    epoch=1,
    view=3,
    log_view=3,
    view_since_us=1,
    condition=Condition.NORMAL,
    is_leading=False,
    is_abdicated=False,
    is_repairing=False,
    primary=0,
    head_op=9,
    durable_op=9,
    commit_op=9,
    silence_ms=150,
    quorum_ms=100,
    loop_lag_ms=1,
    peers=(),
    primary_heard_ms=12,
    told_op=9,
)
PRIMARY = msgspec.structs.replace(BACKUP, slot=0, is_leading=True, primary_heard_ms=None)


def following(**status: object) -> Vitals:
    return Vitals(
        stage=EngineStage.OPEN, lag_ms=3.0, status=msgspec.structs.replace(BACKUP, **status)
    )


def leading(**changes: object) -> Vitals:
    sound = Vitals(stage=EngineStage.OPEN, lag_ms=0.0, status=PRIMARY, leads=True, has_quorum=True)
    return msgspec.structs.replace(sound, **changes)


def test_a_sound_group_has_one_primary_and_every_replica_is_ready():
    assert {probe for probe in PROBES if passes(probe, leading(), ANY)} == set(PROBES) - {"backup"}
    assert {probe for probe in PROBES if passes(probe, following(), ANY)} == set(PROBES) - {
        "primary"
    }


def test_an_engine_that_is_alone_leads_its_group_of_one():
    alone = Vitals(stage=EngineStage.OPEN, leads=True, has_quorum=True, lag_ms=0.0)

    assert {probe for probe in PROBES if passes(probe, alone, ANY)} == set(PROBES) - {"backup"}


def test_a_replica_is_not_ready_by_the_memory_of_a_primary():
    assert failing("readyz", following(primary_heard_ms=151)) == {"contact"}
    assert failing("readyz", following(primary_heard_ms=None)) == {"contact"}


def test_a_replica_is_not_ready_before_the_data_is_there():
    behind = msgspec.structs.replace(following(), lag_ms=LAG_MS_MAX + 1)

    assert failing("readyz", behind) == {"lag"}
    assert failing("readyz", behind, lag_ms_max=LAG_MS_MAX + 2) == set()
    assert failing("readyz", msgspec.structs.replace(following(), lag_ms=None)) == {"lag"}


def test_a_replica_that_waits_for_its_group_has_started_and_is_not_ready():
    blank = Vitals(stage=EngineStage.BLANK)

    assert passes("livez", blank, ANY)
    assert passes("startupz", blank, ANY)
    assert "founded" in failing("readyz", blank)


def test_who_reads_a_log_lives_and_has_not_started():
    opening = Vitals(stage=EngineStage.OPENING)

    assert passes("livez", opening, ANY)
    assert {probe for probe in PROBES if passes(probe, opening, ANY)} == {"livez"}


def test_who_closes_gets_no_traffic_and_is_not_killed():
    assert failing("primary", leading(stage=EngineStage.CLOSING)) == {"serving"}
    assert failing("readyz", leading(stage=EngineStage.CLOSING)) == {"serving"}
    assert passes("livez", leading(stage=EngineStage.CLOSING), ANY)


def test_a_primary_of_another_view_than_the_one_asked_for_is_none():
    assert failing("primary", leading(), view=3) == set()
    assert failing("primary", leading(), view=4) == {"primary"}


# ---------------------------------------------------------------- laws


@given(vitals_of, st.none() | statuses, st.booleans(), ages)
def test_liveness_depends_on_the_process_alone(vitals, status, has_quorum, lag_ms):
    elsewhere = msgspec.structs.replace(
        vitals, status=status, has_quorum=has_quorum, leads=not vitals.leads, lag_ms=lag_ms
    )

    assert passes("livez", vitals, ANY) == passes("livez", elsewhere, ANY)
    assert passes("livez", vitals, ANY) == (not vitals.stopped and vitals.loop_silent_ms < 5_000)


@given(vitals_of)
def test_a_primary_has_proof_of_its_quorum_and_is_no_backup(vitals):
    assume(vitals.status is not None)
    status = vitals.status

    if passes("primary", vitals, ANY):
        assert status.is_leading
        assert vitals.has_quorum
        assert not status.is_abdicated
        assert vitals.stage is not EngineStage.CLOSING
        assert not passes("backup", vitals, ANY)


@given(vitals_of)
def test_ready_means_heard_and_caught_up(vitals):
    status = vitals.status
    if passes("readyz", vitals, ANY) and status is not None:
        assert status.condition is Condition.NORMAL
        assert vitals.lag_ms is not None
        assert vitals.lag_ms <= LAG_MS_MAX
        if status.primary == status.slot:
            assert vitals.has_quorum
        else:
            assert status.primary_heard_ms is not None
            assert status.primary_heard_ms <= status.silence_ms


@given(probes, vitals_of)
def test_every_check_can_be_excluded(probe, vitals):
    wrong = failing(probe, vitals)

    assert passes(probe, vitals, ProbeOptions(exclude=frozenset(wrong)))
    for check in wrong:
        assert not passes(probe, vitals, ProbeOptions(exclude=frozenset(wrong - {check})))


@given(vitals_of)
def test_a_check_says_the_same_to_every_probe(vitals):
    everything = {found.check: found.trouble for found in examine(tuple(Check), vitals, ANY)}

    for checks in PROBES.values():
        for found in examine(checks, vitals, ANY):
            assert found.trouble == everything[found.check]


@pytest.mark.parametrize("probe", PROBES)
def test_a_stopped_engine_is_well_for_nobody_but_who_asks_whether_it_had_started(probe):
    assert passes(probe, leading(stopped="OSError(5)"), ANY) == (probe == "startupz")
