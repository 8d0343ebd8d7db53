"""`fusee log inspect` reads a whole log, reports its contents and changes nothing."""

from __future__ import annotations

import json

import pytest

from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.bootstrap import create_group_from_log
from fusee.io.wal.files import load_superblock
from fusee.log.superblock import Member
from fusee.store.location import FileLocation
from fusee.store.validation import open_database
from tests.offline.test_directory import fill
from tests.support.trimmed_directories import killed, trim


def facts_of(fusee, directory):
    done = fusee("log", "inspect", directory, "-o", "json")
    return json.loads(done.stdout), done


def test_it_counts_batches_and_names_segments(fusee, tmp_path):
    fill(tmp_path, 3)
    fill(tmp_path, 0)
    before = {p.name: p.read_bytes() for p in tmp_path.iterdir()}

    facts, done = facts_of(fusee, tmp_path)

    assert (done.exit_code, done.stderr) == (0, "")
    assert (facts["owner"], facts["boot_count"], facts["base_op"]) == ("a lone engine", 2, 0)
    assert facts["head_op"] >= 3
    assert [one["begins_behind"] for one in facts["segments"]] == [0]
    assert {p.name: p.read_bytes() for p in tmp_path.iterdir()} == before

    shown = fusee("log", "inspect", tmp_path).stdout
    assert f"batches 1 to {facts['head_op']}; chain {facts['head_hash']}" in shown


def test_a_damaged_batch_of_a_replica_is_named_and_the_answer_is_negative(fusee, tmp_path):
    fill(tmp_path, 3)
    device = FileDevice(tmp_path, candidate_methods()[-1], 0)
    loaded = load_superblock(device)
    assert loaded is not None
    own = loaded[0].superblock.incarnation
    names = enumerate("abc")
    members = [Member(s, n, f"h{n}:1", bytes([s]) * 16 if s else own) for s, n in names]
    create_group_from_log(device, tuple(members))
    device.close()
    segment = tmp_path / "segment-000000000001"
    data = bytearray(segment.read_bytes())
    data[8192 + 300] ^= 1
    segment.write_bytes(data)

    facts, done = facts_of(fusee, tmp_path)

    assert done.exit_code == 1
    assert (facts["owner"], facts["damaged_ops"]) == ("replica a of a group", [1])


def test_a_log_that_begins_later_is_whole_with_its_run_store_only(fusee, tmp_path):
    fill(tmp_path, 3)
    base_op = trim(tmp_path)

    facts, done = facts_of(fusee, tmp_path)
    assert (done.exit_code, facts["base_op"], facts["store_problem"]) == (0, base_op, "")

    assert fusee("cluster", "new-id", tmp_path, "--to", tmp_path / "copy").exit_code == 0
    shown = fusee("log", "inspect", tmp_path / "copy").stdout
    assert f"no batches after {facts['head_op']}; chain" in shown

    (tmp_path / "runs.db").unlink()
    facts, done = facts_of(fusee, tmp_path)
    assert (done.exit_code, "it is missing" in facts["store_problem"]) == (1, True)
    assert facts["store_problem"] in done.stderr


def test_what_is_no_directory_of_an_engine_is_not_found(fusee, tmp_path):
    assert fusee("log", "inspect", tmp_path / "nowhere").exit_code == 9


def test_of_a_log_that_has_lost_data_it_says_what_is_known_and_then_refuses(fusee, tmp_path):
    fill(tmp_path, 3)
    whole, _ = facts_of(fusee, tmp_path)
    segment = tmp_path / "segment-000000000001"
    data = bytearray(segment.read_bytes())
    data[data.index(b"echo-2")] ^= 1
    segment.write_bytes(data)

    facts, done = facts_of(fusee, tmp_path)
    shown = fusee("log", "inspect", tmp_path)

    assert (done.exit_code, shown.exit_code) == (5, 5)
    assert 0 < facts["head_op"] < whole["head_op"]
    assert f"intact up to op {facts['head_op']};" in facts["refusal"]
    assert facts["refusal"] in done.stderr
    assert (facts["segments"][0], facts["store_op"]) == (whole["segments"][0], whole["store_op"])
    assert f"batches 1 to {facts['head_op']} could be read" in shown.stdout

    segment.write_bytes(data[:8192])
    facts, done = facts_of(fusee, tmp_path)
    assert (done.exit_code, facts["head_op"], facts["segments"][0]["size_bytes"]) == (5, 0, 8192)


def test_it_says_why_a_run_store_will_be_built_anew_from_a_log_that_has_it_all(fusee, tmp_path):
    fill(tmp_path, 3)
    (tmp_path / "runs.db").write_bytes(bytes(range(256)) * 64)

    facts, done = facts_of(fusee, tmp_path)

    said = "the run store will be rebuilt from the log at the next open: file is not a database"
    assert (done.exit_code, facts["reports"], done.stderr) == (0, [said], f"note: {said}\n")


def remove_store(directory):
    for path in directory.glob("runs.db*"):
        path.unlink()


def mark_store_damaged(directory):
    FileLocation(directory).mark_damaged()


@pytest.mark.parametrize("name", ["plain", "two\nlines", "it cannot be used: ever"])
@pytest.mark.parametrize(
    ("harm", "why"), [(remove_store, "it is missing"), (mark_store_damaged, "it was found damaged")]
)
def test_why_a_run_store_is_built_anew_does_not_depend_on_its_path(
    fusee, tmp_path, name, harm, why
):
    fill(tmp_path / name, 3)
    harm(tmp_path / name)

    facts, _ = facts_of(fusee, tmp_path / name)

    assert facts["reports"] == [
        f"the run store will be rebuilt from the log at the next open: {why}"
    ]


def test_nothing_is_said_of_a_run_store_that_was_not_written_to_yet(fusee, tmp_path):
    fill(tmp_path, 3)
    remove_store(tmp_path)
    group_id = bytes.fromhex(facts_of(fusee, tmp_path)[0]["group_id"])
    open_database(FileLocation(tmp_path), group_id, base_op=0).close()

    assert facts_of(fusee, tmp_path)[0]["reports"] == []


@pytest.mark.parametrize(
    "command", [("log", "inspect"), ("runs", "list", "--dir"), ("runs", "count", "--dir")]
)
def test_a_log_that_ends_before_its_run_store_is_lost_data(fusee, tmp_path, command):
    (tmp_path / "data").mkdir()
    fill(tmp_path / "data", 0)
    left = killed(tmp_path / "data", tmp_path / "left")
    fill(tmp_path / "data", 3)
    (tmp_path / "data" / "runs.db").replace(left / "runs.db")

    done = fusee(*command, left)

    assert done.exit_code == 5
    assert "the end of the log is lost" in done.stderr
