"""A checkpoint is given as chunks by one replica, and taken by another, on real files."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from msgspec.structs import astuple

from fusee.base.checksum import NO_HASH
from fusee.base.errors import EngineStopped
from fusee.log.batch import BatchKind
from fusee.log.superblock import Checkpoint
from fusee.store.checkpoint.chunks import ChunkFiles
from fusee.store.checkpoint.export import CHUNK_BYTES, checkpoint_at
from fusee.store.checkpoint.transfer import CHUNKS_MAX, CheckpointTransfer
from fusee.store.location import file_of
from fusee.store.stores import StoreFiles
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisks
from fusee.vr.messages import Manifest, encode
from fusee.wire.session import message_frame
from sim.store.run_log import GROUP_ID, RunLog
from tests.support.stores import contents

if TYPE_CHECKING:
    from pathlib import Path

    from fusee.store.database import Database


class Files(StoreFiles):
    """On a disk that is sometimes full."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.full_looks = 0
        """So many times nothing is free when somebody looks."""

    def free_bytes(self) -> int:
        self.full_looks -= 1
        return 0 if self.full_looks >= 0 else 1 << 40


class Replica:
    """A store with some runs, at a mark of the log."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir()
        self.files = Files(directory)
        self.transfer = CheckpointTransfer(self.files, room_look_s=0)
        self.directory = directory
        self.marks = 0
        self.transfer.want_mark = self._marked
        self.log = RunLog()
        self.database: Database = open_database(self.files.place(0), GROUP_ID, base_op=0)

    def _marked(self) -> None:
        self.marks += 1

    def work(self) -> Checkpoint:
        """Go on to the next mark."""
        for _ in range(3):
            name = f"{len(self.log.batches)}"
            self.log.start(name)
            self.log.work(name, b"x" * (CHUNK_BYTES // 2))
            self.log.seal()
        self.log.seal(BatchKind.CHECKPOINT_MARK)
        applied_op = self.database.state.applied_op
        self.database.apply(self.log.batches[applied_op:], is_savepoint=True)
        checkpoint = checkpoint_at(self.database.state)
        self.transfer.reach_mark(checkpoint, 0)
        return checkpoint


@pytest.fixture
def donor(tmp_path: Path) -> Replica:
    return Replica(tmp_path / "donor")


@pytest.fixture
def late(tmp_path: Path) -> Replica:
    return Replica(tmp_path / "late")


def given(donor: Replica) -> tuple[Checkpoint, tuple[bytes, ...]]:
    """Ask for a checkpoint until there is one."""
    assert donor.transfer.export_chunks(donor.work()) is None
    assert donor.marks == 1
    checkpoint = donor.work()
    chunks = donor.transfer.export_chunks(checkpoint)
    assert chunks is not None
    return checkpoint, chunks


def take(late: Replica, donor: Replica, checkpoint: Checkpoint, chunks: tuple[bytes, ...]) -> bytes:
    for known in set(chunks) - late.transfer.collect(checkpoint, chunks):
        data = donor.transfer.read_chunk(checkpoint, known)
        assert data is not None
        late.transfer.stage(known, data)
    return late.transfer.build(checkpoint)


def test_a_store_that_was_taken_holds_what_the_other_one_did_at_the_mark(
    donor: Replica, late: Replica
) -> None:
    checkpoint, chunks = given(donor)
    wanted = contents(donor.database.connection)
    donor.work()
    installed: list[int] = []
    late.transfer.on_installed = installed.append

    assert take(late, donor, checkpoint, chunks) == checkpoint.content_id
    late.transfer.install(checkpoint)

    assert installed == [checkpoint.op]
    late.database.close()
    late.files.keep(checkpoint.op)
    assert [path.name for path in late.directory.iterdir()] == [file_of(checkpoint.op)]
    taken = open_database(late.files.place(checkpoint.op), GROUP_ID, base_op=checkpoint.op)
    assert contents(taken.connection) == wanted
    taken.close()


def test_chunks_that_are_here_are_not_taken_again_unless_they_are_damaged(
    donor: Replica, late: Replica
) -> None:
    checkpoint, chunks = given(donor)
    take(late, donor, checkpoint, chunks)
    damaged = late.directory / "runs-taken" / chunks[1].hex()
    damaged.write_bytes(damaged.read_bytes()[:-1])

    again = CheckpointTransfer(late.files)

    assert again.collect(checkpoint, chunks) == set(chunks) - {chunks[1]}


def test_chunks_that_make_no_store_count_for_nothing(donor: Replica, late: Replica) -> None:
    checkpoint, chunks = given(donor)

    assert take(late, donor, checkpoint, chunks[:-1]) != checkpoint.content_id
    assert take(late, donor, checkpoint, chunks[1:]) == NO_HASH


def test_nothing_is_kept_for_others_once_nobody_asks(donor: Replica) -> None:
    given(donor)
    for _ in range(2):
        donor.work()

    assert not (donor.directory / "runs-given").exists()
    assert donor.marks == 1


class Marked(ChunkFiles):
    """Chunks that take so long that the log is marked twice for each."""

    donor: Replica

    def put(self, data: bytes) -> bytes:
        for _ in range(2):
            self.donor.work()
        return super().put(data)


def test_marks_take_nothing_from_a_checkpoint_that_is_being_cut(
    donor: Replica, late: Replica
) -> None:
    assert donor.transfer.export_chunks(donor.work()) is None
    checkpoint = donor.work()
    donor.files.given = slow = Marked(donor.directory / "runs-given")
    slow.donor = donor

    chunks = donor.transfer.export_chunks(checkpoint)

    assert chunks is not None
    assert take(late, donor, checkpoint, chunks) == checkpoint.content_id


def test_a_donor_that_was_restarted_has_a_later_checkpoint_made(donor: Replica) -> None:
    checkpoint, chunks = given(donor)
    donor.marks = 0
    donor.transfer = CheckpointTransfer(donor.files)
    donor.transfer.want_mark = donor._marked

    for _ in range(2):
        assert donor.transfer.read_chunk(checkpoint, chunks[0]) is None

    assert donor.marks == 1
    later = donor.work()
    assert donor.transfer.export_chunks(later) is not None


def test_who_has_no_room_for_chunks_gives_them_later_and_marks_nothing(donor: Replica) -> None:
    assert donor.transfer.export_chunks(donor.work()) is None
    checkpoint = donor.work()
    donor.files.full_looks = 3

    assert [donor.transfer.export_chunks(checkpoint) for _ in range(3)] == [None] * 3
    assert donor.marks == 1
    assert not (donor.directory / "runs-given").exists()
    assert donor.transfer.export_chunks(checkpoint) is not None


def test_who_has_no_room_for_a_store_waits_for_it(donor: Replica, late: Replica) -> None:
    checkpoint, chunks = given(donor)
    late.files.full_looks = 5

    assert take(late, donor, checkpoint, chunks) == checkpoint.content_id

    late.files.full_looks = 1 << 30
    late.transfer.close()
    with pytest.raises(EngineStopped):
        late.transfer.stage(chunks[0], b"")


def test_what_is_of_no_use_leaves_no_store_behind(donor: Replica, late: Replica) -> None:
    checkpoint, chunks = given(donor)
    before = {path.name for path in late.directory.iterdir()}
    take(late, donor, checkpoint, chunks[:-1])
    assert {path.name for path in late.directory.iterdir()} - before == {"runs-taken"}


def test_a_transfer_that_has_no_checkpoint_gives_no_empty_one_and_has_one_made() -> None:
    transfer = CheckpointTransfer(StoreDisks())

    assert transfer.export_chunks(Checkpoint()) is None
    assert transfer.is_wanted


def test_who_knows_the_chunks_from_another_donor_is_given_them_without_asking_again(
    donor: Replica, tmp_path: Path
) -> None:
    checkpoint, chunks = given(donor)
    other = Replica(tmp_path / "other")
    other.work()
    assert other.transfer.read_chunk(checkpoint, chunks[0]) is None
    assert other.work() == checkpoint  # An idle group comes to no other one.

    for known in chunks:
        assert other.transfer.read_chunk(checkpoint, known) == donor.transfer.read_chunk(
            checkpoint, known
        )


def test_the_hashes_of_the_largest_store_that_is_given_fit_a_frame() -> None:
    late = 2**63 - 1
    checkpoint = Checkpoint(late, NO_HASH, NO_HASH, late)
    manifest = Manifest(late, late, checkpoint, (NO_HASH,) * CHUNKS_MAX)

    assert message_frame(GROUP_ID, encode(manifest))


def test_a_store_of_more_chunks_is_not_given(
    donor: Replica, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("fusee.store.checkpoint.transfer.CHUNKS_MAX", 2)
    assert donor.transfer.export_chunks(donor.work()) is None

    assert donor.transfer.export_chunks(donor.work()) is None
    assert "too large" in caplog.text


def test_donor_and_receiver_publish_each_phase_while_it_lasts(tmp_path: Path) -> None:
    seen: list[tuple[str, int, int] | None] = []

    class Watched(CheckpointTransfer):
        def __setattr__(self, name: str, value: object) -> None:
            super().__setattr__(name, value)
            if name == "progress":
                seen.append(self.progress and astuple(self.progress))

    donor, late = Replica(tmp_path / "donor"), Replica(tmp_path / "late")
    donor.transfer.__class__ = late.transfer.__class__ = Watched
    checkpoint, chunks = given(donor)
    late.files.full_looks = 1
    take(late, donor, checkpoint, chunks)

    total = len(chunks)
    assert seen == [
        *(("export", done, 0) for done in range(total)),
        None,
        ("no_space", 0, 0),
        *(("transfer", done + 1, total) for done in range(total)),
        *(("build", done, total) for done in range(total)),
        ("index", 0, 0),
        *(("verify", done, total) for done in range(total)),
        None,
    ]
