"""A message in a view is sent only once that view is durable (G-1)."""

from __future__ import annotations

from fusee.vr.messages import GetView, Message
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.pass_time()  # All hear that it is decided: their patience is that of a sound view.
    slow, _ = play.others(leader)
    play.freeze(slow)
    play.isolate(leader)
    view = play.members[slow].disk.view
    play.pass_time(300)
    play.expect(play.members[slow].state.view > view, "no member left the view of a silent primary")
    loud = [m for m in play.said(slow, Message) if m.view > view and not isinstance(m, GetView)]
    play.expect(not loud, "a member spoke for a view that it would have forgotten")
