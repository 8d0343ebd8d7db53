"""A node and its run store: marks, chunks for others, and a member that is behind every log."""

from __future__ import annotations

import pytest

from fusee.base.checksum import hash128
from fusee.log.batch import BatchKind
from fusee.log.superblock import Checkpoint
from fusee.node.checkpoint_worker import CheckpointWorker
from fusee.vr.checkpoint.store_duties import (
    Build,
    Collect,
    Damaged,
    Made,
    ReadChunk,
    ReadManifest,
    StageChunk,
    Use,
)
from fusee.vr.state import Limits
from sim.protocol.store import MemberStore, checkpoint_at
from tests.node.groups import DISK_NS, Desk, Group


class Transfer:
    """Implements `node.store_line.Checkpoints` over the store that the simulator has."""

    def __init__(self, store: MemberStore) -> None:
        self._store = store
        self.used: list[Checkpoint] = []
        self.fails: OSError | None = None

    def export_chunks(self, checkpoint):
        if self.fails is not None:
            raise self.fails
        return self._store.carry_out(ReadManifest(0, checkpoint)).chunks

    def read_chunk(self, checkpoint, known):
        return self._store.carry_out(ReadChunk(0, checkpoint, known)).data

    def collect(self, checkpoint, chunks):
        return self._store.carry_out(Collect(checkpoint, chunks)).held

    def stage(self, known, data):
        assert hash128(data) == known
        self._store.carry_out(StageChunk(Checkpoint(), known, data))

    def build(self, checkpoint):
        return self._store.carry_out(Build(checkpoint)).content_id

    def install(self, checkpoint):
        self.used.append(checkpoint)


@pytest.fixture
def group():
    return Group()


def transfer_of(desk: Desk) -> Transfer:
    """Give a member a run store, on a thread that is slower than its node."""
    node, times = desk.node, desk.group.times
    node.replica.state.limits = Limits(kept_batches=0)  # Who is late asks the disks.
    transfer = Transfer(desk.storage.disk.store)
    node.store = CheckpointWorker(
        transfer,
        lambda call: times.later(DISK_NS, call),
        lambda call: times.later(1, call),
        node.on_store,
        node.on_failure,
    )
    return transfer


def mark(group: Group, primary: Desk) -> None:
    """Let the primary order a batch and a mark, and the stores of all who have it come there."""
    assert primary.node.store is not None
    primary.node.mark(1)
    primary.append(b"x")
    group.times.run(20)
    for desk in group.desks:
        whole_op = desk.node.replica.state.whole_op
        batches = [frame.batch for frame in desk.storage.disk.frames[:whole_op]]
        made = Made(
            checkpoint_at([one for one in batches if one.kind == BatchKind.CHECKPOINT_MARK][-1])
        )
        if made.checkpoint.op > desk.storage.disk.store.applied.op:
            desk.storage.disk.store.carry_out(made)
            desk.node.on_store(made)
    group.times.run(20)


def test_who_is_behind_every_log_takes_a_checkpoint_while_the_others_go_on(group):
    transfers = [transfer_of(desk) for desk in group.desks]
    primary = group.primary()
    mark(group, primary)
    behind = group.desks[(primary.slot + 1) % 3]
    group.isolate(behind.slot)
    for _ in range(3):
        mark(group, primary)
    missed_op = behind.node.replica.state.head_op + 1
    assert primary.storage.disk.base_op >= missed_op

    group.cut.clear()
    group.times.run(50)
    primary.append(b"y")
    group.times.run(300)

    assert primary.commit_log.committed == primary.commit_log.appended
    assert behind.node.replica.state.head_op == primary.node.replica.state.head_op
    assert transfers[behind.slot].used == [behind.storage.disk.checkpoint]


def test_a_run_store_that_fails_stops_its_node(group):
    transfers = [transfer_of(desk) for desk in group.desks]
    primary = group.primary()
    transfers[primary.slot].fails = OSError("the disk is gone")
    assert primary.node.store is not None
    primary.node.store.carry_out([ReadManifest(1, Checkpoint())])
    group.times.run(10)

    assert primary.node.snapshot.stopped is not None
    assert primary.node.snapshot.stopped.reason is transfers[primary.slot].fails


def test_a_mark_is_ordered_once_and_carries_nothing(group):
    for desk in group.desks:
        transfer_of(desk)
    primary = group.primary()
    mark(group, primary)
    primary.append(b"z")
    group.times.run(20)

    kinds = [frame.batch.kind for frame in primary.storage.disk.frames]
    assert kinds.count(BatchKind.CHECKPOINT_MARK) == 1
    assert primary.commit_log.committed == 2


def test_what_befalls_a_store_that_has_been_replaced_is_not_said_of_the_next_one():
    heard, waiting = [], []
    line = CheckpointWorker(
        Transfer(MemberStore()), waiting.append, waiting.append, heard.append, heard.append
    )
    line.carry_out([Use(Checkpoint(7))])

    line.report_store_damaged(0)
    line.report_checkpoint(0, Checkpoint(8))
    line.report_store_damaged(7)
    line.report_checkpoint(7, Checkpoint(9))

    assert heard == [Damaged(7), Made(Checkpoint(9))]
