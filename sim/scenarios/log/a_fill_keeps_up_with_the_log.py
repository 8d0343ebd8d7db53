"""A paced fill ends before the log has reached the end of its segment (S-24)."""

from __future__ import annotations

from functools import partial

from fusee.io.host.pacer import NoPacer
from fusee.io.wal.paced_fill import paced_fill
from sim.harness.standalone_log import StandaloneLogHarness
from sim.scenarios import ScenarioFailed


def play(play: StandaloneLogHarness) -> None:
    def append_meanwhile(_: float) -> None:
        play.append()
        if play.log.busy:
            raise ScenarioFailed("a batch waits for a fill that was pausing")

    play.open()
    pacer = NoPacer()
    pacer.sleep = append_meanwhile
    plan = play.log.plan_ahead(is_needed=True)
    assert plan is not None
    play.log.carry_out(plan, partial(paced_fill, due_share=lambda: play.log.due_share, pacer=pacer))
    assert play.log.head_op > 0
    play.log.adopt(plan)
    play.fill()
    play.open()
