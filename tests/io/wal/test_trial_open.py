"""A running replica reports a fault exactly if its next open rebuilds or refuses its log (H-13)."""

from __future__ import annotations

import errno
import os
import shutil
from pathlib import Path
from random import Random

import pytest

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.io.wal.trial_open import FAILED_INTERVAL_NS, SECOND_NS, TrialOpen
from fusee.log import superblock as sb
from fusee.log.batch import HEADER_SIZE
from fusee.log.frame import ENVELOPE_SIZE
from fusee.log.segment import DATA_START, SegmentSizes, segment_name, segment_number
from fusee.log.superblock import BatchId, Checkpoint
from fusee.vr.ready import Keep, Write
from tests.support.advice import unconditional_advice
from tests.support.fakes.ram_device import BLOCK_SIZE
from tests.support.groups.members import MEMBERS, MemberLog, chain, frames, id_of, member_device
from tests.support.logs import GROUP

SEEDS = int(os.environ.get("FUSEE_TEST_SEEDS", "48"))
SIZES = SegmentSizes(32 * 1024, 64 * 1024, kept_bytes=0)


class Running(MemberLog):
    """An open log with the scrubber's repairs and a trial open, on a clock of its own."""

    def __init__(self, device) -> None:
        super().__init__(device, sizes=SIZES)
        self.now_ns = 0
        self.trial = TrialOpen(self.log, device, 0)
        self.known = {}

    def do(self, duty) -> None:
        super().do(duty)
        self.known |= {batch.op: batch for batch in getattr(duty, "batches", ())}

    def tick(self, count: int = 1, step_ns: int = SECOND_NS) -> None:
        for _ in range(count):
            self.now_ns += step_ns
            self.trial.tick(self.now_ns)

    def settle(self) -> None:
        """Repair what the scrubber finds, and let the trial open finish several passes."""
        for _ in range(2):
            op = 0
            for _ in range(200):  # A file that was moved away never reads back.
                op, lost = self.log.scrub_from(op)
                if lost is not None:
                    self.rewrite(self.known[lost.op])
                elif not op:
                    break
            self.tick(40, FAILED_INTERVAL_NS)

    def trim(self, op: int) -> None:
        batch = self.known[op]
        self.do(Keep(Checkpoint(op, batch.hash, batch.hash, ts_us=batch.ts_us), op))


def work(log: Running, random: Random) -> None:
    """Write batches, alone and together, with seals, view changes and trims between them."""
    for _ in range(random.randint(3, 14)):
        head, kept_op = log.log.head, log.log.superblock.checkpoint.op
        view = log.log.superblock.view + 1
        match random.choice(
            ["one", "one", "several", "several", "seal", "view", "install", "trim"]
        ):
            case "one":
                log.write(random.randint(1, 3), random.choice([100, 100, 9_000]))
            case "several":
                log.do(Write(tuple(chain(head, random.randint(2, 5))), 0, head.op))
            case "seal":
                log.seal()
            case "view":
                log.promise(view, view, head)
            case "install" if head.op > kept_op + 2:
                log.promise(view, log.log.superblock.log_view, log.log.superblock.vouch)
                base = id_of(log.known[head.op - random.randint(0, 1)])
                log.promise(view, view, log.install(view, base, chain(base, 2, mark=view)))
            case "trim" if head.op > kept_op + 4:
                log.trim(head.op - 4)
    log.write()
    log.seal()


def overwrite(path: Path, offset: int, data: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def damage(log: Running, directory: Path, random: Random, kind: str) -> None:
    """Damage the directory as a disk or an operator might."""
    segments = sorted(directory.glob("segment-*"))
    closed = [path for path in segments if path.name != log.log.file]
    frame = random.choice(list(frames(log.device)))
    path, aside = directory / frame.file, directory.parent / f"aside-{random.random()}"
    match kind:
        case "blocks":
            size = min(random.randint(1, 6) * BLOCK_SIZE, path.stat().st_size - frame.offset)
            overwrite(path, frame.offset, random.choice([bytes, random.randbytes])(size))
        case "bit":
            offset = frame.offset + random.randrange(ENVELOPE_SIZE + HEADER_SIZE)
            overwrite(path, offset, bytes([path.read_bytes()[offset] ^ 1]))
        case "one header":
            overwrite(random.choice(segments), random.choice([0, BLOCK_SIZE]), bytes(BLOCK_SIZE))
        case "both headers":
            overwrite(random.choice(segments), 0, bytes(DATA_START))
        case "superblock":
            for copy in random.sample(range(sb.COPY_COUNT), random.randint(1, sb.COPY_COUNT)):
                overwrite(directory / sb.FILE, sb.copy_offset(copy), random.randbytes(64))
        case "short superblock":
            os.truncate(directory / sb.FILE, random.randrange(3 * sb.COPY_DISTANCE))
        case "truncated":
            os.truncate(path, random.randrange(frame.offset + BLOCK_SIZE))
        case "deleted" if closed:
            random.choice(closed).unlink()
        case "copied" if closed:
            path = random.choice(closed)
            shutil.copy(path, aside).rename(path)
        case "swapped" if closed:
            path = random.choice(closed)
            shutil.copy(directory / log.log.file, aside).rename(path)
        case "stray":
            shutil.copy(path, directory / segment_name(segment_number(segments[-1].name) + 2))


KINDS = {
    "blocks": {False},
    "bit": {True},
    "one header": {False},
    "both headers": {True},
    "superblock": {False},
    "short superblock": {False},
    "truncated": {True},
    "deleted": {True},
    "copied": {False},
    "swapped": {True},
    "stray": {True},
    "none": {False},
}
"""For each kind of damage, the results that the seeds must reach: whether there is a fault."""


def device_on(directory: Path) -> FileDevice:
    return FileDevice(directory, candidate_methods()[-1], 85_000)


def reopen(directory: Path) -> tuple[str, BatchId | None]:
    """Return why an open rebuilds or refuses the log, and the head if it does neither."""
    device = device_on(directory)
    try:
        opened = MemberLog(device).opened
    except (DirectoryRefused, AcknowledgedDataLost) as error:
        return str(error), None
    finally:
        device.close()
    return (opened.reports[-1], None) if opened.rebuilt_for else ("", opened.tail.head)


@pytest.mark.slow
def test_the_trial_open_predicts_the_next_open(tmp_path):
    reached = {kind: set() for kind in KINDS}
    for seed in range(SEEDS):
        random, directory = Random(seed), tmp_path / str(seed)
        directory.mkdir()
        device = device_on(directory)
        format_directory(device, new_member(BootstrapPoint(GROUP), MEMBERS, 1), now_us=0)
        log = Running(device)
        work(log, random)
        log.settle()
        assert (log.trial.fault, log.trial.is_unconfirmed) == ("", False), seed

        kind = list(KINDS)[seed % len(KINDS)]
        damage(log, directory, random, kind)
        log.settle()
        # A trim stops the log if it cannot rename a segment, so that no status is left to compare.
        if kind != "deleted" and random.random() < 0.5:
            work(log, random)
            log.settle()
        device.close()
        trouble, head = reopen(directory)

        assert bool(log.trial.fault) == bool(trouble), (seed, kind, log.trial.fault, trouble)
        assert not log.trial.is_unconfirmed, (seed, kind)
        assert trouble or head == log.log.head, (seed, kind)
        assert unconditional_advice(f"{trouble}. {log.trial.fault}") == [], (seed, kind)
        reached[kind].add(bool(trouble))
        shutil.rmtree(directory)

    assert {kind for kind, results in KINDS.items() if not results <= reached[kind]} == set()


def hide_predecessor(log: Running, op: int) -> None:
    """Damage a batch's header but not its envelope, which no scan can bridge."""
    frame = next(one for one in frames(log.device) if one.op == op)
    log.device.flip(frame.file, frame.offset + ENVELOPE_SIZE + 50)


def test_a_repair_is_unconfirmed_until_the_log_has_been_checked_again():
    log = Running(member_device())
    log.write(5)
    log.rot(2)

    log.rewrite(log.known[log.log.scrub_from(0)[1].op])
    assert log.trial.is_unconfirmed
    log.tick(6, step_ns=1)

    assert (log.trial.fault, log.trial.is_unconfirmed) == ("", False)


def test_a_fault_ends_when_the_log_is_trimmed_past_it():
    log = Running(member_device())
    log.write(5)
    hide_predecessor(log, 2)
    log.settle()
    assert "cannot identify the predecessor" in log.trial.fault

    log.write(30)
    log.trim(log.log.head.op - 1)
    assert log.log.superblock.base.segment > 1
    log.tick(step_ns=1)

    assert (log.trial.fault, log.again().opened.rebuilt_for) == ("", "")


def test_a_log_that_is_written_and_trimmed_during_the_passes_has_no_fault():
    log, random = Running(member_device()), Random(1)

    for _ in range(150):
        log.write(random.randint(1, 4))
        if random.random() < 0.1:
            log.trim(log.log.head.op)
        log.tick(step_ns=10 * SECOND_NS)
        assert log.trial.fault == ""

    assert log.log.superblock.base.segment > 1


@pytest.mark.parametrize(("code", "reads"), [(errno.EIO, 3), (errno.EMFILE, 10_000)])
def test_a_passing_error_is_no_fault(code, reads):
    device = member_device()
    log = Running(device)
    log.write(5)
    read, failures = device.read, iter(range(reads))

    def failing_read(file, offset, size):
        if file != sb.FILE and next(failures, None) is not None:
            raise OSError(code, "injected")
        return read(file, offset, size)

    device.read = failing_read
    for _ in range(60):
        log.tick()
        assert log.trial.fault == ""


@pytest.mark.parametrize("name", [sb.FILE, segment_name(1)])
def test_a_file_that_was_moved_away_and_replaced_by_an_older_copy_is_a_fault(tmp_path, name):
    device = device_on(tmp_path)
    format_directory(device, new_member(BootstrapPoint(GROUP), MEMBERS, 1), now_us=0)
    log = Running(device)
    log.write(1)
    older = (tmp_path / name).read_bytes()
    log.promise(1, 1, log.log.head)
    log.write(1)
    log.settle()

    (tmp_path / name).rename(tmp_path / "moved")
    (tmp_path / name).write_bytes(older)
    log.tick(10, FAILED_INTERVAL_NS)
    device.close()

    assert log.trial.fault in (
        "superblock: only 0 copies read back as written",
        "the log on disk ends at op 1, not at 2",
    )


@pytest.mark.parametrize(("name", "advice"), [(sb.FILE, "replace"), (segment_name(1), "rebuilds")])
def test_a_replica_whose_open_file_is_deleted_is_told_that_its_peers_have_the_data(name, advice):
    log = Running(member_device())
    del log.device.content[name]

    with pytest.raises(OSError, match=f"The other replicas have the data.*{advice}") as error:
        log.log.check_files_exist()

    assert "backup" not in str(error.value)
