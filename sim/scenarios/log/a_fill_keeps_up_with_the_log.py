"""The fill of a segment does not pause while a batch waits for it (S-24)."""

from __future__ import annotations

from functools import partial

from fusee.io.host.pacer import NoPacer
from fusee.io.wal.paced_fill import paced_fill
from sim.harness.standalone_log import StandaloneLogHarness
from sim.scenarios import ScenarioFailed


def play(play: StandaloneLogHarness) -> None:
    def sleep(_: float) -> None:
        raise ScenarioFailed("a batch waits for a fill that pauses")

    play.open()
    pacer = NoPacer()
    pacer.sleep = sleep
    plan = play.log.plan_ahead(is_needed=True)
    assert plan is not None
    play.append(40_000)  # It does not fit into the first segment, which is still empty.
    assert play.log.busy
    play.log.carry_out(plan, partial(paced_fill, due_share=lambda: play.log.due_share, pacer=pacer))
    play.log.adopt(plan)
    play.fill()
    play.open()
