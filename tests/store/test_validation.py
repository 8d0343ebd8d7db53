"""Which databases are trusted at open, the fallback, and detection of damage (RS-6, RS-7)."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from fusee.base.errors import DirectoryRefused, RunStoreDamaged
from fusee.store.location import FILE, FileLocation, file_of
from fusee.store.reader import Reader
from fusee.store.schema import SCHEMA_VERSION
from fusee.store.validation import doubt, open_database
from sim.store.run_log import GROUP_ID, RunLog
from tests.support.children import begin
from tests.support.processes import start_python

if TYPE_CHECKING:
    from pathlib import Path

OTHER_GROUP = b"some other group"


@pytest.fixture
def log() -> RunLog:
    log = RunLog()
    log.start("a")
    log.work("a", b"x" * 3000)
    log.seal()
    return log


@pytest.fixture
def directory(tmp_path: Path, log: RunLog) -> Path:
    """A directory with a store of the log."""
    database = open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)
    database.apply(log.batches)
    database.close()
    return tmp_path


READS_BY_URI = """
import pathlib, sys
from fusee.store.location import FileLocation

place = FileLocation(pathlib.Path(sys.argv[1]))
loaded = set(sys.modules)
with place._reading("mode=ro") as connection:
    print(connection.execute("PRAGMA user_version").fetchone()[0], set(sys.modules) - loaded)
"""


@pytest.mark.real
def test_a_store_is_read_under_any_name_without_a_late_import(
    directory: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    odd = shutil.copytree(directory, tmp_path_factory.mktemp("odd") / "50% #1 ü?")

    with start_python(READS_BY_URI, odd) as child:
        assert child.communicate() == (f"{SCHEMA_VERSION} set()\n", "")


def change(directory: Path, statement: str) -> None:
    connection = sqlite3.connect(directory / FILE, isolation_level=None)
    assert connection.execute(statement).rowcount != 0
    connection.close()


def applied_op(directory: Path, base_op: int = 0) -> int:
    database = open_database(FileLocation(directory), GROUP_ID, base_op=base_op)
    database.close()
    return database.state.applied_op


def spoil(directory: Path, how: str) -> None:
    path = directory / FILE
    match how:
        case "missing":
            path.unlink()
        case "no database":
            path.write_bytes(b"order,amount\n" * 1000)
        case "empty":
            path.write_bytes(b"")
        case "cut":
            path.write_bytes(path.read_bytes()[:5000])
        case "newer":
            change(directory, f"PRAGMA user_version = {SCHEMA_VERSION + 1}")
        case "another program's":
            change(directory, "PRAGMA application_id = 0")
        case "without a table":
            change(directory, "DROP TABLE state")
        case "state":
            change(directory, "UPDATE state SET value = CAST(value || x'00' AS BLOB)")
        case _:
            path.unlink()
            open_database(FileLocation(directory), OTHER_GROUP, base_op=0).close()


SPOILT = {
    "missing": "is missing",
    "no database": "not a database",
    "empty": "is not a Fusee run store",
    "cut": "malformed",
    "newer": f"version {SCHEMA_VERSION + 1}, this build reads {SCHEMA_VERSION}",
    "another program's": "is not a Fusee run store",
    "without a table": "no such table",
    "state": "damaged",
    "another group's": OTHER_GROUP.hex(),
}


@pytest.mark.parametrize("how", SPOILT)
def test_a_store_that_is_not_believed_is_built_anew_from_a_whole_log(
    directory: Path, how: str
) -> None:
    assert applied_op(directory) == 1
    spoil(directory, how)

    assert applied_op(directory) == 0

    assert (directory / f"{FILE}.old").exists() == (how != "missing")


@pytest.mark.parametrize("how", SPOILT)
def test_without_the_beginning_of_the_log_opening_is_refused_and_changes_nothing(
    directory: Path, how: str
) -> None:
    spoil(directory, how)
    before = {path.name: path.read_bytes() for path in directory.iterdir()}

    with pytest.raises(DirectoryRefused, match=SPOILT[how]) as refused:
        applied_op(directory, base_op=1)

    assert "restore its directory from a backup" in str(refused.value)
    assert {path.name: path.read_bytes() for path in directory.iterdir()} == before


def test_a_store_that_was_built_of_a_checkpoint_has_a_file_of_its_own() -> None:
    assert file_of(0) == FILE
    assert len({file_of(store_op) for store_op in (0, 7, 70)}) == 3


def test_a_file_that_cannot_be_opened_is_left_as_it_is(directory: Path) -> None:
    path = directory / FILE
    path.rename(directory / "good")
    path.mkdir()

    with pytest.raises(DirectoryRefused, match="unable to open database file"):
        applied_op(directory)

    assert path.is_dir()


def test_a_store_of_another_history_is_doubted(directory: Path, log: RunLog) -> None:
    database = open_database(FileLocation(directory), GROUP_ID, base_op=0)
    database.close()

    assert doubt(database.state, log.batches[0].hash) == ""
    why = doubt(database.state, None)
    assert "batch 1 that the log does not have" in why
    assert doubt(database.state, bytes(16)) == why

    anew = open_database(FileLocation(directory), GROUP_ID, base_op=0, doubt=why)
    anew.close()
    assert anew.state.applied_op == 0


@pytest.mark.parametrize(
    "damage",
    [
        "UPDATE runs SET workflow = 'v'",
        "UPDATE runs SET status = 2",
        "UPDATE runs SET head = x'91'",
        "UPDATE chunks SET data = CAST(substr(data, 2) AS BLOB)",
        "DELETE FROM chunks",
    ],
)
def test_a_changed_row_is_noticed_when_it_is_read(directory: Path, damage: str) -> None:
    change(directory, damage)
    place = FileLocation(directory)
    database = open_database(place, GROUP_ID, base_op=0)
    index = Reader(place.connect(), database.state)

    with pytest.raises(RunStoreDamaged):
        index.find("a")

    index.close()
    database.close()


def test_a_store_that_was_found_damaged_is_built_anew_by_the_next_process(directory: Path) -> None:
    change(directory, "UPDATE runs SET status = 2")
    place = FileLocation(directory)
    database = open_database(place, GROUP_ID, base_op=0)
    index = Reader(place.connect(), database.state, place.mark_damaged)
    with pytest.raises(RunStoreDamaged):
        index.find("a")
    index.close()
    database.close()

    assert applied_op(directory, base_op=1) == 1, "the log cannot make up for what is left of it"
    assert applied_op(directory) == 0, "the log tells it all again"
    assert not place.is_marked_damaged


def test_a_damaged_row_is_not_built_upon(directory: Path, log: RunLog) -> None:
    change(directory, "UPDATE runs SET turns = turns + 1")
    log.work("a")
    database = open_database(FileLocation(directory), GROUP_ID, base_op=0)

    with pytest.raises(RunStoreDamaged, match="a row of the run store is damaged"):
        database.apply([log.seal()])

    assert database.state.applied_op == 1
    database.close()


def test_a_batch_that_does_not_follow_is_refused(directory: Path, log: RunLog) -> None:
    database = open_database(FileLocation(directory), GROUP_ID, base_op=0)
    log.seal()

    with pytest.raises(RunStoreDamaged, match="batch 3 does not follow batch 1"):
        database.apply([log.seal()])
    database.close()


def test_an_older_file_under_a_newer_wal_is_noticed(
    directory: Path, tmp_path_factory: pytest.TempPathFactory, log: RunLog
) -> None:
    older = (directory / FILE).read_bytes()
    database = open_database(FileLocation(directory), GROUP_ID, base_op=0)
    for name in "bc":  # Rows of the savepoint are in the file, what came after it in the WAL only.
        log.start(name)
        database.apply([log.seal()], is_savepoint=name == "b")
    killed = tmp_path_factory.mktemp("killed")
    shutil.copytree(directory, killed, dirs_exist_ok=True)
    database.close()
    sound = shutil.copytree(killed, tmp_path_factory.mktemp("sound"), dirs_exist_ok=True)
    (killed / FILE).write_bytes(older)

    assert applied_op(sound) == 3
    for _ in range(2):
        with pytest.raises(DirectoryRefused, match="older than its -wal"):
            applied_op(killed, base_op=1)
    assert applied_op(killed) == 0, "it is built anew from a log that reaches back"


def test_a_store_whose_disk_takes_no_mark_is_spared_all_the_same(
    directory: Path, log: RunLog
) -> None:
    """RS-29."""
    mark = directory / f"{FILE}-damaged"
    mark.symlink_to("nowhere/mark")
    database = open_database(FileLocation(directory), GROUP_ID, base_op=1)
    log.work("a")
    database.apply([log.seal()])
    saved = (directory / FILE).read_bytes()

    FileLocation(directory).mark_damaged()
    mark.unlink()
    database.close()

    assert (directory / FILE).read_bytes() == saved
    assert mark.exists()


def test_a_wal_that_cannot_be_written_anew_leaves_no_copy(directory: Path) -> None:
    (directory / f"{FILE}-wal").write_bytes(b"frames")
    (directory / f"{FILE}-wal.new").symlink_to("nowhere/copy")
    FileLocation(directory).mark_damaged()

    with pytest.raises(DirectoryRefused, match="cannot be opened"):
        open_database(FileLocation(directory), GROUP_ID, base_op=1)

    assert not (directory / f"{FILE}-wal.new").is_symlink()


def test_a_store_that_nobody_doubts_opens_where_its_wal_cannot_be_written_anew(
    directory: Path,
) -> None:
    """A disk that is full keeps no engine from letting its runs end."""
    before = applied_op(directory)
    (directory / f"{FILE}-wal").write_bytes(b"")
    (directory / f"{FILE}-wal.new").symlink_to("nowhere/copy")

    assert applied_op(directory, base_op=1) == before


@pytest.mark.real
def test_a_wal_that_another_program_has_open_stays_the_one_of_the_store(
    directory: Path, log: RunLog
) -> None:
    """RS-29: that program would copy pages of the old one into the file when it ends."""
    with begin("tests.store.reading_program", str(directory / FILE)) as reader:
        try:
            assert reader.stdout is not None
            assert reader.stdout.readline() == "ready\n"
            database = open_database(FileLocation(directory), GROUP_ID, base_op=1)
            log.start("b")
            database.apply([log.seal()])
            database.close()
        finally:
            reader.terminate()
        assert reader.communicate() == ("2\n", "")

    assert applied_op(directory, base_op=1) == 2


def test_a_wal_that_the_application_has_open_stays_the_one_of_the_store(
    directory: Path, log: RunLog
) -> None:
    with closing(sqlite3.connect(directory / FILE)) as reader:
        assert reader.execute("SELECT count(*) FROM runs").fetchall() == [(1,)]
        database = open_database(FileLocation(directory), GROUP_ID, base_op=1)
        log.start("b")
        database.apply([log.seal()])
        database.close()
        assert reader.execute("SELECT count(*) FROM runs").fetchall() == [(2,)]

    assert applied_op(directory, base_op=1) == 2


@pytest.mark.real
def test_a_program_that_comes_and_goes_takes_no_wal_from_a_store_that_the_application_had_open(
    directory: Path, log: RunLog, tmp_path_factory: pytest.TempPathFactory
) -> None:
    """RS-29: it would take itself for the last one, had this process lost its locks."""
    with closing(sqlite3.connect(directory / FILE, isolation_level=None)) as reader:
        reader.execute("BEGIN")  # So a savepoint is in the WAL only.
        assert reader.execute("SELECT count(*) FROM runs").fetchall() == [(1,)]
        with closing(open_database(FileLocation(directory), GROUP_ID, base_op=1)) as database:
            with begin("tests.store.reading_program", str(directory / FILE)) as other:
                assert other.stdout is not None
                assert other.stdout.readline() == "ready\n"
                other.terminate()
                assert other.communicate() == ("1\n", "")
            log.start("b")
            database.apply([log.seal()], is_savepoint=True)
            killed = shutil.copytree(directory, tmp_path_factory.mktemp("killed") / "store")

    assert applied_op(killed, base_op=2) == 2
