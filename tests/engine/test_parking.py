"""Which parked runs of a store an engine arms timers for."""

from __future__ import annotations

from fusee.embed.stored import Stored
from fusee.engine.dues import Dues
from fusee.engine.waking import Waking
from fusee.record.kinds import Started
from fusee.store.opening import open_database
from fusee.testing.store_disk import StoreDisk
from sim.scenarios.role_group import Group, Seat
from sim.store.run_log import GROUP_ID, RunLog
from tests.engine.test_roles import core_of


def test_a_run_that_has_ended_gets_no_timer_though_only_a_deleted_one_came_after_it():
    log, disk = RunLog(), StoreDisk()
    for workflow_id in ("ends", "sleeps"):
        log.start(workflow_id)
        log.park(workflow_id, due_us=1)
    log.seal()
    database = open_database(disk, GROUP_ID, base_op=0)
    database.apply(log.batches)
    stored = Stored(database, disk)
    log.close("ends")
    log.start("ends")
    log.close("ends")
    log.delete("ends", 2)
    log.seal()
    stored.take(log.batches[1:])
    core = core_of(Seat(Group(), 0), stored.recovery.table)

    core.parking.begin()

    assert [key.workflow_id for key in core.timers.live] == ["sleeps"]


def stored_with(log: RunLog) -> Stored:
    """Return a store that has a whole log."""
    log.seal()
    disk = StoreDisk()
    database = open_database(disk, GROUP_ID, base_op=0)
    database.apply(log.batches)
    return Stored(database, disk)


def test_a_run_that_parks_before_its_turn_to_be_woken_is_left_asleep():
    group = Group()
    seat = group.primary = Seat(group, 0)
    core = core_of(seat)
    run = core.table.add("late", Started("w", "1", b"", bytes(16), 1))
    core.append(run, [run.facts()])
    waking = Waking(core, Dues())

    core.parking.park(run)
    waking.go_on()

    assert not core.ready
