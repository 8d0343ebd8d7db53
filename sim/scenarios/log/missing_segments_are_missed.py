"""A log whose newest segment file is missing refuses to open."""

from __future__ import annotations

from fusee.base.errors import AcknowledgedDataLost
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.fill()
    play.append()
    del play.disk.names[play.log._writer.file]
    play.expect_refusal(AcknowledgedDataLost)
