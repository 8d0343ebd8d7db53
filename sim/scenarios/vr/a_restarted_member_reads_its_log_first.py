"""A member takes no part in a view change until it has read its whole log."""

from __future__ import annotations

from fusee.vr.messages import ExitView
from fusee.vr.replica import Replica
from fusee.vr.state import Limits
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader, 2)
    back, _ = play.others(leader)
    view = play.members[back].state.view
    play.crash(back)
    replica = Replica(play.members[back].disk.replica_state(back, 3, Limits()))
    ready = replica.on_message(leader, ExitView(epoch=1, view=view + 1), play.members[back].now_ns)
    play.expect(ready.save is None and not ready.messages, "it promises what it cannot know yet")
    play.start(back)
