"""A process that is killed while it writes its store leaves it as one of its transactions did."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

import pytest

from fusee.store.location import FileLocation
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.store.run_log import GROUP_ID
from tests.store.feeding_program import BATCHES, written_log
from tests.support.children import begin
from tests.support.stores import contents

if TYPE_CHECKING:
    from pathlib import Path

KILLS = 8


@pytest.mark.real
@pytest.mark.slow
def test_a_killed_store_is_whole_and_goes_on(tmp_path: Path) -> None:
    random, batches = Random("kills"), written_log().batches
    applied_op = 0
    for life in range(KILLS + 1):
        lines_max = random.randrange(20) if life < KILLS else BATCHES
        with begin("tests.store.feeding_program", str(tmp_path), str(life)) as child:
            assert child.stdout is not None
            for _, line in zip(range(lines_max + 1), child.stdout, strict=False):
                told = line.strip()
            child.kill()

        database = open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)
        found = contents(database.connection)
        database.close()

        applied_op = max(applied_op, 0 if told == "ready" else int(told))
        assert database.state.applied_op >= applied_op
        applied_op = database.state.applied_op
        expected = StoreDisk()
        open_database(expected, GROUP_ID, base_op=0).apply(batches[:applied_op])
        assert found == contents(expected.connect())
    assert applied_op == BATCHES
