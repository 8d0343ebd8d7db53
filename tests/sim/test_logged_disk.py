"""Any duties in any order, with power lost in any call: the real log does what the model allows."""

from __future__ import annotations

from random import Random

from hypothesis import example, given, settings
from hypothesis import strategies as st

from fusee.base.checksum import hash128
from fusee.log.batch import Batch, build_batch
from fusee.log.superblock import BatchId, Checkpoint
from fusee.vr.messages import NOTHING
from fusee.vr.ready import Duty, Install, Keep, Rewrite, Save, Stage, Write
from sim.protocol.disk import GROUP, Condition
from sim.protocol.logged_disk import LoggedDisk

SIZES = (0, 100, 3_000, 9_000, 25_000)


class Duties:
    """Draws what a replica might ask of its disk next."""

    def __init__(self, disk: LoggedDisk, random: Random) -> None:
        self.disk = disk
        self.random = random
        self.made = 0

    def batches(self, after: BatchId, count: int) -> tuple[Batch, ...]:
        found: list[Batch] = []
        for _ in range(count):
            self.made += 1
            content = self.made.to_bytes(4, "big") + bytes(self.random.choice(SIZES))
            op, view = after.op + 1, self.disk.view
            batch = build_batch(GROUP, 1, view, op, after.hash, after.op, op, [(0, content)])
            found.append(batch)
            after = BatchId(batch.op, batch.hash)
        return tuple(found)

    def id_at(self, op: int) -> BatchId:
        return BatchId(op, self.disk.frames[op - 1].batch.hash) if op else NOTHING

    def keep(self, op: int) -> Keep:
        """The store has come to an op; the log may begin there, or earlier."""
        at = self.id_at(op)
        return Keep(Checkpoint(at.op, at.hash, at.hash), self.random.randrange(op + 1))

    def offered(self, op: int) -> Checkpoint:
        """A checkpoint of others that was built here."""
        known = hash128(op.to_bytes(8, "big"))
        self.disk.store.built = Checkpoint(op, known, known)
        return self.disk.store.built

    def draw(self) -> list[Duty]:
        """A write, a repair, or what one view change asks for."""
        disk, random = self.disk, self.random
        head = self.id_at(len(disk.frames))
        missed = disk.frames[disk.checkpoint.op :]
        damaged = [f.batch for f in missed if f.condition is Condition.DAMAGED]
        if random.random() < 0.1 and not damaged and head.op > disk.checkpoint.op:
            return [self.keep(random.randrange(disk.checkpoint.op, head.op) + 1)]
        if damaged and random.random() < 0.5:
            return [Rewrite(random.choice(damaged), 0)]
        if random.random() < 0.7:
            return [Write((batch,), 0, batch.op - 1) for batch in self.batches(head, 1)]
        view = disk.view + 1
        base = after = self.id_at(max(disk.checkpoint.op, head.op - random.randrange(5)))
        checkpoint = None
        if random.random() < 0.2:
            checkpoint = self.offered(head.op + random.randrange(1, 20))
            base = after = checkpoint.at
        duties: list[Duty] = [Save(view, disk.log_view, disk.vouch, disk.unknown)]
        for _ in range(random.choice((0, 0, 1, 3))):
            staged = self.batches(after, random.randrange(1, 12))
            before, after = after, BatchId(staged[-1].op, staged[-1].hash)
            duties.append(Stage(base, before, staged, after))
        if random.random() < 0.2:
            return duties  # The view ends before its log is complete.
        batches = self.batches(after, random.randrange(4))
        end = BatchId(batches[-1].op, batches[-1].hash) if batches else after
        duties.append(Install(view, base, after, batches, end, end, checkpoint))
        return [*duties, Save(view, view, end, None)]


def live(seed: int, boots: int, garbage: float) -> None:
    random = Random(seed)
    disk = LoggedDisk(1, 3, random.choice((0, 4, 1_000)), random)
    duties = Duties(disk, random)
    is_sound = True
    for _ in range(boots):
        disk.boot()
        for _ in range(random.randrange(12)):
            for duty in duties.draw():
                disk.apply(duty)
        # Two that are damaged side by side cannot name each other, and a repair is written
        # elsewhere: the first place stays damaged.
        for duty in duties.draw():
            is_sound = is_sound and is_whole(disk)
            is_littered = is_sound and random.random() < garbage
            disk.land(duty, random, is_littered)
            is_sound = is_sound and not is_littered
        is_sound = is_sound and is_whole(disk)
        if disk.frames and is_sound and random.random() < garbage:
            disk.rot(random.randrange(len(disk.frames)) + 1)
            is_sound = False
    disk.boot()


def is_whole(disk: LoggedDisk) -> bool:
    return all(frame.condition is Condition.WHOLE for frame in disk.frames)


@settings(max_examples=60)
@given(st.integers(0, 2**32), st.integers(1, 8))
@example(seed=0, boots=8)
def test_power_cuts_leave_what_the_model_allows(seed, boots):
    live(seed, boots, garbage=0.0)


@settings(max_examples=60)
@given(st.integers(0, 2**32), st.integers(1, 8))
def test_garbage_and_rot_cost_single_batches(seed, boots):
    live(seed, boots, garbage=0.5)


def test_a_torn_frame_after_a_damaged_one_may_be_in_doubt_too():
    doubts = set()
    for seed in range(40):
        random = Random(seed)
        disk = LoggedDisk(1, 3, 1_000, random, upkeep=0)
        disk.boot()
        first, torn = Duties(disk, random).batches(NOTHING, 2)
        disk.apply(Write((first,), 0, 0))
        disk.land_within(Write((torn,), 0, 1), 0, random)
        disk.boot()
        if len(disk.frames) == 1:
            disk.rot_end()
            disk.boot()
            doubts.add((disk.unknown.op, disk.unknown.last_op))

    assert doubts == {(1, 1), (1, 2)}
