"""The four copies of a superblock: what is damage, and what a killed process leaves."""

from __future__ import annotations

import pytest

from fusee.log.superblock import COPY_DISTANCE, SuperblockRefused
from sim.checkers.facts import facts_of
from tests.support.logs import filled, open_log


def test_bad_superblock_copies_are_rewritten_and_reported():
    opened = filled(1)
    opened.device.garble("superblock", 0)
    opened.device.unreadable.add(("superblock", 2 * COPY_DISTANCE))
    again = open_log(opened.device)
    assert again.recovered.repaired_copies == (0, 2)
    assert "superblock" in again.recovered.reports[0]


def test_a_copy_that_a_killed_process_had_not_come_to_is_no_damage():
    opened = filled(1)
    image = opened.device.content["superblock"]
    before = bytes(image)
    opened.log.save_superblock(opened.log.superblock)
    image[3 * COPY_DISTANCE :] = before[3 * COPY_DISTANCE :]

    assert open_log(opened.device).recovered.repaired_copies == ()


def test_a_lost_superblock_quorum_is_refused():
    opened = filled(1)
    for copy in range(3):
        opened.device.garble("superblock", copy * COPY_DISTANCE)
    with pytest.raises(SuperblockRefused, match="fewer than 2 of 4"):
        open_log(opened.device)


def test_a_checker_that_reads_a_disk_leaves_bad_copies_to_who_opens_it():
    opened = filled(0)
    opened.device.garble("superblock", 0)

    assert facts_of(opened.device) is not None

    assert open_log(opened.device).recovered.repaired_copies == (0,)
