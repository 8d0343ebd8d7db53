"""Detect a superblock that was rolled back when no frame shows it."""

from __future__ import annotations

import pytest

from fusee.base.errors import DirectoryRefused
from tests.support.logs import filled, open_log


def test_a_segment_of_a_boot_that_the_superblock_forgot_shuts_the_log():
    opened = filled(1)
    forgotten = bytes(opened.device.content["superblock"])
    again = open_log(opened.device)
    again.log.prepare_ahead(is_needed=True)
    assert open_log(opened.device.copy()).batches == opened.batches

    again.device.content["superblock"][:] = forgotten
    with pytest.raises(DirectoryRefused, match="made in a later boot"):
        open_log(again.device)
