"""An engine's state matches the committed log through every change of role."""

from __future__ import annotations

import tracemalloc
from contextlib import suppress
from itertools import count
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.base.checksum import NO_HASH
from fusee.base.ids import OpNumber, Reign
from fusee.base.limits import SHARD_COUNT
from fusee.engine.commands import delete, start
from fusee.engine.commands import signal as signal_command
from fusee.engine.commands.start import StartPolicy
from fusee.engine.commit_log import PrimaryRole
from fusee.engine.core import Core
from fusee.engine.ops import continue_as_new
from fusee.engine.ops.wait import signals_of
from fusee.engine.projection.recovery import Recovery
from fusee.engine.residency.timer_index import TimerIndex
from fusee.engine.roles import Roles, undo_groups
from fusee.engine.runs import inherited_signals
from fusee.engine.runs.lookup import CommandRefusal, find_open
from fusee.engine.runs.run_table import DamagedTable, RunTable
from fusee.engine.scheduler import RunScheduler
from fusee.engine.turns.runner import closed
from fusee.log.batch import BatchKind, build_batch
from fusee.record.group import CLOSES, decode_section, encode_section
from fusee.record.kinds import Closed, Scheduled, Started, Status
from fusee.replay.runs import NoSteps
from fusee.runtime.store_sync.startup import OpenedStore
from fusee.store.location import MemoryLocation
from fusee.store.validation import open_database
from sim.checkers.rebuilt_state import compare
from sim.harness.engine_group import Group, InMemoryReplica
from sim.harness.roles import RoleHarness
from sim.scenarios.engine.a_deposed_engine_is_as_rebuilt import Orders
from sim.scenarios.engine.ops.runs_continue_without_a_gap import Relay
from sim.store.run_log import GROUP_ID, RunLog

IDS = ("a", "b", "c")
starts = st.tuples(
    st.sampled_from(IDS),
    st.integers(0, 3),
    st.sampled_from(("fail", "use_existing", "terminate_existing")),
)
signals = st.tuples(st.sampled_from(IDS), st.integers(0, 5))
continuations = st.tuples(st.sampled_from(IDS))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("surviving", "seed", "comes_back"),
    [(0, 1, True), (1, 2, True), (3, 3, False), (5, 4, True), (1000, 5, False)],
)
def test_a_deposition_at_any_append_leaves_the_committed_log(surviving, seed, comes_back):
    play = RoleHarness()
    play.app(Orders())

    appends = play.everywhere(surviving=surviving, seed=seed, comes_back=comes_back)

    assert appends > 20, "the application has shrunk"
    assert play.compared > 3 * appends


@pytest.mark.parametrize(("surviving", "seed"), [(0, 1), (1, 2)])
def test_a_deposition_at_any_append_loses_no_run_that_continues_another(surviving, seed):
    play = RoleHarness()
    play.app(Relay("short"))

    assert play.everywhere(surviving=surviving, seed=seed, comes_back=True) > 12


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6, 60))
def test_depositions_with_any_rest_leave_the_committed_log(seed):
    play = RoleHarness()
    play.app(Orders())
    play.everywhere(surviving=seed % 7, seed=seed, comes_back=seed % 2 == 0)


@pytest.mark.parametrize("seed", range(20))
def test_a_lead_that_goes_to_and_fro_loses_nothing(seed):
    play = RoleHarness()
    play.app(Orders())
    play.turmoil(seed)


def core_of(replica: InMemoryReplica, table: RunTable | None = None) -> Core:
    """Return an engine that takes calls and runs no turn."""
    return Core(
        replica,  # type: ignore[arg-type]
        table=table or RunTable(SHARD_COUNT),
        steps=NoSteps(),
        load_program=lambda run, machine: pytest.fail("no turn runs"),
        random=Random(0),
    )


def rebuilt(log: list) -> RunTable:
    """Return the runs that atomic groups hold, as recovery builds them."""
    recovery = Recovery(SHARD_COUNT)
    for atomic in log:
        recovery.apply_groups(decode_section(encode_section([group for _, group in atomic])))
    return recovery.finish()


def continue_run(core: Core, workflow_id: str) -> None:
    """Let the open run of an ID continue as a new one, as its code does."""
    run = find_open(core, workflow_id, None)
    signals_of(core, run)
    facts = run.facts()
    continue_as_new.start_next_run(
        core, run, Started("w", "1", b"next", facts.request_id, facts.at_us), (), ()
    )
    closed(core, run)


@given(st.lists(st.one_of(starts, signals, continuations), max_size=30), st.integers(0, 30))
def test_what_is_taken_back_has_never_been(calls, kept):
    group = Group()
    replica = group.primary = InMemoryReplica(group, 0)
    core = core_of(replica)
    for number, call in enumerate(calls):
        with suppress(CommandRefusal):
            if len(call) == 3:
                workflow_id, request, on_conflict = call
                started = Started("w", "1", b"", bytes([request]) * 16, number)
                policy = StartPolicy(on_conflict, "allow")
                start.start(core, workflow_id, started, policy)
            elif len(call) == 1:
                continue_run(core, call[0])
            else:
                signal_command.signal(core, call[0], None, "s", f"signal {call[1]}", b"")
    log = replica.take_undecided()

    undo_groups(core.table, log[kept:])

    before = rebuilt(log[:kept])
    assert compare(core.table, before).wrong == []
    assert [run.workflow_id for run in core.table.open_runs()] == [
        run.workflow_id for run in before.open_runs()
    ]
    assert core.table._requests == before._requests


def finished(core: Core, workflow_id: str) -> None:
    """End the run of an ID that began with the test."""
    run = find_open(core, workflow_id, None)
    core.table.close(run, Status.COMPLETED)
    core.append(run, [Closed(Status.COMPLETED, 1)], CLOSES)


def test_a_deletion_that_is_not_decided_leaves_the_run():
    group = Group()
    replica = group.primary = InMemoryReplica(group, 0)
    core = core_of(replica)
    started = Started("w", "1", b"", bytes(16), 1)
    start.start(core, "a", started, StartPolicy())
    finished(core, "a")
    kept = len(replica.undecided)
    deleted, _ = delete.delete(core, "a", None)
    assert (deleted.ordinal, deleted.was_there) == (1, True)
    log = replica.take_undecided()
    assert len(log) == kept + 1

    undo_groups(core.table, log[kept:])

    assert compare(core.table, rebuilt(log[:kept])).wrong == []
    assert list(rebuilt(log).all()) == []
    assert rebuilt(log).last_ordinal("a") == 1


def test_a_run_whose_signals_the_next_one_still_lacks_is_not_deleted():
    group = Group()
    replica = group.primary = InMemoryReplica(group, 0)
    core = core_of(replica)
    start.start(core, "a", Started("w", "1", b"", bytes(16), 1), StartPolicy())
    for number in range(3):
        signal_command.signal(core, "a", None, "s", f"{number}", b"x" * 700_000)
    continue_run(core, "a")

    with pytest.raises(CommandRefusal) as refused:
        delete.delete(core, "a", 1)
    assert "has not taken over yet" in str(refused.value.error)

    heir = find_open(core, "a", None)
    while inherited_signals.inherit(core, heir, inherited_signals.signals_in(heir)[0]):
        pass
    assert delete.delete(core, "a", 1)[0].was_there


def test_batches_of_the_protocol_hold_no_runs():
    recovery = Recovery(SHARD_COUNT)
    members = build_batch(
        group_id=bytes(16),
        epoch=1,
        view=1,
        op=OpNumber(1),
        prev=NO_HASH,
        commit_op=0,
        ts_us=1,
        sections=[(0, b"who belongs to the group")],
        kind=BatchKind.EPOCH,
    )

    recovery.apply(members)

    assert (recovery.op, list(recovery.table.all())) == (1, [])


@pytest.mark.parametrize("start_op", [1, 2])
def test_nobody_leads_whose_store_has_what_the_group_gave_up(start_op):
    given_up, instead = RunLog(), RunLog()
    given_up.start("a")
    instead.start("b")
    group, place = Group(), MemoryLocation()
    group.batches.append(instead.seal())
    database = open_database(place, GROUP_ID, base_op=0)
    database.apply([given_up.seal()])
    fold = OpenedStore(database, place, TimerIndex()).recovery
    replica = InMemoryReplica(group, 0)
    roles = Roles(RunScheduler(core_of(replica, fold.table)), replica, fold)  # type: ignore[arg-type]
    roles.change(PrimaryRole(Reign(1), OpNumber(start_op)))

    with pytest.raises(DamagedTable, match="has applied a batch 1 that is not in the group's log"):
        roles.catch_up()
    database.close()


def test_who_is_to_lead_may_take_a_store_that_stands_at_a_mark_of_its_own_reign():
    log, group, place = RunLog(), Group(), MemoryLocation()
    database = open_database(place, GROUP_ID, base_op=0)
    database.apply([log.mark()])
    replica, fold = InMemoryReplica(group, 0), Recovery(SHARD_COUNT, TimerIndex())
    roles = Roles(RunScheduler(core_of(replica, fold.table)), replica, fold)  # type: ignore[arg-type]
    roles.change(PrimaryRole(Reign(1), OpNumber(1)))

    roles.switch_store(OpenedStore(database, place).index)
    roles.catch_up()

    assert roles.leads
    database.close()


def test_due_times_are_read_again_after_a_deposition():
    recovery = Recovery(SHARD_COUNT, TimerIndex())
    run = recovery.table.add("a", Started("w", "1", b"", bytes(16), 1))
    group = Group()
    replica = group.primary = InMemoryReplica(group, 0)
    core = core_of(replica)
    core.append(run, [run.facts()])
    for position in count(1):
        core.append(run, [Scheduled(position, 2, "sleep", 1, due_us=100 - position)])
        if position == 3:
            break
    dues = recovery.dues
    assert dues is not None

    dues.begin([run])
    assert dues.first(run) is None
    assert not dues.read(10)

    first = dues.first(run)
    assert first is not None
    assert (first.due_us, first.position) == (97, 3)


def test_reading_some_due_times_costs_nothing_for_the_runs_that_are_still_unread():
    table, dues = RunTable(SHARD_COUNT), TimerIndex()
    dues.begin([table.add(str(number), None) for number in range(10_000)])

    tracemalloc.start()
    try:
        before_bytes = tracemalloc.get_traced_memory()[0]
        tracemalloc.reset_peak()
        assert dues.read(1)
        taken_bytes = tracemalloc.get_traced_memory()[1] - before_bytes
    finally:
        tracemalloc.stop()

    assert taken_bytes < 10_000, "all runs were listed"
