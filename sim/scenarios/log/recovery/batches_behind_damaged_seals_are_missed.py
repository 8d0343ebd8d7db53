"""An intact batch after a damaged seal is not dropped."""

from __future__ import annotations

from itertools import product

from fusee.base.errors import AcknowledgedDataLost
from fusee.base.limits import BLOCK_SIZE
from fusee.log.tags import BLOCK_UNITS
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    for bit_of, is_reopened in product((0, 3), (False, True)):
        other = StandaloneLogHarness()
        other.open()
        other.append()
        other.seal()
        other.append()
        if is_reopened:  # The batch is then no longer of the newest boot.
            other.open()
        seal = other.frame(1)[1] + BLOCK_UNITS
        assert other.frame(2)[1] == seal + BLOCK_UNITS, "a seal lies between them"
        other.flip(1, BLOCK_SIZE + bit_of * 512 + 510)
        other.expect_refusal(AcknowledgedDataLost)
        play.violations += other.violations
