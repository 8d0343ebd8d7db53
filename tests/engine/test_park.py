"""Which parked runs of a store an engine arms timers for."""

from __future__ import annotations

from fusee.engine.residency.takeover import ActiveRunLoader, TakeoverReplay
from fusee.engine.residency.timer_index import TimerIndex
from fusee.engine.scheduler import RunScheduler
from fusee.record.kinds import OpKind, Scheduled, Started
from fusee.runtime.store_sync.startup import OpenedStore
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.harness.engine_group import Group, InMemoryReplica
from sim.store.run_log import GROUP_ID, RunLog
from tests.engine.test_roles import core_of


def test_a_run_that_has_ended_gets_no_timer_though_only_a_deleted_one_came_after_it():
    log = RunLog()
    for workflow_id in ("ends", "sleeps"):
        log.start(workflow_id)
        log.park(workflow_id, due_us=1)
    stored = stored_with(log)
    log.close("ends")
    log.start("ends")
    log.close("ends")
    log.delete("ends", 2)
    log.seal()
    stored.take(log.batches[1:])
    core = core_of(InMemoryReplica(Group(), 0), stored.recovery.table)

    RunScheduler(core).parking.begin()

    assert [key.workflow_id for key in core.timers.live] == ["sleeps"]


def test_a_run_that_has_parked_again_without_a_due_time_gets_no_timer():
    log = RunLog()
    log.start("waits")
    log.park("waits", due_us=1)
    stored = stored_with(log)
    log.add("waits", Scheduled(2, OpKind.WAIT, "paid", 1))
    log.park("waits", due_us=0)
    log.seal()
    stored.take(log.batches[1:])
    core = core_of(InMemoryReplica(Group(), 0), stored.recovery.table)

    RunScheduler(core).parking.begin()

    assert not core.timers.live


def stored_with(log: RunLog) -> OpenedStore:
    """Return a store that has a whole log."""
    log.seal()
    disk = StoreDisk()
    database = open_database(disk, GROUP_ID, base_op=0)
    database.apply(log.batches)
    return OpenedStore(database, disk)


def test_a_run_that_parks_before_its_turn_to_be_woken_is_left_asleep():
    group = Group()
    replica = group.primary = InMemoryReplica(group, 0)
    core = core_of(replica)
    run = core.table.add("late", Started("w", "1", b"", bytes(16), 1))
    core.append(run, [run.facts()])
    scheduler = RunScheduler(core)
    takeover = TakeoverReplay(core, scheduler.parking, ActiveRunLoader(core.table), TimerIndex())

    scheduler.parking.park(run)
    takeover.advance()

    assert not core.ready


def test_parked_runs_that_wait_for_an_earlier_timer_of_a_new_reign_stay_in_the_store():
    log = RunLog()
    log.start("awake")
    log.add("awake", Scheduled(1, OpKind.SLEEP, "sleep", 1, due_us=1))
    for number in range(30):
        log.start(f"parked {number}")
        log.park(f"parked {number}", due_us=2 + number)
    core = core_of(InMemoryReplica(Group(), 0), stored_with(log).recovery.table)
    scheduler = RunScheduler(core)
    scheduler.parking.window_runs_max = 10
    awake, dues = core.table.open_run("awake", 1), TimerIndex()
    dues.begin([awake])
    dues.read(10)
    scheduler.load_stored_runs(10)  # As a replica does before it leads.
    scheduler.begin_reign(dues)
    scheduler.fire_timers(100)

    awake.queued = False  # It is back.
    scheduler.advance_takeover()

    assert core.table.open_runs() == [awake]
    assert len([key for key in core.timers.live if key.workflow_id]) == 10
