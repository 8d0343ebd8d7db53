"""A brief crash test passes, and its comparison of disks detects a different log."""

from __future__ import annotations

import pytest

from cluster.crashtest.logs import differences
from fusee.log.superblock import BatchId
from tests.support.children import run
from tests.support.groups.members import chain


@pytest.mark.real
@pytest.mark.slow
def test_a_group_survives_a_few_faults_of_each_kind_that_needs_no_root(tmp_path):
    options = ("--minutes", "0.2", "--seed", "5", "--rate", "8", "--only", "kill,pause,cut,slow")

    done = run("cluster.crashtest", "--dir", str(tmp_path), *options)

    assert done.returncode == 0, done.stdout + done.stderr
    assert "healthy again after" in done.stdout
    assert "the slowest of" in done.stdout
    assert done.stdout.count("   ok\n") == 10


@pytest.mark.real
@pytest.mark.slow
def test_kills_of_primaries_are_timed_and_break_no_promise(tmp_path):
    done = run("cluster.crashtest", "--dir", str(tmp_path), "--kills", "2", "--rate", "3")

    assert done.returncode == 0, done.stdout + done.stderr
    assert "from kill to commit: median" in done.stdout
    assert done.stdout.count("   ok\n") == 10


def test_a_batch_that_is_missing_damaged_or_another_one_is_seen():
    log, other = chain(BatchId(), 3), chain(BatchId(), 3, mark=1)

    assert differences({"a": [*log], "b": [*log]}) == []
    assert [text[:5] for text in differences({"a": [*log], "b": log[:2]})] == ["op 3:"]
    assert [text[:5] for text in differences({"a": [*log], "b": [log[0], None, log[2]]})] == [
        "op 2:"
    ]
    assert len(differences({"a": [*log], "b": [*other]})) == 3
