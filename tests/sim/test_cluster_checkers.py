"""The checkers of the cluster level report planted violations."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from msgspec.structs import replace

from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory, load_superblock, save_superblock
from fusee.log.batch import build_batch
from fusee.log.superblock import BatchId
from fusee.testing.world.device import SimDevice
from fusee.vr.messages import ExitView, Prepare, PrepareOk
from sim.cluster.clocks import SOUND_US
from sim.cluster.snapshots import Snapshot
from sim.harness.cluster import ClusterHarness
from sim.protocol.convergence import StableViewChecker
from sim.protocol.disk import GROUP

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.log.batch import Batch


@pytest.fixture
def play() -> Iterator[ClusterHarness]:
    """A group in which one run has ended, and nothing is wrong."""
    play = ClusterHarness()

    async def story() -> None:
        primary = await play.lead()
        await play.start(primary.world, "a", [["effect", 0]])
        await play.result(primary.world, "a")
        await play.lead()

    play.run(story())
    assert play.group.ledger.violations == []
    yield play
    play.group.end()


def blamed(play: ClusterHarness) -> str:
    return "\n".join(play.group.ledger.violations)


def batch_behind(last: Batch, *, later_us: int = 0) -> Batch:
    ts_us = last.ts_us + later_us
    return build_batch(GROUP, last.epoch, last.view, last.op + 1, last.hash, last.op, ts_us, [])


def ack_of(batch: Batch, view: int) -> PrepareOk:
    durable = BatchId(batch.op, batch.hash)
    return PrepareOk(epoch=batch.epoch, view=view, durable=durable, head_op=batch.op)


def test_an_ack_of_a_batch_that_is_not_on_the_disk_is_a_violation(play):
    witness = play.group.witness
    last = witness.decided[-1]
    witness.promises.said(play.backup().process, ack_of(last, last.view))
    assert not blamed(play)

    witness.promises.said(play.backup().process, ack_of(batch_behind(last), last.view))
    assert f"acknowledges op {last.op + 1} without it" in blamed(play)


def test_an_ack_in_a_view_that_is_not_on_the_disk_is_a_violation(play):
    witness = play.group.witness
    last = witness.decided[-1]
    witness.promises.said(play.backup().process, ack_of(last, last.view + 1))

    assert "a view that it may forget" in blamed(play)


def test_two_batches_for_one_view_and_op_are_a_violation(play):
    witness = play.group.witness
    other = batch_behind(witness.decided[-2], later_us=1)
    prepare = Prepare(epoch=other.epoch, view=other.view, batch=other.data, commit=BatchId())
    witness.promises.said(play.group.primary, prepare)

    assert f"orders another op {other.op}" in blamed(play)


def test_a_batch_that_is_called_decided_on_one_disk_is_a_violation(play):
    group = play.group
    primary, last = group.primary, group.witness.decided[-1]
    group.network.change({(primary.world.slot, slot) for slot in range(3)})
    primary.node.mark(last.ts_us)
    play.run(play.sleep(0.05))
    group.witness.promises.decided(primary.node.node.replica.state.tail.get(last.op + 1).batch)

    assert "is on 1 disks" in blamed(play)


@pytest.mark.parametrize("promise", ["epoch", "view", "log_view"])
def test_a_disk_that_takes_back_a_promise_is_a_violation(play, promise):
    promises, backup = play.group.witness.promises, play.backup()
    backup.leave()
    device = SimDevice(backup.disk, watcher=backup.platters)
    for change in (1, -1):
        assert not blamed(play)
        stored, _ = load_superblock(device)
        changed = {promise: getattr(stored.superblock, promise) + change}
        save_superblock(device, replace(stored.superblock, **changed), stored)
        promises.check_disk(backup)

    assert "goes back" in blamed(play)


def test_a_node_that_knows_of_less_than_before_is_a_violation(play):
    primary = play.group.primary
    news = primary.node.snapshot
    play.group.witness.on_news(primary, replace(news, decided_op=news.decided_op - 1))

    assert "decides less than before" in blamed(play)


def test_an_empty_disk_in_the_name_of_a_lost_one_is_a_violation(play):
    lost = play.backup()
    lost.lose_disk()
    as_founded = new_member(BootstrapPoint(GROUP), lost.members, lost.slot)
    format_directory(SimDevice(lost.disk), as_founded, now_us=0)
    play.group.witness.promises.check_disk(lost)

    assert "in the name of a disk that is lost" in blamed(play)


def test_a_time_that_no_sound_clock_has_told_is_a_violation(play):
    primary = play.group.primary
    primary.node.mark(primary.world.now_us + 2 * SOUND_US)
    play.run(play.sleep(0.05))

    assert "ahead of the true time" in blamed(play)


def test_views_that_go_on_changing_when_all_is_calm_are_a_violation(play):
    async def story() -> None:
        calm = StableViewChecker()
        while not play.group.is_stored():
            await play.sleep(0.05)
        while not play.group.has_settled(calm):
            play.group.primary.node.hand_over(None)
            await play.sleep(0.1)

    play.run(story())

    assert "a healthy group goes from views" in blamed(play)


def test_a_vote_of_who_was_replaced_is_a_violation(play):
    group, old = play.group, play.backup()
    group.succeed(old)
    play.run(play.until(lambda: old.is_retired, "nobody is replaced"))
    group.witness.promises.said(old.process, ExitView(epoch=1, view=1))
    assert not blamed(play)

    group.witness.promises.said(old.process, ExitView(epoch=2, view=1))
    assert "of which it is no member" in blamed(play)


def test_a_copy_that_passes_for_its_member_is_a_violation(play):
    copied = play.backup()
    Snapshot(copied).restore()  # It has all that the others remember, so nothing stops it.
    play.run(play.sleep(0.5))

    assert "passes for its member" in blamed(play)


def test_two_first_tables_are_a_violation(play):
    other = play.backup()
    other.lose_disk()
    members = tuple(replace(one, incarnation=one.name.encode() * 8) for one in other.members)
    format_directory(SimDevice(other.disk), new_member(BootstrapPoint(GROUP), members, 0), now_us=0)
    play.group.witness.promises.check_disk(other)

    assert "founded with other members" in blamed(play)
